/**
 * Runs the data side of a Raft node in one thread, with real commands and journals, the cutting of journal records into
 * log entries, and the application of log entries.
 */

import { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import { OperationContext } from '../../../../src/engine/api/operation-context.ts';
import { DONE } from '../../../../src/engine/api/session/verdict.ts';
import { Executor } from '../../../../src/engine/dispatch/run/executor.ts';
import { systemFiles } from '../../../../src/env/files.ts';
import { EntryApplier } from '../../../../src/features/raft/data/entry-applier.ts';
import { EntryCutter } from '../../../../src/features/raft/entry-cutter.ts';
import { MODE, SharedRaftState } from '../../../../src/features/raft/raft-memory.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { createJournalMemory } from '../../../../src/storage/journal/journal-memory.ts';
import { FIRST_WORKER, STATE } from '../../../../src/storage/shard/shared-memory.ts';
import { WorkerRig } from '../../engine/dispatch/worker-rig.ts';

export const ALL = { first: 0, end: 2 };

export class DataRig {
  readonly memory;
  readonly journals: Journal[];
  readonly rig;
  readonly worker;
  readonly raft;
  readonly client;
  readonly cutter;
  readonly applier: EntryApplier;
  private index = 0;

  constructor(mode: number, shards = ALL.end) {
    const memory = createJournalMemory(shards, { hasDurabilityProvider: true, blockBytes: 4096, chainBytes: 1 << 23 });
    this.memory = memory;
    this.journals = Array.from({ length: shards }, (_, shard) => new Journal(memory, shard, systemFiles));
    this.rig = new WorkerRig({ shards, hasRaft: true, journals: () => this.journals });
    this.worker = this.rig.workers[0];
    this.raft = new SharedRaftState(this.rig.raftMemory!);
    this.client = this.worker.connect();
    this.cutter = new EntryCutter(memory, { first: 0, end: shards });
    this.applier = new EntryApplier(this.replayExecutor(), (error) => {
      throw error;
    });
    Object.assign(this.worker.server, { journals: this.journals, databases: this.rig.shared.databases });
    this.worker.executor.ctx.keyChanges.isOn = true;
    this.setMode(mode);
  }

  setMode(mode: number, region = 0): void {
    this.raft.regions[region].mode = mode;
    this.worker.access.setState(STATE.asksPlacement, mode !== MODE.leading || this.raft.count > 1);
    this.worker.access.renewGeneration();
  }

  send(...words: (string | number)[]): string | null {
    return this.worker.send(this.client, ...words);
  }

  cut(): Buffer | null {
    return this.cutter.cut(++this.index, this.rig.nowMs);
  }

  commit(): void {
    this.cutter.commit(this.index);
  }

  apply(entry: Buffer | null, shards = ALL): boolean {
    const { applier } = this;
    if (applier.prepare(entry!, shards, false, () => true) !== DONE) return false;
    if (!applier.apply(entry!, shards, this.rig.nowMs)) return false;
    applier.endEntry(this.worker.server.cleanup);
    return true;
  }

  private replayExecutor(): Executor {
    const { access, executor } = this.worker;
    const { settings, args, reply, counters, random32, listeners, scripting } = executor.ctx;
    const ctx = new OperationContext({
      access,
      settings,
      args,
      reply,
      counters,
      random32,
      listeners,
      scripting: scripting!,
    });
    return new Executor({
      interests: [],
      ...access,
      ctx,
      commands: executor.commands,
      memory: executor.memory,
      journals: this.journals,
      doorbell: access.doorbells[FIRST_WORKER],
      hasher: new HalfSipHash(...this.rig.shared.hashKey),
      nowMs: () => this.rig.nowMs,
      uptimeMs: () => this.rig.uptimeMs(),
      awaitJournal() {},
      fail(error) {
        throw error;
      },
    });
  }
}
