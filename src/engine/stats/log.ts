/** The server log: pid, role, time, level and text, in the format of Redis or in one of Valkey's. */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Syslog } from '../../env/descriptors/syslog.ts';
import { RealDate } from '../../env/real-time.ts';
import { isError } from '../../env/thrown.ts';
import { hidesUserData, REDACTED, shownText } from './user-data.ts';

export type LogLevel = 'debug' | 'verbose' | 'notice' | 'warning';

const MARKS: Record<LogLevel, string> = { debug: '.', verbose: '-', notice: '*', warning: '#' };
/** The log levels in ascending order of severity. The loglevel setting uses the same order, followed by `nothing`. */
const ORDER: readonly LogLevel[] = ['debug', 'verbose', 'notice', 'warning'];
const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
const MS_PER_MINUTE = 60_000;

function two(n: number): string {
  return String(n).padStart(2, '0');
}

/** Formats a time as local time, such as '07 Mar 2026 08:15:02.042'. */
function legacyTime(unixMs: number): string {
  const d = new RealDate(unixMs);
  const day = `${two(d.getDate())} ${MONTHS[d.getMonth()]} ${d.getFullYear()}`;
  return `${day} ${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}.${String(d.getMilliseconds()).padStart(3, '0')}`;
}

/** Formats a time as local time with its zone, such as '2026-03-07T08:15:02.042+01:00'. */
function isoTime(unixMs: number): string {
  const ahead = -new RealDate(unixMs).getTimezoneOffset();
  const zone = `${ahead < 0 ? '-' : '+'}${two(Math.floor(Math.abs(ahead) / 60))}:${two(Math.abs(ahead) % 60)}`;
  return new RealDate(unixMs + ahead * MS_PER_MINUTE).toISOString().replace('Z', zone);
}

/** Formats log lines according to the current settings, and writes the lines whose level is at or above `loglevel`. */
export class Log {
  /** Returns true while the server follows a master. It is set once the shared memory exists. */
  isReplica: () => boolean = () => false;
  /** Also gets each message, if `syslog-enabled` is set. */
  syslog: Syslog | null = null;
  private readonly pid: number;
  private readonly nowMs: () => number;
  private readonly write: (line: string) => void;
  private readonly settings: SettingsStore;
  /** The lines that could not be written since the last line that could, and the last reason. */
  private lostLines = 0;
  private lossReason = '';

  /** `write` gets whole lines, and throws if it loses one. */
  constructor(pid: number, nowMs: () => number, write: (line: string) => void, settings: SettingsStore) {
    this.pid = pid;
    this.nowMs = nowMs;
    this.write = write;
    this.settings = settings;
  }

  line(level: LogLevel, text: string): void {
    if (ORDER.indexOf(level) < this.settings.number('loglevel')) return;
    const message = this.shown(text);
    this.syslog?.(level, message);
    this.reportLoss();
    if (this.lostLines > 0 || !this.tryWrite(level, message)) this.lostLines++;
  }

  /** Logs how many lines were lost, if there are any and the log can be written again. */
  reportLoss(): void {
    if (this.lostLines > 0 && this.tryWrite('warning', `${this.lostLines} log lines were lost: ${this.lossReason}`))
      this.lostLines = 0;
  }

  /** Returns false if the line is lost. The server keeps running without a log. */
  private tryWrite(level: LogLevel, message: string): boolean {
    try {
      this.write(`${this.format(level, message)}\n`);
      return true;
    } catch (error) {
      this.lossReason = isError(error) ? error.message : String(error);
      return false;
    }
  }

  /** Applies the same redaction as `line` to a message that is written to standard error. */
  shown(text: string): string {
    return shownText(this.settings, text);
  }

  /**
   * Returns a key or other user data for inclusion in a log line, or REDACTED if hide-user-data-from-log is enabled.
   */
  userData(text: string): string {
    return hidesUserData(this.settings) ? REDACTED : text;
  }

  private format(level: LogLevel, message: string): string {
    const { pid } = this;
    const format = this.settings.text('log-format');
    const timestamp = this.timestamp();
    if (format === 'legacy') return `${pid}:${this.isReplica() ? 'S' : 'M'} ${timestamp} ${MARKS[level]} ${message}`;
    const role = this.isReplica() ? 'replica' : 'primary';
    const name = level === 'verbose' ? 'info' : level;
    if (format === 'json') return JSON.stringify({ pid, role, timestamp, level: name, message });
    return `pid=${pid} role=${role} timestamp="${timestamp}" level=${name} message=${JSON.stringify(message)}`;
  }

  private timestamp(): string {
    const format = this.settings.text('log-timestamp-format');
    const unixMs = Math.floor(this.nowMs());
    return format === 'legacy' ? legacyTime(unixMs) : format === 'iso8601' ? isoTime(unixMs) : String(unixMs);
  }
}
