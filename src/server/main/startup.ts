/** The process before it serves: log, working directory, pid file, and the end of a start that fails. */

import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { SettingsStore } from '../../config/settings-store.ts';
import { REDIS_VERSION, SKEIN_VERSION } from '../../config/version.ts';
import { Log } from '../../engine/stats/log.ts';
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

export const CANNOT_LOAD = 'The data cannot be loaded';

/** Enters the data directory, opens the log, and ends the server with a clear message if a step of the start fails. */
export class Startup {
  readonly log: Log;
  /** True once other threads may write files. Until then a start that fails takes its locks out of the directory. */
  hasWriters = false;
  private readonly settings: SettingsStore;
  private readonly host: Host;
  private announced = false;

  /** `createsDirectory` is true for the default directory, which may not exist yet. */
  constructor(settings: SettingsStore, host: Host, createsDirectory: boolean) {
    this.settings = settings;
    this.host = host;
    // This comes first, because a relative log file is in the directory.
    const errorText = this.enterDirectory(createsDirectory);
    this.log = new Log(process.pid, host.clock.wallMs, this.openLog(), settings);
    if (errorText !== null) this.fatal(errorText);
  }

  private openLog(): (line: string) => void {
    const { host } = this;
    const file = this.settings.path('logfile');
    if (file === '') return logSink('', host);
    const path = resolve(file);
    try {
      writeFileSync(path, '', { flag: 'a' });
    } catch (error) {
      const errorText = `Can't open the log file: ${(error as Error).message}`;
      host.complain(errorText);
      host.exit(1, errorText);
    }
    return logSink(path, host);
  }

  /** Returns the error, or null. */
  private enterDirectory(creates: boolean): string | null {
    const dir = this.settings.path('dir');
    try {
      this.host.enterDirectory(dir, creates);
      return null;
    } catch (error) {
      return `Can't chdir to '${dir}': ${(error as Error).message}. Choose a directory with --dir.`;
    }
  }

  /** Returns true if the workers are to use io_uring. Ends the server if the setting io-backend demands it in vain. */
  choosesUring(): boolean {
    const wanted = this.settings.text('io-backend');
    if (wanted === 'node' || (wanted === 'auto' && !mayHaveUring())) return false;
    const error = uringError();
    if (error === null) return true;
    if (wanted === 'uring') this.fatal(`io-backend uring is not possible: ${error}`);
    this.log.line('notice', `Clients are served without io_uring: ${error}`);
    return false;
  }

  /** Says in the log if TLS clients cannot use the io_uring that the others have. */
  probeOpenSsl(): void {
    const error = this.settings.number('tls-port') === 0 ? null : openSslError();
    if (error !== null) this.log.line('notice', `TLS clients are served without io_uring: ${error}`);
  }

  writePidFile(): void {
    const path = this.settings.path('pidfile');
    if (path === '') return;
    try {
      writeFileSync(path, `${process.pid}\n`);
    } catch (error) {
      this.log.line('warning', `Cannot write ${path}: ${(error as Error).message}`);
    }
  }

  /** Logs the first line. Clients may connect from now on, or the next lines say why not. */
  announce(): void {
    if (this.announced) return;
    this.announced = true;
    this.log.line(
      'notice',
      `Skein ${SKEIN_VERSION} (Redis ${REDIS_VERSION}) on Node.js ${process.versions.node} is starting, PID: ${process.pid}`,
    );
  }

  /** Runs a step of the start, see `fail`. */
  step<T>(title: string, run: () => T): T {
    try {
      return run();
    } catch (error) {
      return this.fail(title, error);
    }
  }

  /** Ends the server with one line if the system or the data is at fault; throws bugs again. */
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

  /** Ends the server after a line in the log. */
  fatal(text: string): never {
    this.announce();
    this.end(text);
  }

  /**
   * Ends the server because a port is taken. It omits the first line of a start, which would look as if the server were
   * up.
   */
  fatalPort(text: string): never {
    this.end(text);
  }

  private end(text: string): never {
    this.log.line('warning', text);
    if (this.settings.path('logfile') !== '' || isDaemon()) this.host.complain(this.log.shown(text));
    if (!this.hasWriters) claimsOf(this.host).releaseAll();
    this.host.exit(1, text);
  }
}

/**
 * Says what to type when `port` is taken. npm keeps the options before `--` for itself, so under `npm start` this is
 * the whole command.
 */
export function portAdvice(port: number): string {
  const { npm_lifecycle_event: script, npm_package_name: name } = process.env;
  if (script !== 'start' || name !== 'skein-server') return 'Choose another port with --port.';
  return `Choose another port: npm start -- --port ${port === 65535 ? port - 1 : port + 1}`;
}
