/**
 * Executes one MIGRATE whose keys are already locked: sends the keys in batches, and deletes each key that the target
 * has accepted.
 */

import { dumpDialect } from '../../engine/api/dump-dialect.ts';
import { ERR } from '../../engine/api/errors.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import { type CommandArguments, type RespLink, RespLinkError } from '../../server/net/outgoing/resp-link.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import { historyKey, isHistoryKey, isSessionKey } from '../../storage/keyspace/own-keys.ts';
import type { Dialect } from '../../storage/keyspace/rdb/dialects.ts';
import { slotOf } from '../../storage/keyspace/slot.ts';
import { STATE, WAIT_BITS } from '../../storage/shard/shared-memory.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
import { type DumpTarget, dumpKey, findKey, type KeyDump } from './key-dump.ts';
import type { KeyMoveRequest, SlotRules } from './key-move.ts';
import type { LinkCache } from './link-cache.ts';
import { removeStrayCopies, STRAY_TIMEOUT_MS } from './stray-copies.ts';

const MAX_KEY_SHOWN = 100;
const DEMOTED = 'READONLY The server has become a replica, and has kept the keys';
const SLOT_LEFT = 'ERR The slot has moved during MIGRATE, and its owner may still have the keys';

const refusedBy = (line: string): string => `ERR Target instance replied with error: ${line.slice(1)}`;
const cannotHold = (key: Buffer, { name }: Dialect): string =>
  `ERR The target cannot hold the field expiry times, producers or nacked entries of key '${shownKey(key)}'. ` +
  `CONFIG SET dump-dialect ${name} lets MIGRATE leave them out`;
const shownKey = (key: Buffer): string => key.toString('latin1', 0, MAX_KEY_SHOWN).replace(/[^ -~]/g, '?');
const ioError = (phase: RespLinkError['phase']): string =>
  `IOERR error or timeout ${phase} to ${phase === 'connecting' ? 'the client' : 'target instance'}`;

/**
 * Call `run` once, with no latch held. A transfer can fail partway: keys that the target has already accepted stay
 * there.
 */
export class KeyTransfer {
  /** Shards in which keys were deleted. */
  readonly changedShards = new Set<number>();
  hasNewMaster = false;
  private readonly worker: WorkerThread;
  private readonly links: LinkCache;
  private readonly order: KeyMoveRequest;
  private readonly db: number;
  private readonly isCluster: boolean;
  private readonly wasReplica: boolean;
  /** The first error. */
  private error: string | null = null;
  private nextKey = 0;
  private target: DumpTarget = { dialect: null, allowsLoss: false };
  /** Keys that were sent without a timely reply, so the target may or may not have them. */
  private unconfirmedKeys: Buffer[] = [];

  /** `db` is the source database on this server. */
  constructor(worker: WorkerThread, links: LinkCache, order: KeyMoveRequest, db: number) {
    this.worker = worker;
    this.links = links;
    this.order = order;
    this.db = db;
    this.isCluster = this.slotRules !== null;
    this.wasReplica = this.isReplica;
  }

  private get slotRules(): SlotRules | null {
    return this.worker.server.features.migrate!.slotRules;
  }

  private get isReplica(): boolean {
    return (this.worker.access.stateBits() & STATE.replica) !== 0;
  }

  /**
   * True if this server has been assigned a new master since the transfer began. The role bit is checked as well,
   * because it changes before this worker is notified of the new master.
   */
  private get isDemoted(): boolean {
    return this.hasNewMaster || (this.isReplica && !this.wasReplica);
  }

  /** Returns true if the slot of the keys is in the MIGRATING state on this node. */
  private readonly isMigrating = (): boolean => {
    const [key] = this.order.keys;
    return this.slotRules?.isMigrating(slotOf(key, 0, key.length)) === true;
  };

  /**
   * Resolves with the error reply for the client, or null on success. Calls `failEarly` if the client should get its
   * error before the cleanup has finished.
   */
  async run(failEarly: (error: string) => void): Promise<string | null> {
    const { links, order, worker } = this;
    try {
      const link = await links.open(order);
      if (typeof link === 'string') return refusedBy(link);
      await this.sendAll(link, failEarly).finally(() => links.release(order, link));
    } catch (error) {
      if (error instanceof RespLinkError) this.error ??= ioError(error.phase);
      else if (isAllocationFailure(error)) this.error ??= ERR.NO_BUFFER;
      else throw error;
    }
    if (this.unconfirmedKeys.length > 0 && !order.copies && this.isMigrating()) {
      failEarly(this.error!);
      const errorText = await removeStrayCopies(links, order, this.unconfirmedKeys, this.isMigrating);
      if (errorText !== null)
        worker.control.logAt(
          'warning',
          `MIGRATE has failed, and ${order.host}:${order.port} may keep copies of ${this.unconfirmedKeys.length} keys: ${errorText}`,
        );
    }
    return this.error;
  }

