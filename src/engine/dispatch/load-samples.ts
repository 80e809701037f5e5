/**
 * Attributes the cost of timed commands to their slots (CLUSTER SLOT-STATS) and keys (HOTKEYS). The shard load in INFO
 * is derived from the same timings. Untimed commands incur no overhead here.
 *
 * Invariant: a sample is weighted by the number of calls that it represents, so the sums are unbiased estimates.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Args } from '../../resp/args.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { type HotKeys, requestBytes, SAMPLE_EVERY } from '../api/session/hot-keys.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import { keyPositions } from '../api/spec/command-keys.ts';
import type { SlotLoads } from '../stats/slot-loads.ts';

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
