/**
 * Holds back what observers learn about a script that may still be restarted (rule "scripts can be undone"): MONITOR
 * lines, SLOWLOG and ACL LOG entries, error counts, `keymiss` events and `redis.log`. Only the last run is reported.
 */
import { canAllocateBuffers } from '../../../../native-free-shm/available-memory.ts';
import type { Args } from '../../../resp/args.ts';

/** Beyond this size, reports are made immediately, and a restart repeats them. */
const MAX_BYTES = 8 * 1024 * 1024;
/** The approximate heap memory of a report, without its text or arguments. */
const REPORT_BYTES = 512;
const BYTES_PER_ARGUMENT = 8;

/** One thread's deferred reports. Outside `begin` and `end`, every report is made immediately. */
export class DeferredReports {
  private readonly reports: (() => void)[] = [];
  private bytes = 0;
  private isOn = false;

  get isDeferring(): boolean {
    return this.isOn;
  }

  begin(): void {
    this.isOn = true;
  }

  /** Stops deferring. Makes the deferred reports in order if the run `isKept`, and otherwise discards them. */
  end(isKept: boolean): void {
    this.isOn = false;
    if (this.bytes === 0) return;
    this.bytes = 0;
    const reports = this.reports.splice(0);
    if (isKept) for (const report of reports) report();
  }

  /**
   * Calls `report` now or at `end`. `bytes` is the size of the text that `report` retains. This method does not call
   * `enforceLimit`, because reports take locks, and `redis.log` can run with too little stack to release a lock.
   */
  add(bytes: number, report: () => void): void {
    if (!this.isOn) return report();
    this.bytes += REPORT_BYTES + bytes;
    this.reports.push(report);
  }

  /** Like `add`, for a report that needs the arguments of the running command. A deferred report receives a copy. */
  addWithArgs(args: Args, report: (args: Args) => void): void {
    const bytes = args.ends[args.count - 1] - args.starts[0] + args.count * BYTES_PER_ARGUMENT;
    this.enforceLimit(bytes);
    if (!this.isOn) return report(args);
    const copy = args.copyOwned();
    this.add(bytes, () => report(copy));
  }

  /** Makes all reports and stops deferring, unless `moreBytes` still fit. Call it regularly while a script runs. */
  enforceLimit(moreBytes = 0): void {
    if (this.isOn && (this.bytes + moreBytes > MAX_BYTES || !canAllocateBuffers(moreBytes))) this.end(true);
  }
}