  private async sendAll(link: RespLink, failEarly: (error: string) => void): Promise<void> {
    const { order } = this;
    let isLate = false;
    // On a timeout, fail the client but keep waiting for the replies: a slow target may still create the keys, and the
    // stray copies can be deleted only after that.
    const waitLonger = (): void => {
      isLate = true;
      link.timeoutMs = STRAY_TIMEOUT_MS;
      failEarly((this.error ??= ioError(link.phase)));
    };
    while (this.nextKey < order.keys.length) {
      const batch = await this.nextBatch(link);
      const keys = (this.unconfirmedKeys = [...batch.keys()]);
      link.onSilence = !order.copies && this.isMigrating() ? waitLonger : null;
      const lines = await link.pipeline([...batch.values()]);
      link.onSilence = null;
      this.unconfirmedKeys = isLate ? keys.filter((_, i) => lines[i] === '+OK') : [];
      if (isLate) return;
      const taken = keys.filter((key, i) => this.isTaken(key, lines[i]));
      if (!order.copies) await this.delete(taken);
    }
  }

  /** Returns the RESTORE commands for the next keys. */
  private async nextBatch(link: RespLink): Promise<Map<Buffer, CommandArguments>> {
    const { order, worker } = this;
    const batch = new Map<Buffer, CommandArguments>();
    for (
      let bytes = 0;
      this.nextKey < order.keys.length &&
      bytes < FEATURE_THRESHOLDS.migrateBatchBytes &&
      batch.size < FEATURE_THRESHOLDS.migrateBatchKeys;
    ) {
      const at = this.nextKey++;
      const key = order.keys[at];
      const dump = await this.dump(link, key);
      const nowMs = worker.host.clock.wallMs();
      if (dump === null || (dump.expiry !== NO_EXPIRY && dump.expiry <= nowMs)) continue;
      // The TTL is relative, because the clock of the target may differ.
      const ttl = dump.expiry === NO_EXPIRY ? 0 : dump.expiry - nowMs;
      const options = order.replaces || this.followsItsKey(at) ? ['REPLACE'] : [];
      batch.set(key, [this.isCluster ? 'RESTORE-ASKING' : 'RESTORE', key, ttl, dump.payload, ...options]);
      for (const piece of dump.payload) bytes += piece.length;
    }
    return batch;
  }

  /**
   * Returns the dump of a key in the target's dialect. Returns null if the key no longer exists, or cannot be migrated
   * without data loss.
   */
  private async dump(link: RespLink, key: Buffer): Promise<KeyDump | null> {
    const { worker, links, target } = this;
    const dump = await dumpKey(worker, this.db, key, target);
    if (dump === 'ask') {
      const dialect = await links.dialectOf(link);
      this.target = { dialect, allowsLoss: dialect === dumpDialect(worker.settings) };
      return this.dump(link, key);
    }
    if (dump === 'lossy') this.error ??= cannotHold(key, target.dialect!);
    if (typeof dump === 'string') return null;
    if (dump.isLossy) worker.counters[COUNTER.dialectOmissions]++;
    return dump;
  }

  /**
   * Returns true if the key at index `at` is the history key of the preceding key. Restoring a key starts a new history
   * on the target, which the migrated history must replace.
   */
  private followsItsKey(at: number): boolean {
    const { keys } = this.order;
    if (!this.isCluster || at === 0 || !isHistoryKey(keys[at], 0, keys[at].length)) return false;
    return (
      this.worker.executor.ctx.versions!.rules !== null &&
      historyKey(keys[at - 1], 0, keys[at - 1].length).equals(keys[at])
    );
  }

  private isTaken(key: Buffer, line: string): boolean {
    if (line === '+OK') return true;
    // Treat BUSYKEY as success for session and history keys: requests redirected with ASK have made the target create
    // the key itself. The target's key is newer, and must not stop the resharding.
    const hasHistories = this.worker.executor.ctx.versions!.rules !== null;
    const isOwn = isSessionKey(key, 0, key.length) || (hasHistories && isHistoryKey(key, 0, key.length));
    if (isOwn && line.startsWith('-BUSYKEY') && this.isMigrating()) return true;
    this.error ??= refusedBy(line);
    return false;
  }

  /**
   * Returns the error that forbids deleting the key, or null. Runs under the latch, because once CLUSTER MIGRATESLOTS
   * holds a slot, a deletion might not reach the slot's next owner.
   */
  private refuseDeletion(key: Buffer): string | null {
    if (this.isDemoted) return DEMOTED;
    return this.slotRules?.mayDelete(slotOf(key, 0, key.length)) === false ? SLOT_LEFT : null;
  }

  private async delete(taken: Buffer[]): Promise<void> {
    const { executor, shardSteps, server } = this.worker;
    // During a failover or shutdown, the deletion ignores the write pause (rule "a move ends before its master").
    const waitBits = () => (server.replication.isEnding ? STATE.snapshotFull : WAIT_BITS);
    for (const [shard, keys] of Map.groupBy(taken, (key) => executor.ctx.shardOfKey(key, 0, key.length))) {
      await shardSteps.delete(shard, { db: this.db, event: GENERIC_EVENT.del, waitBits }, (ks) => {
        const refusal = this.refuseDeletion(keys[0]);
        if (refusal !== null) {
          this.error ??= refusal;
          this.nextKey = this.order.keys.length;
          return [];
        }
        this.changedShards.add(shard);
        return keys.map((key) => findKey(ks, this.db, key)).filter((h) => h !== 0);
      });
    }
  }
}
