/**
 * Produces the DUMP payload of a key. A large value is serialized incrementally from a copy-on-write view (block
 * versions), because MIGRATE's key lock blocks clients but not expiry, eviction or a load.
 */

import { requireMemoryToGrow } from '../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { VersionView } from '../../../native-free-shm/snapshots/block-versions.ts';
import { snapshotMemoryBound } from '../../config/snapshot-bound.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { type Dialect, EXACT_DIALECT, OWN_DIALECT, REDIS_7 } from '../../storage/keyspace/rdb/dialects.ts';
import { isLossyIn, PAYLOAD_TAIL_BYTES, payloadOf, rdbTypeIn } from '../../storage/keyspace/rdb/rdb-payload.ts';
import { payloadVersionFor } from '../../storage/keyspace/rdb/rdb-types.ts';
import { RdbValueWriter } from '../../storage/keyspace/rdb/rdb-value-writer.ts';
import type { ShardVersions } from '../../storage/shard/shard-versions.ts';
import type { FrameDecoder } from '../../storage/types/compression/string-frames.ts';
import { Crc64 } from '../../storage/types/encodings/crc64.ts';
import { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';

const SIZE_SAMPLES = 16;

export interface KeyDump {
  payload: Buffer[];
  /** The expiry time in unix ms, or NO_EXPIRY. */
  expiry: number;
  /** True if the target's dialect cannot represent all data of the value, so the payload omits some. */
  isLossy: boolean;
}

/** Returns the entry of a key, also of an expired one, or 0. The shard's latch must be held. */
export function findKey(ks: Keyspace, db: number, key: Buffer): Handle {
  return ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
}

/** Describes the server that will restore a payload. */
export interface DumpTarget {
  /** The target's dialect, or null until the target has been queried. Most values do not depend on it. */
  readonly dialect: Dialect | null;
  readonly allowsLoss: boolean;
}

/**
 * Why there is no payload. `gone`: the key does not exist. `ask`: the encoding depends on the target's dialect, which
 * is not known yet. `lossy`: that dialect cannot represent all data of the value.
 */
type NoDump = 'gone' | 'ask' | 'lossy';

/**
 * Returns the payload and expiry time of a key, or the reason why there is none. Rejects if a buffer cannot be
 * allocated.
 */
export async function dumpKey(
  worker: WorkerThread,
  db: number,
  key: Buffer,
  target: DumpTarget,
  inSteps = true,
): Promise<KeyDump | NoDump> {
  const { access, settings, shardSteps } = worker;
  const shard = worker.executor.ctx.shardOfKey(key, 0, key.length);
  const versions = access.versions[shard];
  const dialect = target.dialect ?? OWN_DIALECT;
  const dump = await shardSteps.read(shard, (ks): KeyDump | NoDump => {
    const h = findKey(ks, db, key);
    if (h === 0) return 'gone';
    if (target.dialect === null && rdbTypeIn(ks, h, EXACT_DIALECT) !== rdbTypeIn(ks, h, REDIS_7)) return 'ask';
    const isLossy = isLossyIn(ks, h, dialect);
    if (isLossy && !target.allowsLoss) return 'lossy';
    if (
      inSteps &&
      ks.uncompressedMemoryOf(h, SIZE_SAMPLES) > THRESHOLDS.latchedCopyBytes &&
      versions.blocks.hasCapacity()
    )
      return new LargeDump(
        versions,
        h,
        snapshotMemoryBound(settings, access.liveBytes()),
        dialect,
        access.compressor.decoder,
      );
    const { buf, pos } = payloadOf(ks, h, true, dialect);
    return { payload: [copyOf(buf, 0, pos)], expiry: ks.expiryOf(h), isLossy };
  });
  if (!(dump instanceof LargeDump)) return dump;
  while (await shardSteps.read(shard, () => dump.step()));
  // An incomplete dump means that writes to other keys have exhausted snapshot-memory. That would happen again, so the
  // retry dumps the value in a single step.
  return dump.isComplete ? dump : dumpKey(worker, db, key, target, false);
}

/** Dumps a large value incrementally. The constructor and `step` require the shard's latch. */
class LargeDump implements KeyDump {
  readonly payload: Buffer[] = [];
  readonly expiry: number;
  readonly isLossy: boolean;
  isComplete = false;
  private readonly versions: ShardVersions;
  private readonly epoch: number;
  private readonly reader: Handle;
  private readonly entry: Handle;
  private readonly rdbType: number;
  private readonly writer: RdbValueWriter;
  private readonly out = new RdbWriter();
  private readonly crc = new Crc64();
  private stringPos = 0;
  private payloadBytes = 0;

  constructor(versions: ShardVersions, entry: Handle, limitBytes: number, dialect: Dialect, decoder: FrameDecoder) {
    this.versions = versions;
    this.entry = entry;
    this.epoch = versions.lastEpoch + 1;
    this.reader = versions.beginSnapshot(this.epoch, limitBytes);
    const writer = (this.writer = new RdbValueWriter(new VersionView(versions.blocks, this.epoch), this.out, decoder));
    writer.dialect = dialect;
    writer.entry(entry);
    this.expiry = writer.expiry;
    this.isLossy = writer.isLossy();
    this.rdbType = writer.writeType();
    if (writer.type === TYPE_STRING) this.out.length(writer.stringBytes(0, 0).length);
    else writer.begin();
  }

  /** Serializes the next chunk. Returns true if more remains. */
  step(): boolean {
    if (this.versions.blocks.hasEnded(this.epoch)) return false;
    try {
      return this.writePiece();
    } catch (error) {
      this.versions.blocks.end(this.reader);
      throw error;
    }
  }

  private writePiece(): boolean {
    const { out, crc } = this;
    const hasMore = this.writer.type === TYPE_STRING ? this.writeString() : this.writeElements();
    crc.update(out.buf, 0, out.pos);
    requireMemoryToGrow(this.payloadBytes, out.pos);
    this.payloadBytes += out.pos;
    this.payload.push(copyOf(out.buf, 0, out.pos));
    out.clear();
    if (hasMore) return true;
    const tail = Buffer.alloc(PAYLOAD_TAIL_BYTES);
    const checksumAt = tail.writeUInt16LE(payloadVersionFor(this.rdbType));
    crc.update(tail, 0, checksumAt);
    crc.writeTo(tail, checksumAt);
    this.payload.push(tail);
    this.versions.blocks.end(this.reader);
    this.isComplete = true;
    return false;
  }

  private writeElements(): boolean {
    while (this.writer.step(FEATURE_THRESHOLDS.dumpElementsPerCheck))
      if (this.out.pos >= FEATURE_THRESHOLDS.dumpStepBytes) return true;
    return false;
  }

  private writeString(): boolean {
    this.writer.entry(this.entry);
    const start = this.stringPos;
    const bytes = this.writer.stringBytes(start, start + THRESHOLDS.latchedCopyBytes);
    this.stringPos = Math.min(start + THRESHOLDS.latchedCopyBytes, bytes.length);
    this.out.raw(bytes, start, this.stringPos);
    return this.stringPos < bytes.length;
  }
}
