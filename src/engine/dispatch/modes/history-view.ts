/**
 * CLIENT SNAPSHOT AT: reads past values from the histories of keys (src/engine/api/records/key-history.ts). Unlike
 * CLIENT SNAPSHOT ON, it retains nothing in the shards.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { typeName } from '../../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import { isPayload, PAYLOAD_TAIL_BYTES, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RdbValueReader, READ } from '../../../storage/keyspace/rdb/rdb-value-reader.ts';
import type { DetachedValue } from '../../../storage/keyspace/value-copy.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import { RdbReader } from '../../../storage/types/encodings/rdb-reader.ts';
import { NO_KEY, type OldValue, valueInHistory } from '../../api/records/key-history.ts';
import type { Operation } from '../../api/records/operation.ts';
import { type ReadView, ReadViewError } from '../../api/session/read-view.ts';
import type { ClientViews } from './client-views.ts';
import { CopyOwner } from './old-copies.ts';

const NO_RULE = 'NOHISTORY No history-rule matches the key';
const TOO_EARLY = 'NOHISTORY The history of the key does not reach back to that time';
const NO_VALUE = 'NOHISTORY The value that the key had at that time was not kept';
const NO_LISTS = 'NOHISTORY Keys cannot be listed or counted after CLIENT SNAPSHOT AT';

/**
 * A view of the data at unix time `atMs`. Throws ReadViewError if a key's history does not cover that time, or if a
 * command lists keys.
 */
export class HistoryView implements ReadView {
  readonly atMs: number;
  private readonly readViews: ClientViews;
  private readonly owner = new CopyOwner();

  constructor(readViews: ClientViews, atMs: number) {
    this.readViews = readViews;
    this.atMs = atMs;
  }

  find(ctx: Operation, shard: number, db: number, hash: number, key: Buffer): Handle {
    const { readViews, owner } = this;
    const { rules } = readViews.executor.ctx.versions!;
    if (rules === null || rules.keepMs(db, key, 0, key.length) === 0) throw new ReadViewError(NO_RULE);
    const { f64 } = readViews.access.headers[shard];
    const nowMs = f64[SHARD_F64.newestMs];
    if (!rules.reaches(db, key, this.atMs, nowMs, f64[SHARD_F64.setBackToMs])) throw new ReadViewError(TOO_EARLY);
    const old = valueInHistory(ctx, ctx.spaces[shard], db, key, this.atMs);
    if (old === null) return readViews.findUnchanged(ctx, shard, db, hash, key);
    if (old.type === NO_KEY.type || (old.expires >= 0 && old.expires <= this.atMs))
      return readViews.showCopy(ctx, shard, 0);
    const { copies } = readViews;
    const entry = copies.find(owner, db, key) || copies.add(owner, db, key, this.restore(old, ctx.spaces[shard].clock));
    return readViews.showCopy(ctx, shard, entry);
  }

  /**
   * Rebuilds a value from its history entry. Clients can write to a history, so the entry is validated like a RESTORE
   * payload.
   */
  private restore(old: OldValue, clock: number): DetachedValue {
    const bytes = Buffer.from(old.value, 'latin1');
    const facts = { expiry: Math.max(old.expires, -1), clock, isRaw: false };
    if (old.type === typeName(TYPE_STRING)) return { ...facts, type: TYPE_STRING, text: bytes, root: 0, encoding: 0 };
    if (!isPayload(bytes, 0, bytes.length)) throw new ReadViewError(NO_VALUE);
    const reader = new RdbValueReader(this.readViews.copies.builder);
    reader.keepsForm = true;
    const from = new RdbReader(bytes, 1, bytes.length - PAYLOAD_TAIL_BYTES);
    from.allowsRepeatedFields = true;
    if (reader.read(payloadType(bytes, 0, bytes.length), from) !== READ.ok || reader.root === 0)
      throw new ReadViewError(NO_VALUE);
    return { ...facts, type: reader.type, text: null, root: reader.root, encoding: reader.encoding };
  }

  table(): never {
    throw new ReadViewError(NO_LISTS);
  }

  hasChanged(): boolean {
    return true;
  }

  close(): void {
    this.readViews.forget(this, this.owner);
  }
}
