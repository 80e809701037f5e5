/**
 * Measures command durations for INFO commandstats and latencystats, SLOWLOG, COMMANDLOG, HOTKEYS, and the LATENCY
 * events `command`, `fast-command` and `command-unblocking`. The execution paths use this module through
 * call-statistics.ts; only pipeline batches and attached reads report their durations directly.
 *
 * Reading the clock twice costs as much as a small command, so not every call is timed:
 *
 *   exact    All calls of a command that is not *quick* (Redis's flag `fast`, or `isQuick` in its specification), and
 *            all calls that waited. The first WARM_CALLS of a quick command, also after CONFIG RESETSTAT. All calls
 *            while `needsEveryCall` is true, while HOTKEYS has a SAMPLE below 256, or while the thread is on alert.
 *   sampled  One in SAMPLE_EVERY calls of a quick command. It represents the untimed calls in the statistics.
 *   large    An untimed call whose request and reply reach LARGE_CALL_BYTES. Size is what makes a quick command slow,
 *            so SLOWLOG and LATENCY receive the time since the last clock reading, which is an upper bound.
 *   segment  The commands of a quantum between two clock readings by Connection. Time not accounted for by timed
 *            commands was spent in untimed commands or in parsing. If it exceeds the SLOWLOG or LATENCY threshold, a
 *            quick command was slow. If the segment contained one command, that command is recorded. Otherwise the
 *            thread goes on *alert* for ALERT_MS: it times every call, in order to catch the next slow command.
 *            A segment in which the thread was merely preempted starts no alert. On saturated cores that happens every
 *            few seconds, and an alert costs pipelined commands an eighth of their throughput.
 *
 * A command's duration excludes time spent waiting for a latch or for another thread.
 *
 * Invariant 1: countdown[command id] is the number of calls until the next timed call, or 0 if all calls are timed. An
 *              untimed call costs one decrement.
 * Invariant 2: an exact call counts once, and a sample counts for all untimed calls. Otherwise slow calls, which are
 *              timed more often, would bias the mean.
 */

import type { SpinLimits } from '../../../../native-free-shm/sync/spin-limits.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Args } from '../../../resp/args.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import { type HotKeys, requestBytes, SAMPLE_EVERY } from '../../api/session/hot-keys.ts';
import { loggedFrom, type SizeLogs } from '../../api/session/size-logs.ts';
import type { CommandInfo } from '../../api/spec/command-info.ts';
import { keyPositions } from '../../api/spec/command-keys.ts';
import { isSecretArgument } from '../../api/spec/secret-arguments.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { type CommandStats, SLOW_FROM_MICROS } from '../../stats/command-stats.ts';
import type { LatencyEvent, LatencyEvents } from '../../stats/latency-events.ts';
import type { LatencyHistograms } from '../../stats/latency-histograms.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { ShardLoads } from '../../stats/shard-loads.ts';
import type { SlotLoads } from '../../stats/slot-loads.ts';
import { type SlowLog, type SlowLogClient, slowLogLimits } from '../../stats/slow-log.ts';
import type { DeferredReports } from './deferred-reports.ts';

/** The first calls of each command are all timed, so that every command that was called shows a duration. */
export const WARM_CALLS = 16;
const ALL_BELOW_MICROS = 1000;
const ALERT_MS = 2_000;
/** The minimum interval between two readings of the thread's CPU time, unless a segment is slow. */
const CPU_READING_MS = 2;
/** A slow call is remembered until this many calls of its command were not slow. */
export const CALLS_AFTER_SLOW = 64;
/**
 * A call is *large* if its request and reply total at least this many bytes. A large call justifies reading the clock.
 */
export const LARGE_CALL_BYTES = 1 << 14;

/**
 * The origin of a call. A `batched` call is a client's call in a pipeline batch, which measures its latches itself.
 * `exec` and `script` are nested calls, whose duration also counts toward the outer command. `unblocked` and `attached`
 * calls are reported after they ran, possibly on another thread.
 */
export const CALLER = { client: 0, batched: 1, exec: 2, script: 3, unblocked: 4, attached: 5 } as const;
export type Caller = (typeof CALLER)[keyof typeof CALLER];
/** Returned instead of a start time when a call is not timed. */
export const UNTIMED = 0;

