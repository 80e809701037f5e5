/**
 * A test rig with two workers in the current thread, and clients whose calls return their replies synchronously. The
 * clock advances only when a test advances it.
 */

import { setHistoryRules } from '../../../src/engine/api/rules/history-rules.ts';
import { ShardMaintenance } from '../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { decodeReply, type Reply } from '../../support/reply-reader.ts';
import { type RigClient, type RigWorker, WorkerRig } from '../../unit/engine/dispatch/worker-rig.ts';
import { dice } from '../checkers/concurrent-clients.ts';

const MAX_TURNS = 100_000;

export class Caller {
  readonly worker: RigWorker;
  readonly client: RigClient;

  constructor(worker: RigWorker) {
    this.worker = worker;
    this.client = worker.connect();
  }

  raw(words: readonly (string | number)[]): Buffer {
    this.worker.send(this.client, ...words);
    return this.nextReply();
  }

  nextReply(): Buffer {
    const { worker, client } = this;
    for (let turns = 0; client.replies.length === 0; turns++) {
      if (turns === MAX_TURNS) throw new Error('no reply');
      worker.server.cleanup.work();
      worker.dispatcher.poll();
    }
    return Buffer.from(client.replies.pop()!, 'latin1');
  }

  call(...words: (string | number)[]): Reply {
    return decodeReply(this.raw(words));
  }

  /** Runs semicolon-separated commands. Returns the last reply. */
  line(text: string): Reply {
    return text
      .split('; ')
      .map((command) => this.call(...command.split(' ')))
      .at(-1)!;
  }
}

export class VersionRig extends WorkerRig {
  private callers = 0;
  private readonly roll = dice(1);

  constructor() {
    super({ workers: 2, shards: 3 });
  }

  /**
   * Replaces the base rig's generator, whose low bits have such a short period that SRANDMEMBER would never return some
   * members.
   */
  override random32(): number {
    return this.roll(2 ** 32);
  }

  caller(): Caller {
    return new Caller(this.workers[this.callers++ % 2]);
  }

  keepHistory(rules: string): void {
    setHistoryRules(this.outside.process, rules, this.nowMs);
  }

  /** Runs the workers' periodic maintenance until no work is left. */
  settle(): void {
    for (const { server, executor, access } of this.workers) {
      const maintenance = new ShardMaintenance({
        ...access,
        executor,
        uptimeMs: this.uptimeMs,
        owns: () => true,
        isAbandoned: () => false,
      });
      while (maintenance.tick(this.nowMs));
      server.readViews.sweep();
      while (!server.cleanup.isDone) server.cleanup.work();
    }
  }
}

/** Returns a `toMatchObject` pattern for an error reply that begins with `start`. */
export const failure = (start: string) => ({ message: { asymmetricMatch: (text: string) => text?.startsWith(start) } });
