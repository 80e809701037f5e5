/** Writes the output of `redis.log` to the server log. */
import type { ServerContext } from '../../api/session/session.ts';
import type { DeferredReports } from './deferred-reports.ts';

/** The log levels, indexed by the level argument of `redis.log`. The setting `loglevel` uses the same order. */
const LEVELS = ['debug', 'verbose', 'notice', 'warning'] as const;
/**
 * The rate limit. Another thread writes the log, and a script loop could produce lines faster than that thread writes
 * them, so they would accumulate in memory.
 */
const MAX_LINES_PER_SECOND = 10_000;

/**
 * Drops lines below `loglevel` and lines beyond MAX_LINES_PER_SECOND. Warns once in each second that exceeds the limit.
 */
export class ScriptLog {
  private readonly server: ServerContext;
  private readonly reports: DeferredReports;
  private secondBeganMs = Number.NEGATIVE_INFINITY;
  private lines = 0;

  constructor(server: ServerContext, reports: DeferredReports) {
    this.reports = reports;
    this.server = server;
  }

  /** Logs a line. `level` goes from 0 (debug) to 3 (warning). */
  write(level: number, text: string): void {
    if (level >= this.server.settings.number('loglevel')) this.reports.add(text.length, () => this.emit(level, text));
  }

  private emit(level: number, text: string): void {
    const { control } = this.server;
    const nowMs = this.server.uptimeMs();
    if (nowMs - this.secondBeganMs >= 1000) {
      this.secondBeganMs = nowMs;
      this.lines = 0;
    }
    if (++this.lines <= MAX_LINES_PER_SECOND) control.logAt(LEVELS[level], text);
    else if (this.lines === MAX_LINES_PER_SECOND + 1)
      control.logAt(
        'warning',
        `Scripts logged more than ${MAX_LINES_PER_SECOND} lines in one second. Dropping the remaining lines of this second.`,
      );
  }
}