/** Returns true if a threshold of SLOWLOG or COMMANDLOG is so low that a small call of a quick command can reach it. */
export function needsEveryCall(settings: SettingsStore): boolean {
  const micros = settings.number('slowlog-log-slower-than');
  return (micros >= 0 && micros < ALL_BELOW_MICROS) || logsSmallCalls(settings);
}

/** Returns true if COMMANDLOG can record a call that is not large. The factor 2 is a margin for the RESP framing. */
function logsSmallCalls(settings: SettingsStore): boolean {
  return Math.min(loggedFrom(settings, 'request'), loggedFrom(settings, 'reply')) < 2 * LARGE_CALL_BYTES;
}

export interface TimingDeps extends LoadSamplesDeps {
  readonly commandStats: CommandStats;
  readonly ownCounters: Float64Array;
  readonly latencyHistograms: LatencyHistograms;
  readonly latencyEvents: LatencyEvents;
  readonly slowLog: SlowLog;
  readonly sizeLogs: SizeLogs;
  readonly shardLoads: Pick<ShardLoads, 'add' | 'addHeld'>;
  nowMs(): number;
}

/** Returns true if a small call of the command takes constant time. */
export function isQuick(command: CommandInfo): boolean {
  return (command.flagBits & FLAG.fast) !== 0 || command.spec.isQuick === true;
}

/**
 * Returns the µs of all calls that a sample represents. A slow sample was probably preempted, so its excess counts only
 * once. Otherwise one preemption of 20 ms would add five seconds to the load of a shard.
 */
function extrapolate(micros: number): number {
  return micros + (SAMPLE_EVERY - 1) * Math.min(micros, SLOW_FROM_MICROS);
}

function eventOf(command: CommandInfo, caller: Caller): LatencyEvent {
  if (caller === CALLER.unblocked) return 'command-unblocking';
  return (command.flagBits & FLAG.fast) !== 0 ? 'fast-command' : 'command';
}

/** Times the commands of one thread, exactly or by samples, and reports to the statistics, SLOWLOG and LATENCY. */
export class CommandTiming {
  readonly countdown: Int32Array;
  /**
   * For each command id: not 0 if the command is known to be slow, because two recent calls took longer than threads
   * spin for a latch queue. A single long call, and any of a quick command, is more likely due to preemption.
   */
  readonly slowCalls: Uint8Array;
  /** For each command id: not 0 if one recent call was slow. */
  private readonly suspectCalls: Uint8Array;
  /** A flag for each command id: 1 if only samples of its calls are timed. */
  private readonly isSampled: Uint8Array;
  private readonly warm: Uint8Array;
  private readonly quick: Uint8Array;
  private readonly commands: readonly CommandInfo[];
  private readonly deps: TimingDeps;
  private readonly spinLimits: SpinLimits;
  private readonly latching: { readonly spinEndedMs: number };
  private readonly uptimeMs: () => number;
  private readonly cpuMs: () => number;
  /** The shards of the most recent command, to which its duration is attributed. */
  private readonly commandShards: ReadonlyShardList;
  /** A single Int32: the id of the running timed command plus one, or 0 if there is none. */
  private readonly running: Int32Array;
  private readonly samples: LoadSamples;
  private readonly reports: DeferredReports;
  private settingsEpoch = -1;
  /** The last known value of CommandStats.resets. */
  private resets = 0;
  private slowerThanMicros = -1;
  private latencyThresholdMs = 0;
  private isTracking = false;
  private needsEveryCall = false;
  private logsSmallCalls = false;
  /** The uptime at the last clock reading. */
  private lastReadingMs = Number.NaN;
  /** True if all calls are timed. It is null until `choosePeriods` has run. */
  private timesAll: boolean | null = null;
  private alertUntilMs = 0;
  /** The last reading of the thread's CPU time, and the uptime at which the next reading is due. */
  private lastCpuMs = Number.NEGATIVE_INFINITY;
  private cpuDueMs = Number.NEGATIVE_INFINITY;
  /** The current segment: its start time, and the total duration of its timed commands. */
  private segmentBeganMs = 0;
  private segmentTimedMs = 0;
  private segmentCalls = 0;
  private segmentHasEstimate = false;

