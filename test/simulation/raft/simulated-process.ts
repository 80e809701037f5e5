/** One run of a node from start to crash: the production `Regions` with its own clock. */

import { FatalAllocationError } from '../../../src/env/thrown.ts';
import type { LogEntry, NodeId } from '../../../src/features/raft/core/raft-types.ts';
import { NodeTiming } from '../../../src/features/raft/node-timing.ts';
import type { ApplyFailure, RegionHost, RegionLimits, RegionPorts } from '../../../src/features/raft/region-ports.ts';
import { Regions } from '../../../src/features/raft/regions.ts';
import { BadRecordError } from '../../../src/storage/files/damage.ts';
import type { ShardRange } from '../../../src/storage/shard/shard-range.ts';
import { ModelSpace } from './model-space.ts';
import type { SimulatedGroup } from './simulated-group.ts';
import { type Database, type Disk, SHARDS, TIMING } from './simulation-parts.ts';
import type { VirtualTime } from './virtual-time.ts';

const TICK_MS = 27;
const MAX_TURNS_AT_ONCE = 10_000;

export class SimulatedProcess implements RegionHost {
  readonly id: NodeId;
  readonly shardCount = SHARDS;
  readonly timing: NodeTiming;
  readonly limits: RegionLimits;
  readonly group: SimulatedGroup;
  readonly time: VirtualTime;
  readonly disk: Disk;
  readonly space = new ModelSpace();
  readonly database: Database;
  readonly regions = new Regions(this);
  /** The state of the disk after the crash, or null while the process is running. */
  remains: Disk | null = null;
  pausedUntilMs = 0;
  /** The process crashes in the middle of its work after this many more disk operations. */
  stepsToCrash = Infinity;
  /** Returns true for log entries that this process fails to apply. */
  cannotApply: (entry: LogEntry) => boolean = (entry) => this.group.isBadEntry(entry);
  private clockRate: number;
  private clockOriginMs: number;
  private readonly deferred: (() => void)[] = [];

  constructor(group: SimulatedGroup, id: NodeId, disk: Disk) {
    this.id = id;
    this.group = group;
    this.time = group.time;
    this.limits = group.conditions;
    this.disk = disk;
    this.clockRate = 1 + TIMING.drift * this.time.pick([-1, 0, 1]);
    this.clockOriginMs = this.time.between(0, 5000);
    this.timing = new NodeTiming({
      ...TIMING,
      storedPromiseMs: group.storedPromises.get(id) ?? TIMING.defaultPromiseMs,
      heartbeatOf: (electionMs) => Math.min(electionMs / 3, TIMING.heartbeatMs),
      store: (promiseMs) => {
        const works = this.disk.state === 'ok';
        if (works || this.time.chance(0.5)) group.storedPromises.set(id, promiseMs);
        return works;
      },
    });
    this.database = group.parts.newDatabase(this);
  }

  get isUp(): boolean {
    return this.remains === null;
  }

  start(): void {
    const numbers = this.disk.regions();
    this.followTimeout();
    this.run(() => this.regions.start(numbers.length > 0 ? numbers : [0]));
    const tick = (): void => {
      this.followTimeout();
      this.regions.tick();
      this.after(TICK_MS, tick);
    };
    this.after(this.time.between(0, TICK_MS), tick);
  }

  private followTimeout(): void {
    this.timing.follow(this.group.timeouts.get(this.id) ?? TIMING.electionMs, this.nowMs());
  }

  crash(): void {
    if (!this.isUp) return;
    this.log('crashes');
    this.remains = this.disk.afterCrash(this);
    this.regions.stop();
  }

  /**
   * Returns the log entries before the first entry that this process cannot apply, and the failure for that entry (null
   * if there is none).
   */
  splitAtFailure(entries: readonly LogEntry[]): { applied: readonly LogEntry[]; failure: ApplyFailure | null } {
    const position = entries.findIndex(this.cannotApply);
    if (position < 0) return { applied: entries, failure: null };
    const failure = { index: entries[position].index, offset: 0, ...this.group.applyError };
    return { applied: entries.slice(0, position), failure };
  }

  diskStep(): void {
    if (--this.stepsToCrash <= 0) this.crash();
  }

  /** Runs an event now, or after the pause, or never if the process is dead. */
  run(event: () => void): void {
    if (!this.isUp) return;
    const pauseMs = this.pausedUntilMs - this.time.nowMs;
    if (pauseMs > 0) return this.after(pauseMs + this.time.random(), event);
    try {
      event();
    } catch (error) {
      // After a crash in the middle of an event, the rest of the event fails because the disk is gone.
      if (this.isUp) throw error;
    }
    for (let turns = 0; this.deferred.length > 0 && this.isUp; turns++) {
      if (turns > MAX_TURNS_AT_ONCE) throw new Error(`node ${this.id} spins`);
      this.deferred.shift()!();
      if (this.isUp) this.group.invariants.checkProcess(this);
    }
  }

  after(ms: number, event: () => void): void {
    this.time.after(ms, () => this.run(event));
  }

  /** Simulates work of the disk or of other threads that takes about `ms`. */
  work(ms: number, then: () => void): void {
    if (this.time.chance(this.group.conditions.stalled)) this.after(this.time.between(50, 500), then);
    else if (ms === 0) then();
    else this.after(ms * this.time.between(0.2, 1.8), then);
  }

  nowMs(): number {
    return this.clockOriginMs + this.time.nowMs * this.clockRate;
  }

  setClockRate(rate: number): void {
    this.clockOriginMs = this.nowMs() - this.time.nowMs * rate;
    this.clockRate = rate;
  }

  random(): number {
    return this.time.random();
  }

  /** Schedules an iteration of the driver. One in ten is delayed, so that it handles several events at once. */
  defer(task: () => void): void {
    if (this.time.chance(0.1)) this.after(this.time.between(0, 2), () => this.deferred.push(task));
    else this.deferred.push(task);
  }

  log(text: string): void {
    if (this.isUp) this.group.note(`node ${this.id}: ${text}`);
  }

  warn(text: string): void {
    this.log(text);
  }

  /**
   * Handles a fatal error. A node may exit only because its disk is full or has failed, or because it cannot apply a
   * log entry and is the only voter or has lacked memory. Any other error is a violation.
   */
  fatal(error: NodeJS.ErrnoException): void {
    if (this.disk.state !== 'ok' && /ENOSPC|EIO/.test(error.message)) this.crash();
    else if (error instanceof BadRecordError || error instanceof FatalAllocationError) this.crash();
    else this.violation(error);
  }

  /**
   * Fails the simulation. Throws from a timer, because the driver would catch the error and treat it as a disk error.
   */
  violation(error: Error): void {
    if (!this.isUp) return;
    this.time.after(0, () => {
      throw new Error(`node ${this.id}: ${error.message}`, { cause: error });
    });
  }

  wantedRegions(): number {
    return this.group.wantedRegions;
  }

  gathersLeaders(): boolean {
    return this.group.conditions.gathersLeaders;
  }

  open(region: number, shards: ShardRange): RegionPorts {
    const store = this.disk.open(region, this);
    return { store, peers: this.group.network.peersOf(this, region), data: this.database.open(region, shards) };
  }
}
