/**
 * The active times of a stream's consumers, which the stream type of Redis 7.0 cannot hold. Skein's RDB files keep that
 * type, so that all servers can read them, and put the times in an AUX field directly after the stream.
 *
 *   field = *( GROUP name | CONSUMER name millis )     names are RDB strings; a consumer belongs to the group before it
 *
 * A consumer is omitted if its active time is its seen time, which a reader assumes.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { DamagedRdbError, RdbReader } from '../../types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { Keyspace } from '../keyspace.ts';
import { RDB_OPCODE } from './rdb-types.ts';

export const ACTIVE_TIMES_AUX = 'skein-active-times';
const GROUP = 0;
const CONSUMER = 1;

/** Collects the field of one stream. */
export class ActiveTimes {
  private readonly out = new RdbWriter();

  addGroup(buf: Buffer, start: number, end: number): void {
    this.out.byte(GROUP);
    this.out.string(buf, start, end);
  }

  addConsumer(buf: Buffer, start: number, end: number, activeMs: number): void {
    this.out.byte(CONSUMER);
    this.out.string(buf, start, end);
    this.out.millis(activeMs);
  }

  writeTo(file: RdbWriter): void {
    file.byte(RDB_OPCODE.aux);
    file.stringText(ACTIVE_TIMES_AUX);
    file.string(this.out.buf, 0, this.out.pos);
  }
}

/** Sets the active times of the stream `root`. Throws DamagedRdbError. */
export function readActiveTimes(ks: Keyspace, root: Handle, field: Buffer): void {
  const { streams } = ks.values;
  const { groups } = streams;
  const from = new RdbReader(field, 0, field.length);
  for (let group: Handle = 0; from.pos < field.length;) {
    const isGroup = from.byte() === GROUP;
    from.string();
    const name = [from.sBuf, from.sStart, from.sEnd] as const;
    const found: Handle = isGroup
      ? groups.findGroup(streams.groupsOf(root), ...name)
      : group && groups.findConsumer(group, ...name);
    if (found === 0) throw new DamagedRdbError('an active time belongs to no consumer');
    if (isGroup) group = found;
    else groups.setActiveMs(found, from.millis());
  }
}