  constructor(
    commands: readonly CommandInfo[],
    deps: TimingDeps,
    { uptimeMs, cpuMs }: { uptimeMs: () => number; cpuMs: () => number },
    commandShards: ReadonlyShardList,
    reports: DeferredReports,
    latching: { readonly spinLimits: SpinLimits; readonly spinEndedMs: number },
    running: Int32Array = new Int32Array(1),
  ) {
    this.commandShards = commandShards;
    this.reports = reports;
    this.spinLimits = latching.spinLimits;
    this.latching = latching;
    this.suspectCalls = new Uint8Array(commands.length);
    this.slowCalls = new Uint8Array(commands.length);
    this.samples = new LoadSamples(deps);
    this.running = running;
    this.commands = commands;
    this.deps = deps;
    this.uptimeMs = uptimeMs;
    this.cpuMs = cpuMs;
    this.countdown = new Int32Array(commands.length);
    this.isSampled = new Uint8Array(commands.length);
    this.warm = new Uint8Array(commands.length).fill(WARM_CALLS);
    this.quick = Uint8Array.from(commands, (command) => (isQuick(command) ? 1 : 0));
    this.refresh();
  }

  /** Reloads the settings that affect timing. Call it when the settings epoch has changed. */
  refresh(): void {
    const { settings } = this.deps;
    this.settingsEpoch = settings.epoch;
    this.slowerThanMicros = settings.number('slowlog-log-slower-than');
    this.latencyThresholdMs = settings.number('latency-monitor-threshold');
    this.isTracking = settings.flag('latency-tracking');
    this.deps.hotKeys.refresh();
    this.needsEveryCall = needsEveryCall(settings) || this.deps.hotKeys.isActive;
    this.logsSmallCalls = logsSmallCalls(settings);
    this.samples.refresh();
    this.choosePeriods();
  }

  private choosePeriods(): void {
    const all = this.needsEveryCall || this.alertUntilMs > 0;
    if (all === this.timesAll) return;
    this.timesAll = all;
    for (let id = 0; id < this.isSampled.length; id++) {
      this.isSampled[id] = all ? 0 : this.quick[id];
      this.countdown[id] = 0;
    }
  }

  /** Times the first calls again after CONFIG RESETSTAT, so that INFO commandstats shows a time for each command. */
  private checkForReset(): void {
    const { resets } = this.deps.commandStats;
    if (resets === this.resets) return;
    this.resets = resets;
    this.warm.fill(WARM_CALLS);
    this.countdown.fill(0);
  }

  /**
   * Starts timing a call if that is due. Returns the start time (uptime in ms) for `end` or `stop`, or UNTIMED. If
   * `followsReading` is true, the last clock reading is reused as the start time.
   */
  begin(id: number, followsReading = false): number {
    return --this.countdown[id] < 0 ? this.beginTimed(id, followsReading) : UNTIMED;
  }

  private beginTimed(id: number, followsReading: boolean): number {
    this.running[0] = id + 1;
    if (this.warm[id] > 0) {
      this.warm[id]--;
      this.countdown[id] = 0;
    } else {
      this.countdown[id] = this.isSampled[id] === 0 ? 0 : this.samples.nextGap();
    }
    return followsReading ? this.lastReadingMs : this.now();
  }

  /** Starts timing an attempt of a waiting command. All such attempts are timed. Returns the start time for `stop`. */
  beginAttempt(command: CommandInfo): number {
    this.running[0] = command.id + 1;
    return this.now();
  }

  /** Reads the clock, and returns the uptime in ms. */
  now(): number {
    return (this.lastReadingMs = this.uptimeMs());
  }

  /** Returns the time since the last clock reading in ms, and leaves that reading unchanged. */
  msSinceReading(): number {
    return this.uptimeMs() - this.lastReadingMs;
  }

  /** Stops timing a client's call. Returns its duration in ms, for `record`. */
  stop(began: number): number {
    const ms = this.now() - began;
    this.running[0] = 0;
    this.segmentTimedMs += ms;
    return ms;
  }

  /** Returns true if the last timed call of the command is exact, not a sample. */
  isExact(id: number): boolean {
    return this.countdown[id] === 0;
  }

  /** Ends a call, and records it if it is timed or large. `began` is what `begin` returned. */
  end(
    command: CommandInfo,
    args: Args,
    began: number,
    client: SlowLogClient,
    replyBytes: number,
    caller: Caller,
  ): void {
    if (began === UNTIMED) {
      const isLarge = replyBytes + args.ends[args.count - 1] - args.starts[0] >= LARGE_CALL_BYTES;
      if (isLarge) this.endLarge(command, args, client, replyBytes, caller);
      return;
    }
    const ms = caller === CALLER.client ? this.stop(began) : this.now() - began;
    this.record(command, args, ms, this.isExact(command.id), client, replyBytes, caller);
  }

