/** Takes the lines of redis.log to the server's log. */
import type { ServerContext } from '../../api/session/session.ts';

/** The levels, by the number that redis.log gets. The setting loglevel has the same order. */
const LEVELS = ['debug', 'verbose', 'notice', 'warning'] as const;
/** Another thread writes the lines. A loop could make them faster than that, and they would pile up in memory. */
const MAX_LINES_PER_SECOND = 10_000;

/** Drops lines below `loglevel`, and those beyond MAX_LINES_PER_SECOND, of which it warns once in that second. */
export class ScriptLog {
  private readonly server: ServerContext;
  private secondBeganMs = Number.NEGATIVE_INFINITY;
  private lines = 0;

  constructor(server: ServerContext) {
    this.server = server;
  }

  /** Logs a line. `level` goes from 0 (debug) to 3 (warning). */
  write(level: number, text: string): void {
    const { settings, control } = this.server;
    if (level < settings.number('loglevel')) return;
    const nowMs = this.server.uptimeMs();
    if (nowMs - this.secondBeganMs >= 1000) {
      this.secondBeganMs = nowMs;
      this.lines = 0;
    }
    if (++this.lines <= MAX_LINES_PER_SECOND) control.logAt(LEVELS[level], text);
    else if (this.lines === MAX_LINES_PER_SECOND + 1)
      control.logAt(
        'warning',
        `Scripts log more than ${MAX_LINES_PER_SECOND} lines in this second. The rest is dropped.`,
      );
  }
}
