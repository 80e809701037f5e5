/**
 * Sends bursts of writes at the moment when a server really begins background work. With so little data that work
 * takes a millisecond, and requests at planned times would rarely fall into it.
 */

import { CopyOnWriteStore } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { KeyMoves } from '../../../../src/features/migrate/key-moves.ts';
import { LeaderTasks } from '../../../../src/features/raft/driver/leader-tasks.ts';
import { ConversionPass } from '../../../../src/storage/keyspace/compression/conversion-pass.ts';
import { DefragPass } from '../../../../src/storage/keyspace/defrag-pass.ts';
import { CompressedNodes } from '../../../../src/storage/types/lists/compressed-nodes.ts';
import { QuickList } from '../../../../src/storage/types/lists/quick-list.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Run } from '../run.ts';

/** This many of the waiting bursts, which may belong to different clients, are sent for one piece of work. */
const BURSTS_AT_ONCE = 2;
/** Work of the same kind gets no burst for this long, so that one piece in many steps does not use them all up. */
const PAUSE_MS = 30;

let active: Bursts | null = null;

export class Bursts {
  private readonly run: Run;
  private readonly choice: SeededChoice;
  private readonly waiting: (() => void)[] = [];
  /** By kind of work, the time of its last bursts. */
  private readonly sentMs = new Map<string, number>();

  constructor(run: Run) {
    this.run = run;
    this.choice = new SeededChoice(run.plan.seed + 17);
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

  /** Calls `send` when the next background work begins during the load, if any does. */
  add(send: () => void): void {
    this.waiting.push(send);
  }

  onWork(kind: string): void {
    const { run, choice } = this;
    const { nowMs } = run.scheduler;
    const life = run.probe.currentLife();
    if (life === null || !run.isUnderLoad || this.waiting.length === 0) return;
    if (nowMs < (this.sentMs.get(kind) ?? -Infinity) + PAUSE_MS) return;
    this.sentMs.set(kind, nowMs);
    run.history.reach(`a burst is sent during ${kind}`);
    const spreadMs = run.plan.network.latencyMs + run.plan.pace.wakeMs;
    // The newest bursts know best which keys have values.
    for (const send of this.waiting.splice(-BURSTS_AT_ONCE))
      run.loop.after(spreadMs * choice.fraction(), () => run.isUnderLoad && send());
    if (kind !== 'a snapshot') return;
    // The threads that write the snapshot get their cores late, when some or all of the writes have arrived.
    for (const { loop } of life.process.threads)
      if (loop.name === 'background')
        loop.busyUntilMs = Math.max(loop.busyUntilMs, nowMs + 8 * spreadMs * choice.fraction());
  }
}

// ---- the hooks

function observe(prototype: object, method: string, kind: string): void {
  const original = Reflect.get(prototype, method) as (...args: unknown[]) => unknown;
  if (original === undefined) throw new Error(`${prototype.constructor.name} has no method ${method}`);
  Reflect.set(prototype, method, function (this: object, ...args: unknown[]) {
    active?.onWork(kind);
    return original.apply(this, args);
  });
}

// Saves, rewrites, full synchronizations and atomic slot migrations all begin with a snapshot.
observe(CopyOnWriteStore.prototype, 'begin', 'a snapshot');
observe(DefragPass.prototype, 'step', 'a defragmentation');
observe(CompressedNodes.prototype, 'expand', 'the expansion of a list node');
observe(QuickList.prototype, 'convert', 'a conversion of lists');
observe(ConversionPass.prototype, 'step', 'a conversion of strings');
observe(KeyMoves.prototype, 'run', 'a move of keys');
observe(LeaderTasks.prototype, 'split', 'a split of a region');