  /** Records an untimed call that turned out to be large. Its duration is only an estimate, so averages exclude it. */
  private endLarge(command: CommandInfo, args: Args, client: SlowLogClient, replyBytes: number, caller: Caller): void {
    const began = this.lastReadingMs;
    const ms = this.now() - began;
    // The estimate is not added to the segment's timed total, because an earlier command may have been the slow one.
    this.segmentHasEstimate = true;
    this.deps.commandStats.countIfSlow(command.id, ms * 1000);
    this.recordOutlier(command, args, ms, client, replyBytes, caller);
  }

  /** Records a call that took `ms` on `shards`. Unless it is `exact`, it represents SAMPLE_EVERY calls. */
  record(
    command: CommandInfo,
    args: Args,
    ms: number,
    exact: boolean,
    client: SlowLogClient,
    replyBytes: number,
    caller: Caller,
    shards = this.commandShards,
  ): void {
    const { deps } = this;
    const isBatched = caller === CALLER.batched;
    const micros = ms * 1000;
    deps.commandStats.timed(command.id, micros, exact);
    // The time before the end of a spin belongs to the previous holder of the latch.
    const ownMs = isBatched ? ms : Math.max(0, Math.min(ms, this.lastReadingMs - this.latching.spinEndedMs));
    if (command.usesData) this.learn(command.id, ownMs, exact);
    // An attached read does not block a worker, so it is not counted as a slow call.
    if (caller !== CALLER.attached) deps.commandStats.countIfSlow(command.id, micros);
    const busyMicros = exact ? micros : extrapolate(micros);
    // Skip session-only commands: they are not routed, so `commandShards` still lists the shards of an earlier command.
    if (isBatched && args.keyShard >= 0) deps.shardLoads.add(args.keyShard, busyMicros);
    else if (caller <= CALLER.batched && (!command.hasSessionHandler || command.isScript || command.runsTransaction)) {
      for (let i = 0; i < shards.count; i++) deps.shardLoads.add(shards.ids[i], busyMicros);
      if (!isBatched) this.recordHold(command, ownMs, exact);
    }
    // As in Redis, a script is charged as a whole to the keys that it declares.
    if (this.samples.isOn && caller !== CALLER.script) this.samples.record(command, args, micros, replyBytes, exact);
    // CONFIG SET slowlog-log-slower-than already applies to itself, as in Redis.
    if (deps.settings.epoch !== this.settingsEpoch) this.refresh();
    this.checkForReset();
    if (this.isTracking) deps.latencyHistograms.add(command.id, micros, exact ? 1 : SAMPLE_EVERY);
    this.recordOutlier(command, args, ms, client, replyBytes, caller);
  }

  /** Adds a call that has just ended to the utilization of its latches, unless it shares them. */
  private recordHold(command: CommandInfo, ms: number, exact: boolean): void {
    if (command.readsOnlyKeys || command.sharesSteps) return;
    const { ids, count } = this.commandShards;
    // A command with steps holds one latch at a time.
    const micros = (exact ? 1000 * ms : extrapolate(1000 * ms)) / (command.hasSteps ? count : 1);
    for (let i = 0; i < count; i++) this.deps.shardLoads.addHeld(ids[i], micros);
  }

  /** Updates the spin limits from the samples of quick commands, and `slowCalls` from all other calls. */
  private learn(id: number, ms: number, exact: boolean): void {
    const { spinLimits, slowCalls, suspectCalls } = this;
    if (!exact) spinLimits.addSample(ms);
    else if (this.quick[id] === 0 && ms > spinLimits.queueMs) {
      if (suspectCalls[id] > 0) slowCalls[id] = CALLS_AFTER_SLOW;
      suspectCalls[id] = CALLS_AFTER_SLOW;
    } else if (suspectCalls[id] > 0) {
      suspectCalls[id]--;
      if (slowCalls[id] > 0) slowCalls[id]--;
    }
  }

