/**
 * Applies records on a worker, in short time slices. As with the commands of a master, admission checks are skipped and
 * no key expires. Unlike a master's commands, the changes are recorded in this node's own replication stream.
 */

import type { Command } from '../../../engine/api/command.ts';
import { FROM_SERVER } from '../../../engine/api/origin.ts';
import { BUSY, DONE, type ExecutionResult } from '../../../engine/api/session/verdict.ts';
import { waitingAttempt } from '../../../engine/dispatch/acquire/attempt.ts';
import { ANY_SHARD, RecordApplier } from '../../../engine/dispatch/run/record-applier.ts';
import { beginBuild, hasLongPayload } from '../../../engine/dispatch/waiting/stepped-commands.ts';
import type { Args } from '../../../resp/args.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import { MigrationError } from './migration-job.ts';

const TURN_MS = 1;

/** Takes the latches record by record, so a failed `run` leaves the earlier records applied. */
export class RecordRunner {
  private readonly worker: WorkerThread;
  private readonly applier: RecordApplier;
  private readonly waitBits: number;
  private readonly reply = new ReplyWriter(1024);
  private turnEndMs = 0;

  /** Records wait while any of the STATE bits in `waitBits` is set. */
  constructor(worker: WorkerThread, waitBits: number) {
    this.worker = worker;
    this.applier = new RecordApplier(worker.executor, FROM_SERVER);
    this.waitBits = waitBits | STATE.loading | STATE.shuttingDown;
  }

  /**
   * Runs the records, which must be data commands with the right number of arguments. Throws MigrationError if one
   * fails.
   */
  async run(records: Iterable<Args>): Promise<void> {
    const { commands, host } = this.worker;
    this.beginTurn();
    try {
      for (const args of records) {
        const command = commands.lookupOwn(args)!;
        if (hasLongPayload(command, args)) await this.runLong(command, args);
        else if (this.attempt(command, args, null) !== DONE) await this.runWaiting(command, args, null);
        if (host.clock.uptimeMs() > this.turnEndMs) await this.waitFor(host.nextIteration());
      }
    } finally {
      this.endTurn();
    }
  }

  private beginTurn(): void {
    this.worker.readClock();
    this.turnEndMs = this.worker.host.clock.uptimeMs() + TURN_MS;
  }

  private endTurn(): void {
    this.worker.durability.drainAll();
    this.worker.dispatcher.notifyThreads();
  }

  private async waitFor(event: Promise<void>): Promise<void> {
    this.endTurn();
    await event;
    this.beginTurn();
  }

  /**
   * Applies a RESTORE with a large payload. The value is built incrementally, so that other clients of the shard are
   * not blocked.
   */
  private async runLong(command: Command, args: Args): Promise<void> {
    const { executor, shardSteps } = this.worker;
    this.route(command, args);
    const build = beginBuild(executor, command, args);
    const { shard } = build.ks;
    try {
      while (!build.isDone) await shardSteps.read(shard, () => build.step());
      await this.runWaiting(command, args, build);
    } finally {
      if (build.hasValue) await shardSteps.read(shard, () => build.drop());
    }
  }

  private async runWaiting(command: Command, args: Args, build: PayloadBuild | null): Promise<void> {
    while (this.attempt(command, args, build) !== DONE) await this.waitFor(this.worker.shardSteps.nextWake());
  }

  private route(command: Command, args: Args): void {
    const error = this.applier.route(command, args, 0, ANY_SHARD);
    if (error !== null) throw new MigrationError(error);
  }

  /** Tries to run the record once. Returns an outcome of `Executor.execute`. */
  private attempt(command: Command, args: Args, build: PayloadBuild | null): ExecutionResult {
    const { access, durability } = this.worker;
    const { reply } = this;
    const bits = access.stateBits();
    if ((bits & STATE.replica) !== 0) throw new MigrationError('A failover occurred during slot import');
    if (durability.diskBroken()) throw new MigrationError(durability.control.diskErrorText());
    if ((bits & this.waitBits) !== 0) return BUSY;
    this.route(command, args);
    reply.rewind(0);
    const outcome = this.execute(command, args, bits, build);
    if (reply.pos > 0 && reply.buf[0] === MINUS)
      throw new MigrationError(`${command.fullName} has failed: ${reply.buf.toString('latin1', 1, reply.pos - 2)}`);
    return outcome;
  }

  private execute(command: Command, args: Args, bits: number, build: PayloadBuild | null): ExecutionResult {
    const { executor } = this.worker;
    this.applier.beginTurn(null);
    const outcome = this.applier.apply(command, args, 0, this.reply, bits, waitingAttempt(false, null, build));
    executor.ctx.large.dropPrivates();
    this.applier.endTurn();
    return outcome;
  }
}
