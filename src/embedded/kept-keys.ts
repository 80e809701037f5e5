/**
 * Keeps all keys of a server, and puts them back.
 *
 *   bytes    RESTORE | key | lifetime | value | key | lifetime | value | …       value: as DUMP returns it
 *   places   for each key its database, and the offsets at which its three parts begin; one more offset for the end
 */

import { Args } from '../resp/args.ts';
import { underAllLatchesSoon } from '../server/threads/all-latches.ts';
import type { WorkerThread } from '../server/worker/worker-thread.ts';
import { NO_EXPIRY } from '../storage/keyspace/entry.ts';
import { payloadOf } from '../storage/keyspace/rdb-payload.ts';
import { type DirectCommand, directCommand, runDirectly } from './direct-commands.ts';
import type { ServerSnapshot } from './program-api.ts';

const RESTORE = Buffer.from('RESTORE');
const PLACES_PER_KEY = 4;

/** The data of KeptKeys without its class, which can be sent to another thread. */
export type KeptBytes = Pick<KeptKeys, 'bytes' | 'places'>;

export class KeptKeys implements ServerSnapshot {
  readonly bytes: Buffer;
  readonly places: Float64Array;

  constructor({ bytes, places }: { bytes: Uint8Array; places: Float64Array }) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.places = places;
  }

  get keys(): number {
    return (this.places.length - 1) / PLACES_PER_KEY;
  }

  /** Yields a RESTORE command for each key. It reuses one object for all of them. */
  *commands(): Generator<DirectCommand> {
    const { bytes, places, keys } = this;
    const args = new Args(PLACES_PER_KEY);
    args.buf = bytes;
    args.count = PLACES_PER_KEY;
    args.ends[0] = RESTORE.length;
    const command = { db: 0, args };
    for (let key = 0; key < keys; key++) {
      const at = key * PLACES_PER_KEY;
      command.db = places[at];
      for (let part = 1; part < PLACES_PER_KEY; part++) args.starts[part] = places[at + part];
      args.ends[1] = args.starts[2];
      args.ends[2] = args.starts[3];
      args.ends[3] = key + 1 < keys ? places[at + PLACES_PER_KEY + 1] : places[at + PLACES_PER_KEY];
      yield command;
    }
  }
}

export async function keepKeys({ access, host }: WorkerThread): Promise<KeptKeys> {
  const parts: Buffer[] = [RESTORE];
  const places: number[] = [];
  let length = RESTORE.length;
  const add = (part: Buffer): void => {
    places.push(length);
    parts.push(part);
    length += part.length;
  };
  await underAllLatchesSoon(access, () => {
    const nowMs = host.clock.wallMs();
    for (const space of access.spaces)
      for (let db = 0; db < space.databases; db++)
        space.forEach(db, (h) => {
          const expiry = space.expiryOf(h);
          if (expiry !== NO_EXPIRY && expiry <= nowMs) return;
          places.push(db);
          space.key(h);
          add(Buffer.from(space.kBuf.subarray(space.kStart, space.kEnd)));
          // The lifetime is relative, so the restored key lives as long as it has left now.
          add(Buffer.from(String(expiry === NO_EXPIRY ? 0 : expiry - nowMs)));
          const { buf, pos } = payloadOf(space, h, false, 'skein');
          add(Buffer.from(buf.subarray(0, pos)));
        });
  });
  places.push(length);
  return new KeptKeys({ bytes: Buffer.concat(parts), places: Float64Array.from(places) });
}

export function putKeys(thread: WorkerThread, kept: KeptKeys): Promise<void> {
  return runDirectly(thread, withFlush(kept));
}

function* withFlush(kept: KeptKeys): Generator<DirectCommand> {
  yield directCommand(0, ['FLUSHALL']);
  yield* kept.commands();
}