  /** Adds the call to SLOWLOG, LATENCY and COMMANDLOG, in each case only if it reaches the respective threshold. */
  recordOutlier(
    command: CommandInfo,
    args: Args,
    ms: number,
    client: SlowLogClient,
    replyBytes: number,
    caller: Caller,
  ): void {
    this.recordSlow(command, args, ms, client, replyBytes, caller);
    const isSmall = replyBytes + args.ends[args.count - 1] - args.starts[0] < LARGE_CALL_BYTES;
    // The calls of a script cause no network traffic, and the replies of a transaction count for EXEC.
    if ((isSmall && !this.logsSmallCalls) || caller === CALLER.script) return;
    this.deps.sizeLogs.recordRequest(command, args, requestBytes(args), client);
    if (caller !== CALLER.exec) this.deps.sizeLogs.recordReply(command, args, replyBytes, client);
  }

  private recordSlow(
    command: CommandInfo,
    args: Args,
    ms: number,
    client: SlowLogClient,
    replyBytes: number,
    caller: Caller,
  ): void {
    const { deps } = this;
    const micros = ms * 1000;
    // The addition is unconditional, so that the first slow call does not deoptimize this function.
    deps.ownCounters[COUNTER.slowCallMs] += caller <= CALLER.batched && micros >= SLOW_FROM_MICROS ? ms : 0;
    const isSlow = this.slowerThanMicros >= 0 && Math.floor(micros) >= this.slowerThanMicros;
    // EXEC has the flag skip_slowlog, but is logged if its reply is large: it copies large values into the reply after
    // its commands have been timed.
    if (isSlow && ((command.flagBits & FLAG.skip_slowlog) === 0 || replyBytes >= LARGE_CALL_BYTES))
      this.addToSlowLog(command, args, micros, client);
    if (this.latencyThresholdMs > 0 && ms >= this.latencyThresholdMs)
      deps.latencyEvents.add(eventOf(command, caller), ms, deps.nowMs());
  }

  private addToSlowLog(command: CommandInfo, args: Args, micros: number, client: SlowLogClient): void {
    const { deps } = this;
    this.reports.addWithArgs(args, (shown) => {
      const isSecret = (arg: number): boolean => isSecretArgument(command, shown, arg);
      deps.slowLog.add(shown, isSecret, micros, deps.nowMs(), client, slowLogLimits(deps.settings, 'slowlog-max-len'));
    });
  }

  /** Starts a segment at `uptimeMs`. `calls` is the total number of commands that this thread has executed. */
  openSegment(calls: number, uptimeMs = this.uptimeMs()): void {
    this.checkForReset();
    this.segmentCalls = calls;
    this.segmentTimedMs = 0;
    this.segmentHasEstimate = false;
    this.segmentBeganMs = this.lastReadingMs = uptimeMs;
  }

  /**
   * Supplies a clock reading. A caller that runs commands outside a segment must call this at least every millisecond.
   */
  tick(uptimeMs: number): void {
    this.lastReadingMs = uptimeMs;
    this.checkForReset();
    this.endAlertIfDue(uptimeMs);
  }

  private endAlertIfDue(uptimeMs: number): void {
    if (this.alertUntilMs === 0 || uptimeMs < this.alertUntilMs) return;
    this.alertUntilMs = 0;
    this.choosePeriods();
  }

  /**
   * Ends the segment, checks it for an untimed slow command, and returns the uptime in ms. `id` is the id of the
   * segment's last command if `args` still contains that command's arguments, otherwise -1.
   */
  closeSegment(calls: number, id: number, args: Args, client: SlowLogClient): number {
    const now = this.uptimeMs();
    this.endAlertIfDue(now);
    const untimedMs = now - this.segmentBeganMs - this.segmentTimedMs;
    const slowMs = this.slowerThanMicros < 0 ? Number.POSITIVE_INFINITY : this.slowerThanMicros / 1000;
    const lateMs = this.latencyThresholdMs > 0 ? this.latencyThresholdMs : Number.POSITIVE_INFINITY;
    if (untimedMs < slowMs && untimedMs < lateMs) {
      if (now >= this.cpuDueMs && calls - this.segmentCalls > 1) this.readCpu(now);
      return now;
    }
    // If every call was timed or no command ran, the remaining time was spent in parsing.
    if (this.timesAll || calls === this.segmentCalls) return now;
    if (calls - this.segmentCalls === 1 && id >= 0) {
      if (this.segmentTimedMs === 0 && !this.segmentHasEstimate)
        this.recordSlow(this.commands[id], args, untimedMs, client, 0, CALLER.client);
      return now;
    }
    // Half of the segment suffices, because the kernel accounts CPU time late.
    if (this.readCpu(now) < Math.min(untimedMs / 2, slowMs, lateMs)) return now;
    this.alertUntilMs = now + ALERT_MS;
    this.choosePeriods();
    return now;
  }

