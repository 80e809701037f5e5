/**
 * How long commands take: INFO commandstats and latencystats, SLOWLOG, the LATENCY events `command`, `fast-command` and
 * `command-unblocking`.
 *
 * Two readings of the clock cost as much as a small command, so not every call is timed:
 *
 *   exact    All calls of a command that is not *quick* (Redis's flag `fast`, or `isQuick` in its specification), and
 *            all calls that waited. The first WARM_CALLS of a quick command, also after CONFIG RESETSTAT. All calls
 *            while `slowlog-log-slower-than` is below ALL_BELOW_MICROS, or while the thread is alert.
 *   sampled  One call in SAMPLE_EVERY of a quick command; it represents the others in the statistics.
 *   segment  The commands of a batch between two readings of the clock (Connection). The time that no timed command
 *            took was spent in untimed commands or in parsing. If it exceeds the limit of SLOWLOG or LATENCY, a quick
 *            command was slow. If the segment had one command, that is recorded; else the slow one is unknown, and the
 *            thread is *alert* for ALERT_MS: it times every call, so that it records the next slow one.
 *
 * The time of a command does not include waiting for a latch or for another thread.
 *
 * Invariant 1: countdown[command id] is the number of calls until the next timed one; 0 if all calls are timed. An
 *              untimed call costs one decrement.
 * Invariant 2: an exact call counts once, a sample for all untimed calls. Otherwise slow calls, which are timed more
 *              often, would raise the mean.
 */

import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from '../api/command-context.ts';
import { SAMPLE_EVERY } from '../api/session/hot-keys.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import { isSecretArgument } from '../api/spec/secret-arguments.ts';
import { FLAG } from '../api/spec/spec.ts';
import type { CommandStats } from '../stats/command-stats.ts';
import type { LatencyEvent, LatencyEvents } from '../stats/latency-events.ts';
import type { LatencyHistograms } from '../stats/latency-histograms.ts';
import type { ShardLoads } from '../stats/shard-loads.ts';
import { type SlowLog, type SlowLogClient, slowLogLimits } from '../stats/slow-log.ts';
import { LoadSamples, type LoadSamplesDeps } from './load-samples.ts';

const WARM_CALLS = 16;
const ALL_BELOW_MICROS = 1000;
const ALERT_MS = 2_000;

export interface TimingDeps extends LoadSamplesDeps {
  readonly commandStats: CommandStats;
  readonly latencyHistograms: LatencyHistograms;
  readonly latencyEvents: LatencyEvents;
  readonly slowLog: SlowLog;
  readonly shardLoads: Pick<ShardLoads, 'add'>;
  nowMs(): number;
}

function isQuick(command: CommandInfo): boolean {
  return (command.flagBits & FLAG.fast) !== 0 || command.spec.isQuick === true;
}

function eventOf(command: CommandInfo): LatencyEvent {
  return (command.flagBits & FLAG.fast) !== 0 ? 'fast-command' : 'command';
}

/** Times the commands of one thread, exactly or by samples, and reports to the statistics, SLOWLOG and LATENCY. */
export class CommandTiming {
  readonly countdown: Int32Array;
  /** A flag for each command id: 1 if only samples of its calls are timed. */
  private readonly isSampled: Uint8Array;
  private readonly warm: Uint8Array;
  private readonly quick: Uint8Array;
  private readonly commands: readonly CommandInfo[];
  private readonly deps: TimingDeps;
  private readonly uptimeMs: () => number;
  /** Its shards are those of the last command. */
  private readonly ctx: Pick<CommandContext, 'held' | 'heldCount'>;
  /** One word: the id of the timed command that runs, plus one; or 0. */
  private readonly running: Int32Array;
  private readonly samples: LoadSamples;
  private readonly reply: ReplyWriter;
  /** Where the reply of a timed call begins. It is kept by command id, because EXEC and scripts nest calls. */
  private readonly replyAt: Int32Array;
  private settingsEpoch = -1;
  /** The last known value of CommandStats.resets. */
  private resets = 0;
  private slowerThanMicros = -1;
  private latencyThresholdMs = 0;
  private isTracking = false;
  /** True if all calls are timed. It is null until `choosePeriods` has run. */
  private timesAll: boolean | null = null;
  private alertUntilMs = 0;
  /** The running segment: its start, and the time of its timed commands. */
  private segmentBeganMs = 0;
  private segmentTimedMs = 0;
  private segmentCalls = 0;

