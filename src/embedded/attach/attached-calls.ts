/**
 * Command statistics for reads that run on attached threads. An attached thread must not take the locks of SLOWLOG or
 * HOTKEYS, so it writes counts and durations to its slot. The server periodically passes them to CallStatistics (see
 * read-reports.ts).
 *
 * Every call is counted. The first calls of each command and a sample of later calls are timed, and slow or large calls
 * are also reported. While a tool such as MONITOR must observe every call, the thread sends its reads to the server.
 *
 *   a report:  Float64 ms | Uint32 reply bytes | Uint32 command id | the request in RESP, unless it is too long
 */

import { performance } from 'node:perf_hooks';
import { copyInto } from '../../../native-free-shm/bytes.ts';
import { RingReader, RingWriter } from '../../../native-free-shm/sync/ring.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Command } from '../../engine/api/command.ts';
import { SAMPLE_EVERY, tracksEveryCall } from '../../engine/api/session/hot-keys.ts';
import {
  CALLER,
  isQuick,
  LARGE_CALL_BYTES,
  needsEveryCall,
  WARM_CALLS,
} from '../../engine/dispatch/account/command-timing.ts';
import { hasMonitors } from '../../engine/pubsub/event-log.ts';
import { COMMAND_CAPACITY } from '../../engine/stats/command-stats.ts';
import type { SlowLogClient } from '../../engine/stats/slow-log.ts';
import { quickRandom32 } from '../../env/random.ts';
import { Args } from '../../resp/args.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { Admission, SlotMemory } from './link-memory.ts';

/** The kinds of reports. An outlier was not timed: its duration comes from the wall clock, in whole milliseconds. */
const REPORT = { exact: 0, sample: 1, outlier: 2 } as const;
const HEADER_BYTES = 16;
/**
 * The maximum number of reports per collection. It covers a full ring, and prevents a thread that keeps reading from
 * prolonging the collection.
 */
const MAX_REPORTS = 4096;
const UNTIMED = 0;

/** Counts and times local reads on the attached thread, and writes the results to its slot. */
export class CallReporter {
  private readonly counts: Float64Array;
  private readonly reports: RingWriter;
  private readonly eventLogWords: Int32Array;
  private readonly wallMs: () => number;
  private timesEveryCall = false;
  private untilSample = SAMPLE_EVERY;

  /** `wallMs` reads the clock of the server. */
  constructor({ slot, hotKeys, eventLog }: Admission, settings: SettingsStore, wallMs: () => number) {
    this.counts = new Float64Array(slot.callCounts);
    this.reports = new RingWriter(slot.callReports, null, 0);
    this.eventLogWords = new Int32Array(eventLog.control);
    this.wallMs = wallMs;
    // Starting or stopping HOTKEYS is also signaled as a settings change.
    settings.onChange(() => {
      this.timesEveryCall = needsEveryCall(settings) || tracksEveryCall(new Float64Array(hotKeys.control));
    });
  }

  /** True while MONITOR, SLOWLOG, COMMANDLOG or HOTKEYS needs every call. Refresh the settings first. */
  get needsServer(): boolean {
    return this.timesEveryCall || hasMonitors(this.eventLogWords);
  }

  /**
   * Returns the start time to pass to `endCall`, or UNTIMED if this call is not sampled. `endCall` is not needed if the
   * call falls back to the server.
   */
  beginCall(command: Command): number {
    return this.counts[command.id] < WARM_CALLS || --this.untilSample <= 0 ? performance.now() : UNTIMED;
  }

  /** Counts a successful call, which began at the unix time `beganWallMs`. */
  endCall(command: Command, args: Args, replyBytes: number, began: number, beganWallMs: number): void {
    const isExact = this.counts[command.id]++ < WARM_CALLS;
    if (began !== UNTIMED) {
      // Randomize the sampling interval. With a fixed interval, an application that cycles through its keys would
      // always have the same key sampled.
      if (!isExact) this.untilSample = 1 + (quickRandom32() % (2 * SAMPLE_EVERY - 1));
      return this.report(isExact ? REPORT.exact : REPORT.sample, command, args, performance.now() - began, replyBytes);
    }
    const isLarge = replyBytes + args.frameEnd - args.frameStart >= LARGE_CALL_BYTES;
    if (!isLarge && isQuick(command)) return;
    // Subtract 1 ms, because the wall clock can tick once during even the shortest call.
    const ms = Math.max(this.wallMs() - beganWallMs - 1, 0);
    if (isLarge || ms > 0) this.report(REPORT.outlier, command, args, ms, replyBytes);
  }

  /** Drops the report if the ring is full, because the thread must not wait for the server. */
  private report(kind: number, command: Command, args: Args, ms: number, replyBytes: number): void {
    const { reports } = this;
    const frameBytes = args.frameEnd - args.frameStart;
    const keptBytes = HEADER_BYTES + frameBytes <= reports.maxWholeBytes ? frameBytes : 0;
    const at = reports.reserve(kind, HEADER_BYTES + keptBytes);
    if (at < 0) return;
    reports.buf.writeDoubleLE(ms, at);
    reports.buf.writeUInt32LE(replyBytes >>> 0, at + 8);
    reports.buf.writeUInt32LE(command.id, at + 12);
    copyInto(reports.buf, at + HEADER_BYTES, args.buf, args.frameStart, keptBytes);
    reports.publish();
  }
}

/** Reads an attached thread's call counts and reports on the server's thread. */
export class CallCollector {
  private readonly worker: WorkerThread;
  private readonly client: SlowLogClient;
  private readonly counts: Float64Array;
  private readonly collected: Float64Array;
  private readonly reports: RingReader;
  private readonly reader = new RequestReader();
  private readonly args = new Args();

  /** SLOWLOG shows `name` as the client's name. */
  constructor(slot: SlotMemory, worker: WorkerThread, name: string) {
    this.worker = worker;
    this.client = { addr: '', name };
    this.counts = new Float64Array(slot.callCounts);
    this.collected = new Float64Array(COMMAND_CAPACITY);
    this.reports = new RingReader(slot.callReports, null, 0);
    this.reader.authenticated = true;
  }

  /** Adds the calls since the last collection to the server's statistics. */
  collect(): void {
    const { worker, collected } = this;
    for (const command of worker.executor.commands.byId) {
      const count = this.counts[command.id] - collected[command.id];
      if (count === 0) continue;
      collected[command.id] += count;
      worker.dispatcher.calls.countAttachedCalls(command, count);
    }
    this.reports.drain(this.onReport, MAX_REPORTS);
  }

  private readonly onReport = (kind: number, buf: Buffer, start: number, end: number): void => {
    const { timing, executor } = this.worker;
    const ms = buf.readDoubleLE(start);
    const replyBytes = buf.readUInt32LE(start + 8);
    const command = executor.commands.byId[buf.readUInt32LE(start + 12)];
    const hasRequest =
      end > start + HEADER_BYTES && this.reader.read(buf, start + HEADER_BYTES, end, this.args) === end;
    const args = hasRequest ? this.args : Args.of(command.fullName, '... (arguments omitted)');
    if (kind === REPORT.outlier || !hasRequest)
      timing.recordOutlier(command, args, ms, this.client, replyBytes, CALLER.attached);
    else timing.record(command, args, ms, kind === REPORT.exact, this.client, replyBytes, CALLER.attached);
  };
}
