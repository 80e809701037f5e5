/** The server log, in the format of Redis: pid, role, time, level, text. */
export type LogLevel = 'debug' | 'verbose' | 'notice' | 'warning';

const MARKS: Record<LogLevel, string> = { debug: '.', verbose: '-', notice: '*', warning: '#' };
const ORDER: readonly LogLevel[] = ['debug', 'verbose', 'notice', 'warning'];
const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

/** Formats a time as local time, such as '07 Mar 2026 08:15:02.042'. */
export function logTime(unixMs: number): string {
  const d = new Date(unixMs);
  const two = (n: number): string => String(n).padStart(2, '0');
  const day = `${two(d.getDate())} ${MONTHS[d.getMonth()]} ${d.getFullYear()}`;
  return `${day} ${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}.${String(d.getMilliseconds()).padStart(3, '0')}`;
}

/** Formats log lines and passes on those at or above its level, which is 'notice' until `setLevel` changes it. */
export class Log {
  private readonly pid: number;
  private readonly nowMs: () => number;
  private readonly write: (line: string) => void;
  private threshold = 2;

  /** `write` gets whole lines and must not throw. */
  constructor(pid: number, nowMs: () => number, write: (line: string) => void) {
    this.pid = pid;
    this.nowMs = nowMs;
    this.write = write;
  }

  setLevel(level: string): void {
    this.threshold = level === 'nothing' ? ORDER.length : Math.max(0, (ORDER as readonly string[]).indexOf(level));
  }

  line(level: LogLevel, text: string): void {
    if (ORDER.indexOf(level) < this.threshold) return;
    this.write(`${this.pid}:M ${logTime(this.nowMs())} ${MARKS[level]} ${text}\n`);
  }
}
