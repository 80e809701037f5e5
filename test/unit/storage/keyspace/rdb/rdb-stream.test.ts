/** Tests streams in the RDB encodings that other servers write. */
import { expect, it } from 'vitest';
import { RDB_TYPE } from '../../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { RdbReader } from '../../../../../src/storage/types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../../../../src/storage/types/encodings/rdb-writer.ts';
import { decodeReply, type Reply } from '../../../../support/reply-reader.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { keyInShard } from '../../../commands/seed-keys.ts';

const VERSION_OF_REDIS_5 = 9;

const call = (server: InProcess, ...words: (string | number | Buffer)[]): Reply =>
  decodeReply(Buffer.from(server.run(...words), 'latin1'));

/** Returns the node section of a stream's DUMP payload: the node count, and the id and listpack of each node. */
function nodesOf(payload: Buffer): Buffer {
  const from = new RdbReader(payload, 1, payload.length);
  for (let strings = from.length() * 2; strings > 0; strings--) from.skipString();
  return payload.subarray(1, from.pos);
}

it('entries-read of a group saved by Redis 5 is derived from its last id', () => {
  const server = new InProcess();
  server.run('XADD', 'x', '5-0', 'data', 'e');
  server.run('XADD', 'x', '6-0', 'data', 'f');
  const nodes = nodesOf(Buffer.from(call(server, 'DUMP', 'x') as string, 'latin1'));
  const out = new RdbWriter();
  out.byte(RDB_TYPE.streamListpacks);
  out.raw(nodes, 0, nodes.length);
  for (const number of [2, 6, 0]) out.length(number); // entries, last id
  out.length(2);
  for (const [name, ms] of [
    ['behind', 0],
    ['midway', 5],
  ] as const) {
    out.stringText(name);
    for (const number of [ms, 0, 0, 0]) out.length(number); // last id, nothing pending, no consumers
  }
  out.sealPayload(0, VERSION_OF_REDIS_5);
  expect(call(server, 'RESTORE', 'old', 0, Buffer.from(out.buf.subarray(0, out.pos)))).toBe('OK');
  server.run('HELLO', 3);
  const facts = call(server, 'XINFO', 'STREAM', 'old') as Map<string, Reply>;
  expect([facts.get('entries-added'), facts.get('max-deleted-entry-id')]).toEqual([2, '0-0']);
  const groups = call(server, 'XINFO', 'GROUPS', 'old') as Map<string, Reply>[];
  const read = groups.map((group) => [group.get('name'), group.get('entries-read'), group.get('lag')]);
  expect(read).toEqual([
    ['behind', 0, 2],
    ['midway', 1, 1],
  ]);
});

it("COPY preserves each consumer's active time", () => {
  const server = new InProcess({ shards: 2 });
  const [from, same, other] = [keyInShard(server, 0, 'x'), keyInShard(server, 0, 'y'), keyInShard(server, 1, 'z')];
  server.run('XADD', from, '1-0', 'f', 'v');
  server.run('XGROUP', 'CREATE', from, 'g', 0);
  server.run('XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', from, '>');
  server.nowMs += 1000;
  server.run('XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', from, '>');
  server.run('XGROUP', 'CREATECONSUMER', from, 'g', 'bob');
  const whole = server.run('XINFO', 'STREAM', from, 'FULL');
  for (const to of [same, other]) {
    expect(server.run('COPY', from, to)).toBe(':1\r\n');
    expect(server.run('XINFO', 'STREAM', to, 'FULL')).toBe(whole);
  }
  expect(whole).toContain(`:${server.nowMs - 1000}\r\n`);
});

it('copying a corrupt value gives an error and changes nothing', () => {
  const server = new InProcess({ shards: 2 });
  const [from, same, other] = [keyInShard(server, 0, 'x'), keyInShard(server, 0, 'y'), keyInShard(server, 1, 'z')];
  server.run('XADD', from, '1-0', 'f', 'v');
  server.run('SET', other, 'old');
  const [space] = server.access.spaces;
  const { streams } = space.values;
  space.forEach(0, (h) => streams.tree.first(streams.nodesOf(space.structure(h))));
  streams.nodes.openEntries(streams.tree.entry());
  // Set the first entry's flags to a value that no server writes.
  streams.nodes.reader.buf[streams.nodes.reader.p] = 7;
  for (const words of [
    ['COPY', from, same],
    ['COPY', from, other, 'REPLACE'],
    ['RENAME', from, other],
  ]) {
    expect(server.run(...words)).toBe('-ERR internal error: the value cannot be copied: a stream node is damaged\r\n');
  }
  expect(server.run('EXISTS', from, same)).toBe(':1\r\n');
  expect(server.run('GET', other)).toBe('$3\r\nold\r\n');
});

