/** Tests loading a snapshot while it is being received, in chunks of any length. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DamageError } from '../../../../../src/storage/files/damage.ts';
import { FileTooLargeError } from '../../../../../src/storage/files/rdb/rdb-load.ts';
import { RdbOutput } from '../../../../../src/storage/files/rdb/rdb-output.ts';
import { payloadOf } from '../../../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { loadFromPipe } from './small-buffers.ts';

/** The size of the version and checksum after the value in a DUMP payload. */
const FOOTER_BYTES = 10;
const LONG = 'x'.repeat(70);
const COMMANDS = [
  ...['SET a text', 'SET b 70000', `SET c ${LONG}`, 'RPUSH d 1 two', 'SADD e 1 2', 'SADD f a b', `SADD g a ${LONG}`],
  ...[
    'HSET h f v',
    `HSET i f ${LONG}`,
    'HSET j f v g w',
    'HEXPIRE j 1000 FIELDS 1 f',
    'ZADD k 1 a',
    `ZADD l 1.5 ${LONG}`,
  ],
  ...['XADD m 1-1 f v', 'XGROUP CREATE m group 0', 'XREADGROUP GROUP group reader STREAMS m >'],
];
const server = new InProcess({ shards: 2, arenaBytes: 2 ** 26, settings: { 'enable-debug-command': 'yes' } });
const { spaces } = server.access;
for (const command of COMMANDS) server.run(...command.split(' '));
const DIGEST = server.run('DEBUG', 'DIGEST');
const SNAPSHOT = snapshot();

function snapshot(): Buffer {
  const pieces: Buffer[] = [];
  const output = new RdbOutput({ write: (bytes) => void pieces.push(Buffer.from(bytes)) }, true, true);
  output.aux('repl-stream-db', '3');
  output.selectDb(0, 13, 0);
  for (const ks of spaces) {
    ks.forEach(0, (h) => {
      const { buf, pos } = payloadOf(ks, h, true);
      ks.key(h);
      output.out.byte(buf[0]);
      output.out.stringText(ks.kBuf.toString('latin1', ks.kStart, ks.kEnd));
      output.out.text(buf.toString('latin1', 1, pos - FOOTER_BYTES));
    });
  }
  output.end();
  return Buffer.concat(pieces);
}

/** Empties the server and returns the bytes that remain in use. */
function empty(): number {
  server.run('FLUSHALL');
  for (const ks of spaces) while (ks.freeDropped(1000));
  return server.access.liveBytes();
}

test('all types load from chunks of any length', () => {
  expect(DIGEST).toMatch(/[0-9a-f]{40}/);
  for (let pieceBytes = 1; pieceBytes <= 100; pieceBytes++) {
    empty();
    loadFromPipe(server, SNAPSHOT, pieceBytes);
    expect([server.run('DBSIZE'), server.run('DEBUG', 'DIGEST')]).toEqual([':13\r\n', DIGEST]);
  }
});

function expectRefusal(bytes: Buffer): void {
  const before = empty();
  expect(() => loadFromPipe(server, bytes, 50)).toThrow(
    expect.toSatisfy((error) => error instanceof DamageError || error instanceof FileTooLargeError),
  );
  server.access.mustHoldNothing();
  expect(empty()).toBe(before);
}

test('a snapshot truncated at any byte is rejected, and leaks no latch or memory', () => {
  for (let end = 0; end < SNAPSHOT.length; end++) expectRefusal(SNAPSHOT.subarray(0, end));
});

test('a corrupted snapshot is rejected, and leaks no latch or memory', async () => {
  // The signature is left intact, because old versions have no checksum.
  const damage = fc.property(
    fc.integer({ min: 9, max: SNAPSHOT.length - 1 }),
    fc.integer({ min: 1, max: 255 }),
    (at, bits) => {
      const bytes = Buffer.from(SNAPSHOT);
      bytes[at] ^= bits;
      // An EOF marker followed by zeros looks like a shorter snapshot without a checksum. `endsHere` rejects that case.
      fc.pre(bytes[at] !== 0xff);
      expectRefusal(bytes);
    },
  );
  await fc.assert(damage, { numRuns: 1500 });
});
