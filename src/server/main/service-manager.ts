/** Reports the state of the server to the process that started it: an init system gets the lines that Redis sends. */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { supervisorOf } from '../../config/supervisor-of.ts';
import type { Log } from '../../engine/stats/log.ts';
import { sendToManager } from '../../env/notify-socket.ts';
import { isDaemon, releaseStarter } from './daemon.ts';

/** While the data is loaded, systemd hears from the server this often. */
const STILL_THERE_MS = 10_000;

/** Talks to systemd, upstart or the starter of a daemon. Under upstart, `ready` stops the process with SIGSTOP. */
export class ServiceManager {
  private readonly kind: ReturnType<typeof supervisorOf>;
  private readonly wanted: string;
  private readonly log: Log;
  private timeout: NodeJS.Timeout | undefined;
  private hasFailed = false;
  /** True while the command that has started this server in the background waits for it. */
  private hasStarter: boolean;

  constructor(settings: SettingsStore, log: Log) {
    this.kind = supervisorOf(settings, process.env);
    this.wanted = enumWord('supervised', settings.number('supervised'));
    this.log = log;
    this.hasStarter = settings.flag('daemonize') && isDaemon();
  }

  loading(): void {
    const { kind, wanted, log } = this;
    if (kind === 'no' && wanted !== 'no' && wanted !== 'auto') {
      const variable = wanted === 'upstart' ? 'UPSTART_JOB' : 'NOTIFY_SOCKET';
      log.line('warning', `${wanted} supervision requested, but ${variable} not found!`);
    }
    if (kind !== 'systemd') return;
    this.send('STATUS=Skein is loading...\n');
    // otherwise systemd ends a server that loads longer than TimeoutStartSec
    this.timeout = setInterval(() => this.send(`EXTEND_TIMEOUT_USEC=${3 * STILL_THERE_MS * 1000}\n`), STILL_THERE_MS);
    this.timeout.unref();
  }

  /** Clients get answers from now on, perhaps LOADING. */
  accepting(): void {
    if (this.hasStarter) releaseStarter();
    this.hasStarter = false;
  }

  ready(): void {
    clearInterval(this.timeout);
    this.send('STATUS=Ready to accept connections\n');
    this.send('READY=1\n');
    if (this.kind !== 'upstart') return;
    this.log.line('notice', 'Supervised by upstart, stops now to signal readiness.');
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
      `systemd cannot be notified: ${errorText}. It ends services of Type=notify that stay silent.`,
    );
  }
}
