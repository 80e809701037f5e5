/** Earlier versions could store a hash field twice. Their files must load, with the value that HGET returned. */
import { describe, expect, test } from 'vitest';
import { RdbFileReader } from '../../../../../src/storage/files/rdb/rdb-file-reader.ts';
import { RdbFileWriter } from '../../../../../src/storage/files/rdb/rdb-file-writer.ts';
import { RdbOutput } from '../../../../../src/storage/files/rdb/rdb-output.ts';
import { PayloadBuild } from '../../../../../src/storage/keyspace/rdb/payload-build.ts';
import { PAYLOAD_TAIL_BYTES } from '../../../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { RdbValueReader, READ } from '../../../../../src/storage/keyspace/rdb/rdb-value-reader.ts';
import { THRESHOLDS } from '../../../../../src/thresholds.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { MemoryFiles } from '../../journal/memory-files.ts';

function* partsOf(payload: Buffer) {
  yield payload.subarray(0, -PAYLOAD_TAIL_BYTES);
}

describe.each([
  ['a listpack', 1],
  ['a hash table', 100],
  ['a long payload', THRESHOLDS.longPayloadBytes],
])('a repeated field in %s', (_, otherBytes) => {
  function oldPayload(): Buffer {
    const old = new InProcess({ shards: 1, settings: { rdbcompression: 'no' } });
    const [ks] = old.access.spaces;
    // As after the former overflow, no slot of the filter equals the version.
    ks.values.hashes['freshVersion'] = Number.NaN;
    expect(old.run('HSET', 'h', 'a', 1, 'a', 2)).toBe(':2\r\n');
    old.run('HSET', 'h', 'other', 'x'.repeat(otherBytes));
    old.run('HSET', 'h', 'a', 'newest');
    const reply = Buffer.from(old.run('DUMP', 'h'), 'latin1');
    return reply.subarray(reply.indexOf('\r\n') + 2, -2);
  }

  test('is dropped from a record, and refused from a client', () => {
    const payload = oldPayload();
    const server = new InProcess({ replays: true });
    expect(server.run('RESTORE', 'h', 0, payload)).toBe('+OK\r\n');
    expect([server.run('HLEN', 'h'), server.run('HGET', 'h', 'a')]).toEqual([':2\r\n', '$6\r\nnewest\r\n']);
    expect(new InProcess().run('RESTORE', 'h', 0, payload)).toMatch(/^-ERR Bad data format/);
  });

  test('is dropped from a file, and from a value in parts', () => {
    const payload = oldPayload();
    const files = new MemoryFiles();
    const file = new RdbFileWriter(files, '/dump.rdb');
    const output = new RdbOutput(file, false, true);
    for (const byte of payload.subarray(0, -PAYLOAD_TAIL_BYTES)) output.out.byte(byte);
    output.end();
    file.finish('directory', '/dump.rdb');
    const from = new RdbFileReader(files, '/dump.rdb');
    const [to] = new InProcess().access.spaces;
    const value = new RdbValueReader(to);
    expect(value.read(from.byte(), from)).toBe(READ.ok);
    const build = new PayloadBuild(to, partsOf(payload));
    while (!build.isDone) build.step();
    expect(build.take()).toBe(READ.ok);
    for (const { root, encoding } of [value, build.value]) expect(to.values.hashes.count(root, encoding)).toBe(2);
  });
});
