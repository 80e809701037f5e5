/**
 * Computes how much of the replication stream may be sent (rule "durable before visible"). With `appendfsync always`,
 * replicas receive only what is on the master's disk. An operation publishes to its journals before it appends to the
 * stream, so journal end positions that are read after the stream's head cover that head. A replica acknowledges up to
 * the same offset.
 *
 * With Raft, durable means committed. When the server loses leadership, its durable positions skip over uncommitted
 * changes. The replication history ends before that happens, so the caller must check the history after each call.
 */
import type { OperationContext } from '../../../engine/api/operation-context.ts';
import { areSynced } from '../../../engine/api/records/journal-positions.ts';
import type { WorkerDurability } from '../../../server/worker/worker-durability.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { SyncedOffset } from '../synced-offset.ts';

export interface DurableHeadDeps {
  readonly log: StreamLog;
  readonly durability: WorkerDurability;
  /** Provides the current durability rules. */
  readonly ctx: Pick<OperationContext, 'rules' | 'refreshRules'>;
}

/**
 * One instance belongs to one worker. If no fsync or Raft commit has to be awaited, `now` returns the head of the
 * replication stream.
 */
export class DurableHead {
  private readonly deps: DurableHeadDeps;
  private readonly synced = new SyncedOffset(0, (positions) => this.isSynced(positions));

  constructor(deps: DurableHeadDeps) {
    this.deps = deps;
  }

  /**
   * Returns the offset up to which the replication stream may be sent. If that is less than the head, this thread is
   * woken when the offset advances.
   */
  now(): number {
    const { log, durability, ctx } = this.deps;
    const head = log.headNow();
    if (durability.journals[0].hasDurabilityProvider) return this.synced.update(head, durability.journals);
    ctx.refreshRules();
    // A disk failure does not delay replication, just as it does not delay the replies to reads.
    if (!durability.journals.some(this.mustBeSynced) || durability.diskBroken()) return this.synced.skipTo(head);
    return this.synced.update(head, durability.journals.filter(this.mustBeSynced));
  }

  private readonly mustBeSynced = ({ enabled, shard }: Journal): boolean =>
    enabled && (this.deps.ctx.rules?.hasAlways === true || this.deps.durability.isAlways(shard));

  private isSynced(positions: number[]): boolean {
    const { durability } = this.deps;
    if (areSynced(durability.journals, positions)) return true;
    // The second check finds a sync that came before the registration (rule "register, then check again").
    durability.awaitDurable(positions);
    return areSynced(durability.journals, positions);
  }
}
