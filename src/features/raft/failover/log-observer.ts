/**
 * Reads a region's committed log entries on the Raft thread, and tells the workers which requests have taken effect.
 * It does not depend on the state machine, so a member that is reloading its data can still answer.
 */
import { canAllocateBuffers, newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Args } from '../../../resp/args.ts';
import type { RaftLog } from '../core/raft-log.ts';
import { BadEntryError, partsOfEntry } from '../data-entry.ts';
import type { CutEntry } from '../entry-cutter.ts';
import { ownId } from '../group-view.ts';
import type { OnSlice } from '../long-work.ts';
import type { SharedRaftState } from '../raft-memory.ts';
import type { LogReport } from '../region-messages.ts';
import { forEachReceipt, linkPrefix, numberAt, UNCOUNTED } from './receipt-record.ts';

/** Receipts are collected for this long, because the leader's own replies make nearly all of them unnecessary. */
const REPORT_MS = 50;
const READ_BYTES = 1 << 20;

/** The log entries that this node had proposed in `term`, and not seen committed, when it was deposed. */
interface OpenDeposal {
  readonly term: number;
  readonly firstShard: number;
  readonly entries: readonly CutEntry[];
}

/** The receipts of one link since the last report. Receipt i is sources[i] from ranges[2i] to ranges[2i + 1]. */
interface Found {
  last: number;
  bytes: number;
  readonly sources: Buffer[];
  readonly ranges: number[];
}

/** Observes the log of one region, and passes LogReports to `report`. */
export class LogObserver {
  private readonly raft: SharedRaftState;
  private readonly region: number;
  private readonly report: (report: LogReport) => void;
  /** The index up to which the log has been read. */
  private index = -1;
  private readonly found = new Map<string, Found>();
  private hasGap = false;
  private reportedTerm = 0;
  private reportedMs = 0;
  private deposal: OpenDeposal | null = null;

  constructor(raft: SharedRaftState, region: number, report: (report: LogReport) => void) {
    this.raft = raft;
    this.region = region;
    this.report = report;
  }

  /** Reports the outcome of these log entries as soon as the log shows it. */
  watch(deposal: OpenDeposal): void {
    this.deposal = deposal;
  }

  /** Reads the log entries that have been committed since the last call. */
  observe(log: RaftLog, nowMs: number, onSlice?: OnSlice): void {
    // A link is counted before its first request is sent, so no earlier log entry has a receipt for that link.
    if (this.index < 0 || Atomics.load(this.raft.receiptLinks, 0) === 0) this.index = log.committed;
    this.hasGap ||= this.index < log.baseIndex;
    for (this.index = Math.max(this.index, log.baseIndex); this.index < log.committed;) {
      for (const { kind, bytes, index } of log.read(this.index + 1, log.committed, READ_BYTES)) {
        if (kind === 'data') this.search(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), onSlice);
        this.index = index;
      }
    }
    const term = log.termAt(log.committed);
    if (this.hasGap || term > this.reportedTerm || (this.found.size > 0 && nowMs - this.reportedMs >= REPORT_MS))
      this.reportReceipts(term, nowMs);
    if (this.deposal !== null) this.checkDeposal(this.deposal, log);
  }

  private search(entry: Buffer, onSlice: OnSlice): void {
    const prefix = linkPrefix(ownId(this.raft));
    const collect = (args: Args, start: number, end: number): void => {
      const link = args.text(1);
      if (!link.startsWith(prefix)) return;
      let found = this.found.get(link);
      if (found === undefined) this.found.set(link, (found = { last: 0, bytes: 0, sources: [], ranges: [] }));
      const number = numberAt(args, args.count - 2);
      found.last = number === UNCOUNTED ? Number.POSITIVE_INFINITY : Math.max(found.last, number);
      found.bytes += end - start;
      found.sources.push(args.buf);
      found.ranges.push(start, end);
    };
    try {
      for (const { records } of partsOfEntry(entry)) if (!forEachReceipt(records, collect, onSlice)) this.hasGap = true;
    } catch (error) {
      // The state machine reports a malformed log entry when it applies it.
      if (!(error instanceof BadEntryError)) throw error;
      this.hasGap = true;
    }
  }

  private reportReceipts(term: number, nowMs: number): void {
    const total = this.found.values().reduce((sum, { bytes }) => sum + bytes, 0);
    const fits = canAllocateBuffers(total);
    if (!fits) this.found.clear();
    const all = newBuffer(fits ? total : 0);
    let at = 0;
    const batches = Array.from(this.found, ([link, { last, bytes, sources, ranges }]) => {
      for (let i = 0; i < sources.length; i++) {
        const length = ranges[2 * i + 1] - ranges[2 * i];
        copyInto(all, at, sources[i], ranges[2 * i], length);
        at += length;
      }
      return { link, last, records: all.subarray(at - bytes, at) };
    });
    this.report({ kind: 'receipts', region: this.region, term, hasGap: this.hasGap || !fits, batches });
    this.found.clear();
    this.hasGap = false;
    this.reportedTerm = term;
    this.reportedMs = nowMs;
  }

  /** Once a later term has committed a log entry, no further log entry of the deposed leader can be committed. */
  private checkDeposal({ term, firstShard, entries }: OpenDeposal, log: RaftLog): void {
    if (entries.length > 0 && log.termAt(log.committed) <= term) return;
    const lastKept = entries.findLast(({ index }) => log.has({ index, term }));
    const isKnown = entries.length === 0 || entries[0].index >= log.baseIndex;
    this.deposal = null;
    this.report({ kind: 'deposal-outcome', firstShard, ends: lastKept?.ends ?? (isKnown ? [] : null) });
  }
}