  /** Returns the thread's CPU time since the last reading, which includes the whole current segment. */
  private readCpu(uptimeMs: number): number {
    const { lastCpuMs } = this;
    this.lastCpuMs = this.cpuMs();
    this.cpuDueMs = uptimeMs + CPU_READING_MS;
    return this.lastCpuMs - lastCpuMs;
  }
}

// ---- samples for slots and hot keys
//
// Attributes the cost of timed commands to their slots (CLUSTER SLOT-STATS) and keys (HOTKEYS). The shard load in INFO
// is derived from the same timings. Untimed commands incur no overhead here.
//
// Invariant: a sample is weighted by the number of calls that it represents, so the sums are unbiased estimates.

/** A call that takes at least this long per argument is always recorded, because that adds less than 1 % overhead. */
const LONG_MICROS = 15;
/** The first timed calls are all recorded, so that a server with little traffic still shows statistics. */
const FIRST_CALLS = 256;

export interface LoadSamplesDeps {
  readonly settings: SettingsStore;
  readonly slotLoads: SlotLoads;
  readonly hotKeys: HotKeys;
}

/** One worker's sampler. Call `refresh` after settings have changed. `isOn` is false if no statistic needs samples. */
export class LoadSamples {
  private readonly deps: LoadSamplesDeps;
  private countsSlots = false;
  private firstCallsLeft = FIRST_CALLS;
  private untilSample = 0;
  private random = 1;
  private positions = new Int32Array(64);

  constructor(deps: LoadSamplesDeps) {
    this.deps = deps;
  }

  refresh(): void {
    this.countsSlots = this.deps.settings.flag('cluster-slot-stats-enabled');
  }

  get isOn(): boolean {
    return this.countsSlots || this.deps.hotKeys.takesSamples || this.deps.hotKeys.isActive;
  }

  /**
   * Returns a random number of calls to skip before the next sample, SAMPLE_EVERY - 1 on average. A fixed interval
   * would always sample the same key of a client that cycles through its keys.
   */
  nextGap(): number {
    this.random = (Math.imul(this.random, 1664525) + 1013904223) | 0;
    return SAMPLE_EVERY / 2 + ((this.random >>> 16) % (SAMPLE_EVERY - 1));
  }

  /**
   * Records a timed call as a sample. `exact` means that every call of this command is timed, so this method does the
   * sampling itself and skips most calls.
   */
  record(command: CommandInfo, args: Args, micros: number, replyBytes: number, exact: boolean): void {
    const { hotKeys } = this.deps;
    if (hotKeys.isActive) hotKeys.add(command, args, micros, requestBytes(args) + replyBytes, 1);
    let calls = SAMPLE_EVERY;
    if (exact && (micros >= LONG_MICROS * args.count || this.firstCallsLeft > 0)) {
      if (this.firstCallsLeft > 0) this.firstCallsLeft--;
      calls = 1;
    } else if (exact) {
      if (this.untilSample-- > 0) return;
      this.untilSample = this.nextGap();
    }
    this.charge(command, args, micros, replyBytes, calls);
  }

  /** Charges a call to its slots and keys. The keys of a command share its cost equally. */
  private charge(command: CommandInfo, args: Args, micros: number, bytesOut: number, calls: number): void {
    const { slotLoads, hotKeys } = this.deps;
    const bytesIn = requestBytes(args);
    if (hotKeys.takesSamples) hotKeys.add(command, args, micros, bytesIn + bytesOut, calls);
    if (!this.countsSlots) return;
    if (this.positions.length < args.count) this.positions = new Int32Array(args.count * 2);
    const keys = keyPositions(command, args, this.positions);
    const share = calls / keys;
    for (let i = 0; i < keys; i++) {
      const arg = this.positions[i];
      slotLoads.add(
        slotOf(args.buf, args.starts[arg], args.ends[arg]),
        micros * share,
        bytesIn * share,
        bytesOut * share,
      );
    }
  }
}
