/**
 * Implements `server.snapshot()` and `server.restore()`: copies all keys and definitions (such as those of search
 * indexes) into memory, and restores them.
 *
 *   bytes    RESTORE | key | TTL | value | key | TTL | value | …       value: in the format of DUMP
 *   layout   per key: its database, and the offsets of its key, TTL and value; then the total length
 */

import { joinBuffers } from '../../native-free-shm/available-memory.ts';
import { copyOf } from '../../native-free-shm/bytes.ts';
import { Args } from '../resp/args.ts';
import { underAllLatchesSoon } from '../server/threads/all-latches.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import type { Definition } from '../storage/keyspace/definitions.ts';
import { NO_EXPIRY } from '../storage/keyspace/entry.ts';
import { isSessionKey } from '../storage/keyspace/own-keys.ts';
import { EXACT_DIALECT } from '../storage/keyspace/rdb/dialects.ts';
import { payloadOf } from '../storage/keyspace/rdb/rdb-payload.ts';
import { type DirectCommand, runDirectly } from './direct-commands.ts';
import type { ServerSnapshot } from './program-api.ts';

const RESTORE = Buffer.from('RESTORE');
const WORDS_PER_KEY = 4;

/** The fields of a KeySnapshot as a plain object, which can be sent to another thread. */
export type KeySnapshotData = Pick<KeySnapshot, 'bytes' | 'layout' | 'records'>;

/**
 * An in-memory copy of a server's data, stored outside the shards. The constructor does not copy `bytes`. A snapshot
 * can be restored any number of times.
 */
export class KeySnapshot implements ServerSnapshot {
  readonly bytes: Buffer;
  readonly layout: Float64Array;
  /** The commands that recreate the definitions. Their arguments are latin1 strings. */
  readonly records: Definition['records'];

  constructor({ bytes, layout, records }: Omit<KeySnapshotData, 'bytes'> & { bytes: Uint8Array }) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.layout = layout;
    this.records = records;
  }

  get keys(): number {
    return (this.layout.length - 1) / WORDS_PER_KEY;
  }

  /** Yields a RESTORE command for each key. The same object is reused for every command. */
  *commands(): Generator<DirectCommand> {
    const { bytes, layout, keys } = this;
    const args = new Args(WORDS_PER_KEY);
    args.buf = bytes;
    args.count = WORDS_PER_KEY;
    args.ends[0] = RESTORE.length;
    const command = { db: 0, args };
    for (let key = 0; key < keys; key++) {
      const at = key * WORDS_PER_KEY;
      command.db = layout[at];
      for (let part = 1; part < WORDS_PER_KEY; part++) args.starts[part] = layout[at + part];
      args.ends[1] = args.starts[2];
      args.ends[2] = args.starts[3];
      args.ends[3] = key + 1 < keys ? layout[at + WORDS_PER_KEY + 1] : layout[at + WORDS_PER_KEY];
      yield command;
    }
  }
}

/**
 * Copies all unexpired keys and all definitions while holding every latch. Expiry times are stored as remaining TTLs.
 */
export async function takeKeySnapshot(running: () => WorkerThread): Promise<KeySnapshot> {
  const parts: Buffer[] = [RESTORE];
  const layout: number[] = [];
  let length = RESTORE.length;
  let records: Definition['records'] = [];
  const add = (part: Buffer): void => {
    layout.push(length);
    parts.push(part);
    length += part.length;
  };
  await underAllLatchesSoon(running().access, () => {
    // Call `running` again: if the server stopped while waiting for the latches, its memory is now empty.
    const { access, executor, host } = running();
    const { store } = executor.ctx.scripting!;
    store.sync();
    records = [...store.definitions.values()].flatMap((definition) => definition.records);
    const nowMs = host.clock.wallMs();
    for (const space of access.spaces)
      for (let db = 0; db < space.databases; db++)
        space.forEach(db, (h) => {
          const expiry = space.expiryOf(h);
          if (expiry !== NO_EXPIRY && expiry <= nowMs) return;
          space.key(h);
          // Skip CLIENT ONCE sessions. Restoring an outdated session record would allow a request to run twice.
          if (isSessionKey(space.kBuf, space.kStart, space.kEnd)) return;
          layout.push(db);
          add(copyOf(space.kBuf, space.kStart, space.kEnd));
          // Store a relative TTL (0 for none), so that the restored key gets the time to live that remains now.
          add(Buffer.from(String(expiry === NO_EXPIRY ? 0 : expiry - nowMs)));
          const { buf, pos } = payloadOf(space, h, false, EXACT_DIALECT);
          add(copyOf(buf, 0, pos));
        });
  });
  layout.push(length);
  return new KeySnapshot({ bytes: joinBuffers(parts), layout: Float64Array.from(layout), records });
}

/** Replaces the server's data with the snapshot: runs FLUSHALL, then recreates the definitions and keys. */
export function restoreKeySnapshot(running: () => WorkerThread, kept: KeySnapshot): Promise<void> {
  return runDirectly(running, withFlush(kept));
}

function* withFlush(kept: KeySnapshot): Generator<DirectCommand> {
  for (const words of [['FLUSHALL'], ...kept.records]) yield { db: 0, args: Args.ofList(words) };
  yield* kept.commands();
}
