/**
 * Startup steps that precede serving: the log, the working directory, the pid file, and the handling of fatal errors.
 */

import { resolve } from 'node:path';
import type { SettingsStore } from '../../config/settings-store.ts';
import { REDIS_VERSION, SKEIN_VERSION } from '../../config/version.ts';
import { Log } from '../../engine/stats/log.ts';
import { openSyslog } from '../../env/descriptors/syslog.ts';
import type { Host } from '../../env/host.ts';
import { isAllocationFailure, isSystemError } from '../../env/thrown.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { DataSetError } from '../../storage/files/data-set.ts';
import { LostDurableDataError } from '../../storage/files/greatest-cut.ts';
import { TruncatedError } from '../../storage/files/recovery.ts';
import { mayHaveUring, uringError } from '../net/io-backend.ts';
import { openSslError } from '../net/tls/ssl-server.ts';
import { claimsOf } from '../persistence/directory-claim.ts';
import { logSink } from '../threads/log-sink.ts';
import { isDaemon } from './daemon.ts';
import { OomScore } from './oom-score.ts';

export const CANNOT_LOAD = 'The data cannot be loaded';

/**
 * Changes to the data directory, opens the log, and terminates the server with a clear message if a startup step fails.
 */
export class Startup {
  readonly log: Log;
  readonly oomScore: OomScore;
  /**
   * True once other threads may write files. Before that, a failed startup removes its locks from the data directory.
   */
  hasWriters = false;
  private readonly settings: SettingsStore;
  private readonly host: Host;
  private announced = false;

  /** `createsDirectory` is true for the default directory, which may not exist yet. */
  constructor(settings: SettingsStore, host: Host, createsDirectory: boolean) {
    this.settings = settings;
    this.host = host;
    // Change the directory first, because a relative log file path is resolved against it.
    const errorText = this.enterDirectory(createsDirectory);
    this.log = new Log(host.machine.pid, host.clock.wallMs, this.openLog(), settings);
    this.oomScore = new OomScore(settings, host.files, this.log);
    if (settings.flag('syslog-enabled')) this.connectSyslog();
    if (errorText !== null) this.fatal(errorText);
    this.oomScore.update();
  }

  private connectSyslog(): void {
    const { settings, log } = this;
    log.syslog = openSyslog(settings.path('syslog-ident'), settings.text('syslog-facility'));
    if (log.syslog === null) log.line('warning', 'syslog-enabled has no effect: it requires Linux and node:ffi');
  }

  private openLog(): (line: string) => void {
    const { host } = this;
    const file = this.settings.path('logfile');
    if (file === '') return logSink('', host);
    const path = resolve(file);
    try {
      host.files.writeText(path, '', 'a');
    } catch (error) {
      const errorText = `Can't open the log file: ${(error as Error).message}`;
      host.printError(errorText);
      host.exit(1, errorText);
    }
    return logSink(path, host);
  }

  /** Changes to the data directory. Returns null on success, or an error message. */
  private enterDirectory(creates: boolean): string | null {
    const dir = this.settings.path('dir');
    try {
      this.host.enterDirectory(dir, creates);
      return null;
    } catch (error) {
      return `Can't chdir to '${dir}': ${(error as Error).message}. Choose a directory with --dir.`;
    }
  }

  /**
   * Returns true if the workers should use io_uring. Terminates the server if `io-backend uring` is set but io_uring is
   * unavailable.
   */
  choosesUring(): boolean {
    const wanted = this.settings.text('io-backend');
    if (wanted === 'node' || (wanted === 'auto' && !mayHaveUring())) return false;
    const error = uringError();
    if (error === null) return true;
    if (wanted === 'uring') this.fatal(`io-backend uring is not possible: ${error}`);
    this.log.line('notice', `Clients are served without io_uring: ${error}`);
    return false;
  }

  /** Logs a notice if TLS connections cannot use io_uring although plaintext connections do. */
  probeOpenSsl(): void {
    const error = this.settings.number('tls-port') === 0 ? null : openSslError();
    if (error !== null) this.log.line('notice', `TLS clients are served without io_uring: ${error}`);
  }

  writePidFile(): void {
    const path = this.settings.path('pidfile');
    if (path === '') return;
    try {
      this.host.files.writeText(path, `${this.host.machine.pid}\n`, 'w');
    } catch (error) {
      this.log.line('warning', `Cannot write ${path}: ${(error as Error).message}`);
    }
  }

  /**
   * Logs the startup banner, once. Clients may connect from now on, unless the following log lines report a failure.
   */
  announce(): void {
    if (this.announced) return;
    this.announced = true;
    this.log.line(
      'notice',
      `Skein ${SKEIN_VERSION} (Redis ${REDIS_VERSION}) on Node.js ${process.versions.node} is starting, PID: ${this.host.machine.pid}`,
    );
  }

  /** Runs a startup step and returns its result. An exception is passed to `fail`. */
  step<T>(title: string, run: () => T): T {
    try {
      return run();
    } catch (error) {
      return this.fail(title, error);
    }
  }

  /**
   * Terminates the server with a one-line message if `error` was caused by the system or by the data files. Rethrows
   * any other error, which is a bug.
   */
  fail(title: string, error: unknown): never {
    const isExpected =
      error instanceof DamageError ||
      error instanceof DataSetError ||
      error instanceof LostDurableDataError ||
      error instanceof TruncatedError ||
      isAllocationFailure(error) ||
      isSystemError(error);
    if (!isExpected) throw error;
    this.fatal(`${title}: ${error.message}`);
  }

  /** Logs `text` as a warning and exits with code 1. */
  fatal(text: string): never {
    this.announce();
    this.end(text);
  }

  /**
   * Like `fatal`, for a port that cannot be opened. Omits the startup banner, which would suggest that the server is
   * running.
   */
  fatalPort(text: string): never {
    this.end(text);
  }

  private end(text: string): never {
    this.log.line('warning', text);
    if (this.settings.path('logfile') !== '' || isDaemon()) this.host.printError(this.log.shown(text));
    if (!this.hasWriters) claimsOf(this.host).releaseAll();
    this.host.exit(1, text);
  }
}

/**
 * Returns advice for a failure to listen on the port that `setting` configures. `port` is the value of the `port`
 * setting, whose advice under `npm start` is a complete command, because npm consumes any options before `--`.
 */
export function portAdvice(setting: string, port: number): string {
  const { npm_lifecycle_event: script, npm_package_name: name } = process.env;
  const isNpmStart = script === 'start' && name === 'skein-server';
  if (setting !== 'port' || !isNpmStart) return `Choose another port with the ${setting} option.`;
  return `Choose another port: npm start -- --port ${port === 65535 ? port - 1 : port + 1}`;
}
