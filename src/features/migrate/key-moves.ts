/** Manages the MIGRATE commands of one worker's clients: locks their keys and sends their replies. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { CommandInfo } from '../../engine/api/spec/command-info.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import type { KeyMoveRequest, SlotRules } from './key-move.ts';
import { KeyTransfer } from './key-transfer.ts';
import { LinkCache } from './link-cache.ts';

interface Move {
  session: Session;
  command: CommandInfo;
  transfer: KeyTransfer;
  /** The locks of the keys, by shard. */
  locks: Map<number, Handle[]>;
  /**
   * True if the command ran inside EXEC, which has already counted it in the statistics and left a gap for its reply.
   */
  isInExec: boolean;
  isAnswered: boolean;
}

/**
 * Runs the MIGRATE commands of different clients concurrently, and the commands of one client in order. `begin`
 * requires the latches of the keys.
 */
export class KeyMoves {
  /** Null outside cluster mode. */
  slotRules: SlotRules | null = null;
  private readonly worker: WorkerThread;
  private readonly links: LinkCache;
  /**
   * The promise of each client's most recent unfinished MIGRATE. Chaining on it runs the MIGRATE commands of one EXEC
   * in order.
   */
  private readonly last = new Map<Session, Promise<void>>();
  private readonly transfers = new Set<KeyTransfer>();

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.links = new LinkCache(worker);
  }

  get isIdle(): boolean {
    return this.last.size === 0;
  }

  /**
   * Prevents the running transfers from deleting their keys, even if this server is promoted again, because the writes
   * of a new master bypass the key locks.
   */
  recordNewMaster(): void {
    for (const transfer of this.transfers) transfer.hasNewMaster = true;
  }

  /**
   * Locks the keys and parks the client of `ctx`, which gets its reply later. Returns false if there is no memory for
   * the locks.
   */
  begin(ctx: CommandContext, command: CommandInfo, order: KeyMoveRequest): boolean {
    const { worker, last } = this;
    const locks = this.lock(ctx, order.keys);
    if (locks === null) return false;
    ctx.signalKeyLocks();
    const session = ctx.session!;
    const isInExec = session.isExecuting;
    session.park();
    session.isDeferred = !isInExec;
    const transfer = new KeyTransfer(worker, this.links, order, ctx.db);
    this.transfers.add(transfer);
    const work: Promise<void> = (last.get(session) ?? Promise.resolve()).then(async () => {
      await this.run({ session, command, transfer, locks, isInExec, isAnswered: false });
      if (last.get(session) === work) last.delete(session);
    });
    last.set(session, work);
    worker.host.watch(work);
    return true;
  }

  /** Locks all keys or none. Returns null if there is no memory for the locks. */
  private lock(ctx: CommandContext, keys: readonly Buffer[]): Move['locks'] | null {
    const { interests } = this.worker.deps;
    const locks: Move['locks'] = new Map();
    for (const [shard, own] of Map.groupBy(keys, (key) => ctx.shardOfKey(key, 0, key.length)))
      locks.set(
        shard,
        own.map((key) => interests[shard].lock(key)),
      );
    if ([...locks.values()].every((own) => !own.includes(0))) return locks;
    for (const [shard, own] of locks) for (const lock of own) if (lock !== 0) interests[shard].unlock(lock);
    return null;
  }

  private async run(move: Move): Promise<void> {
    const { shardSteps, deps, access } = this.worker;
    const error = await move.transfer.run((early) => this.answer(move, early));
    this.transfers.delete(move.transfer);
    for (const [shard, locks] of move.locks) {
      while (locks.length > 0) {
        await shardSteps.read(shard, () => {
          for (const lock of locks.splice(-FEATURE_THRESHOLDS.keyLocksPerStep)) deps.interests[shard].unlock(lock);
        });
      }
    }
    access.wakeWorkers();
    this.answer(move, error);
  }

  private answer(move: Move, error: string | null): void {
    const { session, command, transfer } = move;
    const { executor, reply, dispatcher } = this.worker;
    if (move.isAnswered) return;
    move.isAnswered = true;
    session.isDeferred = false;
    if (session.peer === null) return;
    this.worker.readClock();
    // Delay the reply until the deletions are durable (rule "durable before visible").
    for (const shard of transfer.changedShards) executor.dependencies.touch(shard);
    const start = reply.mark();
    if (transfer.changedShards.size > 0 && !move.isInExec) executor.dependencies.markWrite(command, start);
    if (error === null) reply.ok();
    else reply.error(error);
    if (!move.isInExec) dispatcher.replies.countAndFinish(session, command, start);
    session.spliced?.expectDeferred();
    dispatcher.replies.complete(session, start);
    dispatcher.notifyThreads();
  }
}