  constructor(
    commands: readonly CommandInfo[],
    deps: TimingDeps,
    uptimeMs: () => number,
    ctx: Pick<CommandContext, 'held' | 'heldCount'>,
    reply: ReplyWriter,
    running: Int32Array = new Int32Array(1),
  ) {
    this.ctx = ctx;
    this.reply = reply;
    this.replyAt = new Int32Array(commands.length);
    this.samples = new LoadSamples(deps);
    this.running = running;
    this.commands = commands;
    this.deps = deps;
    this.uptimeMs = uptimeMs;
    this.countdown = new Int32Array(commands.length);
    this.isSampled = new Uint8Array(commands.length);
    this.warm = new Uint8Array(commands.length).fill(WARM_CALLS);
    this.quick = Uint8Array.from(commands, (command) => (isQuick(command) ? 1 : 0));
    this.refresh();
  }

  /** Reads the settings. Call it when their epoch has changed. */
  refresh(): void {
    const { settings } = this.deps;
    this.settingsEpoch = settings.epoch;
    this.slowerThanMicros = settings.number('slowlog-log-slower-than');
    this.latencyThresholdMs = settings.number('latency-monitor-threshold');
    this.isTracking = settings.flag('latency-tracking');
    this.samples.refresh();
    this.choosePeriods();
  }

