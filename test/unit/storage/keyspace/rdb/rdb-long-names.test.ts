/** Members and names that Redis accepts but that are too long for Skein's entries are rejected instead of truncated. */
import { expect, test } from 'vitest';
import { RDB_TYPE, RDB_VERSION } from '../../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { RdbWriter } from '../../../../../src/storage/types/encodings/rdb-writer.ts';
import { MAX_MEMBER_BYTES } from '../../../../../src/storage/types/sorted-sets/sorted-set-index.ts';
import { InProcess } from '../../../commands/in-process.ts';

const VALUES: [string, (out: RdbWriter, name: string) => void][] = [
  [
    'a member of a set',
    (out, name) => {
      out.byte(RDB_TYPE.set);
      out.length(1);
      out.stringText(name);
    },
  ],
  [
    'a member of a sorted set',
    (out, name) => {
      out.byte(RDB_TYPE.sortedSet2);
      out.length(1);
      out.stringText(name);
      out.double(1);
    },
  ],
  [
    'a field',
    (out, name) => {
      out.byte(RDB_TYPE.hash);
      out.length(1);
      out.stringText(name);
      out.stringText('value');
    },
  ],
  [
    'a group',
    (out, name) => {
      out.byte(RDB_TYPE.streamListpacks2);
      // Nine zeros: node count, entry count, the last, first and maximum deleted ids (two numbers each), and entries
      // added.
      for (let i = 0; i < 9; i++) out.length(0);
      out.length(1);
      out.stringText(name);
      // Five zeros for the group: last id (two numbers), entries read, pending entry count, and consumer count.
      for (let i = 0; i < 5; i++) out.length(0);
    },
  ],
];

test.each(VALUES)('RESTORE accepts MAX_MEMBER_BYTES and rejects one byte more: %s', (_, write) => {
  const server = new InProcess();
  const restored = (bytes: number): string => {
    const out = new RdbWriter();
    write(out, 'x'.repeat(bytes));
    out.sealPayload(0, RDB_VERSION);
    return server.run('RESTORE', 'k', 0, Buffer.from(out.buf.subarray(0, out.pos)), 'REPLACE');
  };
  expect(restored(MAX_MEMBER_BYTES + 1)).toBe('-ERR Bad data format\r\n');
  expect(server.run('EXISTS', 'k')).toBe(':0\r\n');
  expect(restored(MAX_MEMBER_BYTES)).toBe('+OK\r\n');
});