it("entries with ids below their node's first id are found by XRANGE and XREVRANGE", () => {
  // Dumped by Redis 7.0.15 after XADD 5-0 and 6-0, XDEL 6-0, XTRIM MINID 6-0, XSETID 1-0, and XADD 2-0 and 3-0.
  const dump =
    'EwEQAAAAAAAAAAUAAAAAAAAAAMM0QEATQAAAABkAAgECAQEBgWYCAAEDAQAgAQOBdgIEIAoAAcAKAwIB3/0gHGAWIAsA/qALAQH/AgMAAgAGAAQACgCH7cSeH06Qsg==';
  const server = new InProcess();
  expect(call(server, 'RESTORE', 's', 0, Buffer.from(dump, 'base64'))).toBe('OK');
  const [second, third] = ['2-0', '3-0'].map((id) => [id, ['f', 'v']]);
  expect(call(server, 'XRANGE', 's', '2-0', '+')).toEqual([second, third]);
  expect(call(server, 'XREVRANGE', 's', '3-0', '-')).toEqual([third, second]);
  expect(call(server, 'XREVRANGE', 's', '1-0', '-')).toEqual([]);
});

it('entries added after XSETID lowered the last id stay in order, and can be copied and trimmed', () => {
  // Dumped by Redis 7.0.15 after XADD 10-0 and 20-0, XDEL 20-0, XTRIM MINID 20-0, XSETID 5-0, and XADD 6-0.
  const dump =
    'EwEQAAAAAAAAAAoAAAAAAAAAAMMuNBM0AAAAFAABAQIBAQGBZgIAAQMBACABA4F2AgQgCgAKwAoDAgHf/CAcQBYBAf8BBgAGAAEAAwAKAB9R6Alhpud4';
  const server = new InProcess({ shards: 2, settings: { 'stream-node-max-entries': '2' } });
  const [own, loaded, copy] = [keyInShard(server, 0, 'x'), keyInShard(server, 0, 'y'), keyInShard(server, 1, 'z')];
  for (const id of ['10-0', '20-0']) server.run('XADD', own, id, 'f', 'v');
  server.run('XDEL', own, '20-0');
  expect(server.run('XTRIM', own, 'MINID', '20-0')).toBe(':1\r\n');
  server.run('XSETID', own, '30-0', 'ENTRIESADDED', 2, 'MAXDELETEDID', '1-0');
  expect(server.run('XSETID', own, '5-0')).toBe('+OK\r\n');
  server.run('XADD', own, '6-0', 'f', 'v');
  expect(call(server, 'RESTORE', loaded, 0, Buffer.from(dump, 'base64'))).toBe('OK');
  for (const key of [own, loaded]) {
    const ids = [6, 7, 8, 10, 11, 12].map((ms) => `${ms}-0`);
    for (const id of ids.slice(1)) expect(call(server, 'XADD', key, id, 'f', 'v')).toBe(id);
    expect(call(server, 'XRANGE', key, '-', '+')).toEqual(ids.map((id) => [id, ['f', 'v']]));
    expect(call(server, 'COPY', key, copy, 'REPLACE')).toBe(1);
    expect(call(server, 'XTRIM', key, 'MINID', '11-0')).toBe(4);
  }
});

it.each([
  ['OK', [2, 1], [[1], [2]]],
  ['Bad data format', [1, 1], [[1], [1]]],
  ['Bad data format', [1, 2], [[1], [1]]],
  ['Bad data format', [1, 2], [[1]]],
  ['Bad data format', [1], [[2]]],
])('each pending entry needs exactly one consumer: %s for %j and %j', (reply, pending, consumers) => {
  const out = new RdbWriter();
  const writeId = (ms: number) => out.text(String.fromCharCode(ms).padStart(8, '\0').padEnd(16, '\0'));
  out.byte(RDB_TYPE.streamListpacks);
  for (const number of [0, 0, 2, 0, 1]) out.length(number); // nodes, entries, last id, groups
  out.stringText('g');
  for (const number of [2, 0, pending.length]) out.length(number);
  for (const ms of pending) {
    writeId(ms);
    out.millis(0);
    out.length(1);
  }
  out.length(consumers.length);
  for (const [i, own] of consumers.entries()) {
    out.stringText(`c${i}`);
    out.millis(0);
    out.length(own.length);
    own.forEach(writeId);
  }
  out.sealPayload(0, VERSION_OF_REDIS_5);
  expect(new InProcess().run('RESTORE', 's', 0, Buffer.from(out.buf.subarray(0, out.pos)))).toContain(reply);
});
