/**
 * How far the stream may be sent (rule "durable before visible"). With `appendfsync always`, replicas get only what is
 * on the master's disk. An operation publishes to its journals before it appends to the stream, so the ends of the
 * journals cover the head that was read before them.
 *
 * In a group, durable means committed. When the server stops leading, its durable positions jump over what is not. The
 * history ends before that, so the caller must check the history after each call.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { areSynced } from '../../../engine/api/records/journal-positions.ts';
import type { WorkerDurability } from '../../../server/worker/worker-durability.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { SyncedOffset } from '../synced-offset.ts';

export interface DurableHeadDeps {
  readonly log: StreamLog;
  readonly durability: WorkerDurability;
  /** Has the durability rules in force. */
  readonly ctx: Pick<CommandContext, 'rules' | 'refreshRules'>;
}

/** Belongs to one worker. Where no sync or commit must be awaited, `now` is simply the head of the stream. */
export class DurableHead {
  private readonly deps: DurableHeadDeps;
  private readonly synced = new SyncedOffset(0, (positions) => this.isSynced(positions));

  constructor(deps: DurableHeadDeps) {
    this.deps = deps;
  }

  /**
   * Returns the offset up to which the stream may be sent. If that is less than the head, the thread is woken when it
   * has grown.
   */
  now(): number {
    const { log, durability, ctx } = this.deps;
    const head = log.headNow();
    if (durability.journals[0].feedsKeeper) return this.synced.update(head, durability.journals);
    ctx.refreshRules();
    // A broken disk delays nothing here, just as it delays no reply of a read.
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
