/** The data of a Raft node in one thread: real commands, journals, cuts and applied rounds. */
import { HalfSipHash } from '../../../native-free-shm/half-siphash.ts';
import { CommandContext } from '../../../src/command-api/command-context.ts';
import { Executor } from '../../../src/dispatch/executor.ts';
import { RoundApplier } from '../../../src/dispatch/round-applier.ts';
import { systemFiles } from '../../../src/env/files.ts';
import { Journal } from '../../../src/journal/journal.ts';
import { createJournalMemory } from '../../../src/journal/journal-memory.ts';
import { MODE } from '../../../src/raft/raft-memory.ts';
import { RoundCutter } from '../../../src/raft/round-cutter.ts';
import { FIRST_WORKER, STATE } from '../../../src/shard/shared-memory.ts';
import { WorkerRig } from '../dispatch/worker-rig.ts';

export const ALL = { first: 0, end: 2 };

export class DataRig {
  readonly memory = createJournalMemory(ALL.end, { feedsRounds: true, blockBytes: 4096, chainBytes: 1 << 23 });
  readonly journals = [0, 1].map((shard) => new Journal(this.memory, shard, systemFiles));
  readonly rig = new WorkerRig({ shards: ALL.end, hasRaft: true, journals: () => this.journals });
  readonly worker = this.rig.workers[0];
  readonly raft = this.worker.access.raft!;
  readonly client = this.worker.connect();
  readonly cutter = new RoundCutter(this.memory, ALL);
  private readonly applier = new RoundApplier(this.replayExecutor());
  private index = 0;

  constructor(mode: number) {
    Object.assign(this.worker.server, { journals: this.journals, databases: this.rig.shared.databases });
    this.worker.executor.ctx.keyChanges.isOn = true;
    this.setMode(mode);
  }

  setMode(mode: number, region = 0): void {
    this.raft.regions[region].mode = mode;
    this.worker.access.setState(STATE.raft, mode !== MODE.leading || this.raft.count > 1);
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

  apply(round: Buffer | null, shards = ALL): boolean {
    return this.applier.apply(round!, shards, this.rig.nowMs);
  }

  private replayExecutor(): Executor {
    const { access, executor } = this.worker;
    const { args, reply, counters, random32, listeners, scripting } = executor.ctx;
    const ctx = Object.assign(new CommandContext({ ...access, args, reply, counters, random32 }), {
      listeners,
      scripting,
    });
    return new Executor({
      ...{ ...access, ctx, commands: executor.commands, memory: executor.memory, journals: this.journals },
      doorbell: access.doorbells[FIRST_WORKER],
      hasher: new HalfSipHash(...this.rig.shared.hashKey),
      awaitJournal() {},
      fail(error) {
        throw error;
      },
    });
  }
}
