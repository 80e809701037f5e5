/**
 * HOTKEYS: finds the keys that use the most execution time or network traffic. While tracking is on, every command is
 * timed and reported here (src/engine/dispatch/account/command-timing.ts). With `SAMPLE 256` or higher, the commands
 * that are timed anyway suffice, and the totals are estimates.
 *
 * Invariant: every change of `control` advances the settings epoch, so that all workers call refresh().
 */

import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import type { Args } from '../../../resp/args.ts';
import { integerBytes } from '../../../resp/numbers.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import { type HotKey, HotKeyTable, METRIC } from '../../stats/hot-key-table.ts';
import { CONTROL, type HotKeysMemory, TOTALS } from '../../stats/hot-keys-memory.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import { keyPositions } from '../spec/command-keys.ts';

/** The states of the tracking. */
const NONE = 0;
const TRACKING = 1;
const STOPPED = 2;

/**
 * Offsets within a worker's totals: SAMPLED for the sampled commands, CHOSEN for the commands in the selected slots.
 */
const SAMPLED = 2;
const CHOSEN = 4;

/** One in this many calls of a quick command is timed (src/engine/dispatch/account/command-timing.ts). */
export const SAMPLE_EVERY = 256;

/** Returns the size of a command in RESP, in bytes. */
export function requestBytes({ count, starts, ends }: Args): number {
  let bytes = integerBytes(count) + 3;
  for (let i = 0; i < count; i++) bytes += ends[i] - starts[i] + integerBytes(ends[i] - starts[i]) + 5;
  return bytes;
}

/**
 * Returns true if HOTKEYS is tracking with a sample ratio that requires timing every call. `control` is a view of
 * HotKeysMemory.control.
 */
export function tracksEveryCall(control: Float64Array): boolean {
  return control[CONTROL.state] === TRACKING && control[CONTROL.ratio] < SAMPLE_EVERY;
}

export interface HotKeysOptions {
  byTime: boolean;
  byTraffic: boolean;
  /** The number of keys to show. */
  count: number;
  /** One in this many commands is tracked. */
  ratio: number;
  /** How long to track. Infinity means until HOTKEYS STOP. */
  durationMs: number;
  /** A flag per hash slot: 1 if commands in that slot are tracked. Null tracks all slots. */
  slots: Uint8Array | null;
}

export interface HotKeysReport extends Pick<HotKeysOptions, 'byTime' | 'byTraffic' | 'ratio' | 'slots'> {
  isTracking: boolean;
  /** The start of the tracking, in monotonic ms. */
  beganMs: number;
  durationMs: number;
  /** Microseconds of CPU time of the process. */
  user: number;
  system: number;
  /** The total time of all commands with keys. */
  micros: number;
  netBytes: number;
  /**
   * Time and traffic totals of the commands in the selected slots (`chosen…`), and of the sampled subset of those
   * commands (`sampled…`).
   */
  chosenMicros: number;
  chosenNetBytes: number;
  sampledMicros: number;
  sampledNetBytes: number;
  topByTime: HotKey[];
  topByTraffic: HotKey[];
}

/** One worker's access to the HOTKEYS tracking, whose state and table are in shared memory. */
export class HotKeys {
  /** True if every command must be timed and reported. */
  isActive = false;
  /** True if tracking is on but uses only the commands that are timed anyway. */
  takesSamples = false;
  private readonly control: Float64Array;
  private readonly totals: Float64Array;
  private readonly slots: Uint8Array;
  private readonly own: number;
  private readonly table: HotKeyTable;
  private readonly settings: SettingsStore;
  private readonly hasher: HalfSipHash;
  private readonly nowMs: () => number;
  private readonly host: Pick<Host, 'machine' | 'random'>;
  private positions = new Int32Array(64);

  constructor(
    memory: HotKeysMemory,
    worker: number,
    settings: SettingsStore,
    hasher: HalfSipHash,
    nowMs: () => number,
    host: Pick<Host, 'machine' | 'random'>,
  ) {
    this.host = host;
    this.control = new Float64Array(memory.control);
    this.totals = new Float64Array(memory.totals);
    this.slots = new Uint8Array(memory.slots);
    this.own = worker * TOTALS;
    this.table = new HotKeyTable(memory.table);
    this.settings = settings;
    this.hasher = hasher;
    this.nowMs = nowMs;
  }

  /** Reads the shared state again. It runs after each change of the settings. */
  refresh(): void {
    this.isActive = tracksEveryCall(this.control);
    this.takesSamples = this.control[CONTROL.state] === TRACKING && !this.isActive;
  }

  get isTracking(): boolean {
    this.stopInTime();
    return this.control[CONTROL.state] === TRACKING;
  }

