/**
 * Reports the server's state to the process that started it. An init system receives the same notifications that Redis
 * sends.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { supervisorOf } from '../../config/supervisor-of.ts';
import type { Log } from '../../engine/stats/log.ts';
import { sendToManager } from '../../env/notify-socket.ts';
import { isDaemon, releaseParent } from './daemon.ts';

/** The interval at which systemd's startup timeout is extended while the data is loading. */
const EXTEND_TIMEOUT_INTERVAL_MS = 10_000;

/**
 * Notifies systemd, upstart, or the parent process of a daemonized server. Under upstart, `ready` stops the process
 * with SIGSTOP.
 */
export class ServiceManager {
  private readonly kind: ReturnType<typeof supervisorOf>;
  private readonly wanted: string;
  private readonly log: Log;
  private timeout: NodeJS.Timeout | undefined;
  private hasFailed = false;
  /** True while the parent process that daemonized this server is still waiting for it. */
  private isParentWaiting: boolean;

  constructor(settings: SettingsStore, log: Log) {
    this.kind = supervisorOf(settings, process.env);
    this.wanted = enumWord('supervised', settings.number('supervised'));
    this.log = log;
    this.isParentWaiting = settings.flag('daemonize') && isDaemon();
  }

  loading(): void {
    const { kind, wanted, log } = this;
    if (kind === 'no' && wanted !== 'no' && wanted !== 'auto') {
      const variable = wanted === 'upstart' ? 'UPSTART_JOB' : 'NOTIFY_SOCKET';
      log.line('warning', `${wanted} supervision requested, but ${variable} not found!`);
    }
    if (kind !== 'systemd') return;
    this.send('STATUS=Skein is loading...\n');
    // Keep extending the timeout, or systemd would kill a server that loads for longer than TimeoutStartSec.
    this.timeout = setInterval(
      () => this.send(`EXTEND_TIMEOUT_USEC=${3 * EXTEND_TIMEOUT_INTERVAL_MS * 1000}\n`),
      EXTEND_TIMEOUT_INTERVAL_MS,
    );
    this.timeout.unref();
  }

  /**
   * Lets the parent of a daemonized server exit. Call it once clients receive replies, which may still be LOADING
   * errors.
   */
  accepting(): void {
    if (this.isParentWaiting) releaseParent();
    this.isParentWaiting = false;
  }

  ready(): void {
    clearInterval(this.timeout);
    this.send('STATUS=Ready to accept connections\n');
    this.send('READY=1\n');
    if (this.kind !== 'upstart') return;
    this.log.line('notice', 'Supervised by upstart: stopping with SIGSTOP to signal readiness.');
    process.kill(process.pid, 'SIGSTOP');
  }

  /** Sends lines to systemd, if it supervises the server. */
  send(lines: string): void {
    if (this.kind !== 'systemd' || this.hasFailed) return;
    const errorText = sendToManager(lines, process.env);
    if (errorText === null) return;
    this.hasFailed = true;
    this.log.line(
      'warning',
      `systemd cannot be notified: ${errorText}. systemd terminates a Type=notify service that does not report readiness.`,
    );
  }
}
