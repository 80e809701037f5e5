/**
 * Reports on standard error what the server's threads and the load generator did during each stall. A percentile alone
 * cannot tell a defect of the server from a slow disk or a paused virtual machine.
 */
import { activeThreads, stolenMs } from '../../support/process-use.ts';

/** A stall lasts while the oldest unanswered command is at least this old. */
const STALL_MS = 25;

export class StallLog {
  private readonly pid: number;
  private lastTickMs = 0;
  /** The age at which the threads are sampled next. It doubles, so that sampling does not prolong a long stall. */
  private sampleAtMs = STALL_MS;
  private longestMs = 0;
  private longestTickMs = 0;
  private samples: string[] = [];
  private stolenAtSecondMs = stolenMs();

  constructor(pid: number) {
    this.pid = pid;
  }

  /** Called by each timer of the load, `nowMs` after its start. `ageMs` is the age of the oldest unanswered command. */
  tick(nowMs: number, ageMs: number): void {
    if (ageMs >= STALL_MS) this.extend(nowMs, ageMs);
    else if (this.longestMs > 0) this.report(nowMs);
    else if (Math.floor(nowMs / 1000) > Math.floor(this.lastTickMs / 1000)) this.stolenAtSecondMs = stolenMs();
    this.lastTickMs = nowMs;
  }

  private extend(nowMs: number, ageMs: number): void {
    this.longestMs = Math.max(this.longestMs, ageMs);
    this.longestTickMs = Math.max(this.longestTickMs, nowMs - this.lastTickMs);
    if (ageMs < this.sampleAtMs) return;
    this.sampleAtMs = 2 * ageMs;
    this.samples.push(
      `    after ${Math.round(ageMs)} ms: ${activeThreads(this.pid).join('; ') || 'all threads sleep'}`,
    );
  }

  private report(nowMs: number): void {
    console.error(
      `  stall of ${Math.round(this.longestMs)} ms at ${(nowMs / 1000).toFixed(1)} s;`,
      `longest pause of the load generator ${Math.round(this.longestTickMs)} ms;`,
      `steal time in that second ${stolenMs() - this.stolenAtSecondMs} ms\n${this.samples.join('\n')}`,
    );
    this.sampleAtMs = STALL_MS;
    this.longestMs = this.longestTickMs = 0;
    this.samples = [];
  }
}
