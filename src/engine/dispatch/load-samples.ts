/**
 * Charges timed commands to their slots (CLUSTER SLOT-STATS) and keys (HOTKEYS). The same
 * timings make the load of the shards in INFO. An untimed command costs nothing here.
 *
 * Invariant: a sample counts for all calls that it represents, so the sums are estimates without a bias.
 */
import type { SettingsStore } from '../../config/settings-store.ts';
import type { Args } from '../../resp/args.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { type HotKeys, requestBytes, SAMPLE_EVERY } from '../api/session/hot-keys.ts';
import type { CommandInfo } from '../api/spec/command-info.ts';
import { keyPositions } from '../api/spec/command-keys.ts';
import type { SlotLoads } from '../stats/slot-loads.ts';

/** A call that takes this long for each argument is always charged: that adds less than 1 % to it. */
const LONG_MICROS = 15;
/** The first timed calls are all charged, so that a server with few commands shows them. */
const FIRST_CALLS = 256;

export interface LoadSamplesDeps {
  readonly settings: SettingsStore;
  readonly slotLoads: SlotLoads;
  readonly hotKeys: HotKeys;
}

/** One worker's sampler. Call `refresh` after settings have changed; `isOn` says whether anybody wants samples. */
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
   * Returns the number of calls between two samples, SAMPLE_EVERY - 1 on average. A fixed number would always meet the
   * same key of a client that uses keys in turn.
   */
  nextGap(): number {
    this.random = (Math.imul(this.random, 1664525) + 1013904223) | 0;
    return SAMPLE_EVERY / 2 + ((this.random >>> 16) % (SAMPLE_EVERY - 1));
  }

  /**
   * Takes a timed call as a sample. `exact` means that all calls of this kind are timed, so most of them are skipped
   * here.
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