  private choosePeriods(): void {
    const slow = this.slowerThanMicros;
    const all = (slow >= 0 && slow < ALL_BELOW_MICROS) || this.alertUntilMs > 0;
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

  /** Begins a timed call: call it when the countdown of the command went below 0. Returns the time for `end`. */
  begin(id: number): number {
    this.recount(id);
    this.replyAt[id] = this.reply.pos;
    return this.uptimeMs();
  }

  /** Works like `begin`, for callers that use `now` and `ended`. */
  recount(id: number): void {
    this.running[0] = id + 1;
    if (this.warm[id] > 0) {
      this.warm[id]--;
      this.countdown[id] = 0;
    } else {
      this.countdown[id] = this.isSampled[id] === 0 ? 0 : this.samples.nextGap();
    }
  }

  /** Ends a timed call. `began` is what `begin` returned. */
  end(command: CommandInfo, args: Args, began: number, client: SlowLogClient): void {
    this.ended(command, args, this.uptimeMs() - began, this.isExact(command.id), client, this.replyBytes(command));
  }

  private replyBytes({ id }: CommandInfo): number {
    return Math.max(this.reply.pos - this.replyAt[id], 0);
  }

  /** Ends a timed call that took `ms`. `exact` is what `isExact` returned at its start. */
  ended(command: CommandInfo, args: Args, ms: number, exact: boolean, client: SlowLogClient, replyBytes: number): void {
    this.running[0] = 0;
    this.segmentTimedMs += ms;
    this.record(command, args, ms, exact, client, replyBytes);
  }

  /** Returns true if the timed call that has just begun is exact, not a sample. */
  isExact(id: number): boolean {
    return this.countdown[id] === 0;
  }

  /** Works like `end`, for a call of a script. SLOWLOG shows only the script. */
  endNested(command: CommandInfo, began: number): void {
    const micros = (this.uptimeMs() - began) * 1000;
    const exact = this.countdown[command.id] === 0;
    this.deps.commandStats.timed(command.id, micros, exact);
    if (this.isTracking) this.deps.latencyHistograms.add(command.id, micros, exact ? 1 : SAMPLE_EVERY);
  }

  /** Begins an attempt to run a command that waits. Returns the time for `endWaited`. */
  beginWaited(command: CommandInfo): number {
    this.running[0] = command.id + 1;
    this.replyAt[command.id] = this.reply.pos;
    return this.uptimeMs();
  }

  /** Returns the uptime in ms, for use after `recount`. */
  now(): number {
    return this.uptimeMs();
  }

  /** Works like `end`, for a command that waited or that another worker forwarded. All of these are timed. */
  endWaited(command: CommandInfo, args: Args, began: number, client: SlowLogClient): void {
    this.running[0] = 0;
    this.record(command, args, this.uptimeMs() - began, true, client, this.replyBytes(command));
  }

  /** Works like `end` for a blocking command. Serving it took `ms`. */
  endUnblocked(command: CommandInfo, args: Args, ms: number, client: SlowLogClient, replyBytes: number): void {
    this.record(command, args, ms, true, client, replyBytes, 'command-unblocking');
  }

  private record(
    command: CommandInfo,
    args: Args,
    ms: number,
    exact: boolean,
    client: SlowLogClient,
    replyBytes: number,
    event = eventOf(command),
  ): void {
    const { deps } = this;
    const micros = ms * 1000;
    deps.commandStats.timed(command.id, micros, exact);
    // A command that only concerns its session leaves the shards of an earlier command in `held`.
    if (!command.hasSessionHandler || command.isScript || command.runsTransaction)
      deps.shardLoads.add(this.ctx.held, this.ctx.heldCount, exact ? micros : micros * SAMPLE_EVERY);
    if (this.samples.isOn) this.samples.record(command, args, micros, replyBytes, exact);
    // CONFIG SET slowlog-log-slower-than already applies to itself, as in Redis.
    if (deps.settings.epoch !== this.settingsEpoch) this.refresh();
    this.checkForReset();
    if (this.isTracking) deps.latencyHistograms.add(command.id, micros, exact ? 1 : SAMPLE_EVERY);
    this.recordSlow(command, args, ms, client, event);
  }

  private recordSlow(
    command: CommandInfo,
    args: Args,
    ms: number,
    client: SlowLogClient,
    event = eventOf(command),
  ): void {
    const { deps } = this;
    const micros = ms * 1000;
    const noted = this.slowerThanMicros >= 0 && Math.floor(micros) >= this.slowerThanMicros;
    if (noted && (command.flagBits & FLAG.skip_slowlog) === 0) {
      const isSecret = (arg: number): boolean => isSecretArgument(command, args, arg);
      const limits = slowLogLimits(deps.settings, 'slowlog-max-len');
      deps.slowLog.add(args, isSecret, micros, deps.nowMs(), client, limits);
    }
    if (this.latencyThresholdMs > 0 && ms >= this.latencyThresholdMs) {
      deps.latencyEvents.add(event, ms, deps.nowMs());
    }
  }

  /** Begins a segment at this uptime. `calls` is the number of commands that this thread has run. */
  openSegment(calls: number, uptimeMs = this.uptimeMs()): void {
    this.checkForReset();
    this.segmentCalls = calls;
    this.segmentTimedMs = 0;
    this.segmentBeganMs = uptimeMs;
  }

  /** A caller that runs commands outside of segments must call this now and then. */
  endAlertIfDue(uptimeMs: number): void {
    if (this.alertUntilMs === 0 || uptimeMs < this.alertUntilMs) return;
    this.alertUntilMs = 0;
    this.choosePeriods();
  }

  /**
   * Ends the segment and returns the uptime in ms. `id` is the id of its last command if `args` still has that one,
   * otherwise -1.
   */
  closeSegment(calls: number, id: number, args: Args, client: SlowLogClient): number {
    const now = this.uptimeMs();
    this.endAlertIfDue(now);
    const untimedMs = now - this.segmentBeganMs - this.segmentTimedMs;
    const slowMs = this.slowerThanMicros < 0 ? Number.POSITIVE_INFINITY : this.slowerThanMicros / 1000;
    const lateMs = this.latencyThresholdMs > 0 ? this.latencyThresholdMs : Number.POSITIVE_INFINITY;
    if (untimedMs < slowMs && untimedMs < lateMs) return now;
    // All calls were timed, so the time was spent in parsing.
    if (this.timesAll || calls === this.segmentCalls) return now;
    if (calls - this.segmentCalls === 1 && id >= 0) {
      if (this.segmentTimedMs === 0) this.recordSlow(this.commands[id], args, untimedMs, client);
      return now;
    }
    this.alertUntilMs = now + ALERT_MS;
    this.choosePeriods();
    return now;
  }
}