  start(options: HotKeysOptions): void {
    const { control } = this;
    const cpu = this.host.machine.cpuUsage();
    this.table.clear();
    this.totals.fill(0);
    control[CONTROL.byTime] = Number(options.byTime);
    control[CONTROL.byTraffic] = Number(options.byTraffic);
    control[CONTROL.count] = options.count;
    control[CONTROL.ratio] = options.ratio;
    control[CONTROL.hasSlots] = Number(options.slots !== null);
    if (options.slots !== null) this.slots.set(options.slots);
    control[CONTROL.beganMs] = this.nowMs();
    control[CONTROL.endsMs] = this.nowMs() + options.durationMs;
    control[CONTROL.user] = cpu.user;
    control[CONTROL.system] = cpu.system;
    this.enter(TRACKING);
  }

  /** Stops the tracking. Call it only while it is tracking. */
  stop(): void {
    const { control } = this;
    const cpu = this.cpuTime();
    control[CONTROL.user] = cpu.user;
    control[CONTROL.system] = cpu.system;
    control[CONTROL.endsMs] = Math.min(control[CONTROL.endsMs], this.nowMs());
    this.enter(STOPPED);
  }

  forget(): void {
    this.enter(NONE);
  }

  /** Returns the results, or null if nothing has been tracked. */
  report(): HotKeysReport | null {
    const { control, table } = this;
    const { isTracking } = this;
    if (control[CONTROL.state] === NONE) return null;
    const [byTime, byTraffic] = [control[CONTROL.byTime] === 1, control[CONTROL.byTraffic] === 1];
    const count = control[CONTROL.count];
    return {
      isTracking,
      byTime,
      byTraffic,
      ratio: control[CONTROL.ratio],
      beganMs: control[CONTROL.beganMs],
      durationMs: (isTracking ? this.nowMs() : control[CONTROL.endsMs]) - control[CONTROL.beganMs],
      ...(isTracking ? this.cpuTime() : { user: control[CONTROL.user], system: control[CONTROL.system] }),
      micros: this.total(METRIC.micros),
      netBytes: this.total(METRIC.netBytes),
      slots: control[CONTROL.hasSlots] === 1 ? this.slots : null,
      chosenMicros: this.total(CHOSEN + METRIC.micros),
      chosenNetBytes: this.total(CHOSEN + METRIC.netBytes),
      sampledMicros: this.total(SAMPLED + METRIC.micros),
      sampledNetBytes: this.total(SAMPLED + METRIC.netBytes),
      topByTime: byTime ? table.top(count, METRIC.micros) : [],
      topByTraffic: byTraffic ? table.top(count, METRIC.netBytes) : [],
    };
  }

  /** Records one execution of a command. If calls are sampled, it stands for `calls` calls. */
  add(command: CommandInfo, args: Args, micros: number, netBytes: number, calls: number): void {
    if (!this.isTracking) return;
    const { totals, own } = this;
    if (this.positions.length < args.count) this.positions = new Int32Array(args.count * 2);
    const keys = keyPositions(command, args, this.positions);
    if (keys <= 0 || command.namesNoKeys) return;
    totals[own + METRIC.micros] += micros * calls;
    totals[own + METRIC.netBytes] += netBytes * calls;
    if (this.control[CONTROL.hasSlots] === 1) {
      const first = this.positions[0];
      if (this.slots[slotOf(args.buf, args.starts[first], args.ends[first])] === 0) return;
      totals[own + CHOSEN + METRIC.micros] += micros * calls;
      totals[own + CHOSEN + METRIC.netBytes] += netBytes * calls;
    }
    const ratio = this.control[CONTROL.ratio];
    if (ratio > calls && this.host.random.uint32() % ratio >= calls) return;
    totals[own + SAMPLED + METRIC.micros] += micros;
    totals[own + SAMPLED + METRIC.netBytes] += netBytes;
    for (let i = 0; i < keys; i++) {
      const start = args.starts[this.positions[i]];
      const end = args.ends[this.positions[i]];
      this.table.add(this.hasher.hash(args.buf, start, end), args.buf, start, end, micros / keys, netBytes / keys);
    }
  }

  private stopInTime(): void {
    const { control } = this;
    if (control[CONTROL.state] === TRACKING && this.nowMs() >= control[CONTROL.endsMs]) this.stop();
  }

  private enter(state: number): void {
    this.control[CONTROL.state] = state;
    this.settings.touch();
  }

  private total(index: number): number {
    let sum = 0;
    for (let i = index; i < this.totals.length; i += TOTALS) sum += this.totals[i];
    return sum;
  }

  /** Returns the CPU time of the process since the tracking began, in microseconds. */
  private cpuTime(): { user: number; system: number } {
    const cpu = this.host.machine.cpuUsage();
    return { user: cpu.user - this.control[CONTROL.user], system: cpu.system - this.control[CONTROL.system] };
  }
}
