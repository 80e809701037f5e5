/**
 * After every command, also of a replay, the memory that a process has allocated is bounded by its data, its snapshots
 * and the garbage limit (rule "garbage has a bound"). The data is measured by walking the keys.
 */
import { UndoLog } from '../../../../native-free-shm/snapshots/undo-log.ts';
import { LargeValues } from '../../../../src/engine/api/large-values.ts';
import { ShardMaintenance } from '../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { Executor } from '../../../../src/engine/dispatch/run/executor.ts';
import { EntryApplier } from '../../../../src/features/raft/data/entry-applier.ts';
import { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { PayloadBuild } from '../../../../src/storage/keyspace/rdb/payload-build.ts';
import { Values } from '../../../../src/storage/keyspace/values.ts';
import type { ShardAccess } from '../../../../src/storage/shard/shard-access.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';

/**
 * The most data that a process has had counts three times: as data, as the garbage of deletions that no growth has
 * followed in their shards, and for a value that a command is still building.
 */
const DATA_FACTOR = 3;
/** The expiry heaps, which the walk omits, and what is too little to be checked. */
const SLACK_BYTES = 32 * 1024;

let active: MemoryWatch | null = null;

export class MemoryWatch {
  private readonly run: Run;
  /** The most data that each process has had. */
  private readonly peaks = new WeakMap<Life, number>();

  constructor(run: Run) {
    this.run = run;
  }

  /** Observes the servers while `run` runs. */
  during(run: () => void): void {
    active = this;
    try {
      run();
    } finally {
      active = null;
    }
  }

  /** Measures the data of the running process. Call it before anything is deleted. */
  measure(): void {
    const life = this.run.probe.currentLife();
    if (!life?.acceptor) return;
    const { access } = life.acceptor;
    const allocated = allocatedBytes(access);
    if (allocated <= (this.peaks.get(life) ?? 0)) return;
    this.countData(() => (access.spaces.some((ks) => ks.hasDropped) ? dataBytes(access) : allocated));
  }

  /** Records that the running process has, or had, this much data. */
  countData(bytes: () => number): void {
    const life = this.run.probe.currentLife();
    if (life !== null) this.peaks.set(life, Math.max(this.peaks.get(life) ?? 0, bytes()));
  }

  check(): void {
    const { probe, plan, history } = this.run;
    const life = probe.currentLife();
    if (!life?.acceptor) return;
    const [allocated, peak] = [allocatedBytes(life.acceptor.access), this.peaks.get(life) ?? 0];
    if (allocated > DATA_FACTOR * peak + plan.garbageLimitBytes + SLACK_BYTES)
      history.fail('memory', `${life.server.name} has allocated ${allocated} bytes for at most ${peak} bytes of data`);
  }
}

/** Omits the blocks that snapshots retain, which have limits of their own. */
function allocatedBytes({ spaces, snapshots }: ShardAccess): number {
  return spaces.reduce((sum, { arena, shard }) => sum + arena.liveBytes() - snapshots[shard].heldBytes(), 0);
}

function dataBytes(access: ShardAccess): number {
  access.followPools();
  let bytes = 0;
  for (const ks of access.spaces) {
    bytes += ks.slots?.bytes ?? 0;
    for (let db = 0; db < ks.rootCount; db++) {
      if (ks.root(db) !== 0) bytes += ks.table.bytes(ks.root(db));
      ks.forEach(db, (h) => {
        bytes += ks.memoryOf(h, 0);
      });
    }
  }
  return bytes;
}

// ---- the hooks

const { runCommand } = Executor.prototype;
Executor.prototype.runCommand = function (this: Executor, ...call) {
  active?.measure();
  runCommand.apply(this, call);
  active?.measure();
  // An undo log retains the blocks that its script releases.
  if (!this.ctx.spaces.some(({ arena }) => arena.captureSink instanceof UndoLog)) active?.check();
};

// Loaded keys can expire or be flushed before any command has run.
const { tick } = ShardMaintenance.prototype;
ShardMaintenance.prototype.tick = function (this: ShardMaintenance, nowMs) {
  active?.measure();
  return tick.call(this, nowMs);
};
const { flush } = Keyspace.prototype;
Keyspace.prototype.flush = function (this: Keyspace, db) {
  active?.measure();
  return flush.call(this, db);
};

// A large argument is copied before its command decides whether to store it, as MSETNX may not.
const { prepare } = LargeValues.prototype;
LargeValues.prototype.prepare = function (this: LargeValues, ...call) {
  const isAllocated = prepare.apply(this, call);
  active?.countData(() => this.privateBytes);
  return isAllocated;
};

// Other commands run while a value is built in steps.
const builtBytes = new WeakMap<PayloadBuild, number>();
const { step } = PayloadBuild.prototype;
PayloadBuild.prototype.step = function (this: PayloadBuild) {
  const otherBytes = this.ks.arena.liveBytes() - (builtBytes.get(this) ?? 0);
  step.call(this);
  const bytes = this.ks.arena.liveBytes() - otherBytes;
  builtBytes.set(this, bytes);
  active?.countData(() => bytes);
};

// All values of a log entry are built before its first record runs, even if its records replace each other's values.
const { prepare: prepareEntry } = EntryApplier.prototype;
EntryApplier.prototype.prepare = function (this: EntryApplier, ...call) {
  const outcome = prepareEntry.apply(this, call);
  active?.countData(() => this['builds']!.values().reduce((sum, build) => sum + (builtBytes.get(build) ?? 0), 0));
  return outcome;
};

// A value can be dropped without ever having had a key.
const { drop } = Values.prototype;
Values.prototype.drop = function (this: Values, type, root, encoding) {
  active?.countData(() => this.kind(type).memoryBytes(root, encoding, 0));
  drop.call(this, type, root, encoding);
};
