/** Checks that each RDB dialect preserves the data that its target servers support, and reports when it omits data. */
import { expect, test } from 'vitest';
import {
  DIALECTS,
  type DialectName,
  dialectOfInfo,
  dialectOfVersion,
} from '../../../../../src/storage/keyspace/rdb/dialects.ts';
import { isLossyIn, payloadOf, payloadVersion } from '../../../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { must } from '../../files/stored-state.ts';

const FAR = 33_000_000_000_000;

/**
 * Copies `key` to `copy` through a DUMP payload in the given dialect. Returns the payload's RDB type and version, and
 * whether data was omitted.
 */
function copyThrough(server: InProcess, key: string, name: DialectName): [number, number, boolean] {
  const [ks] = server.access.spaces;
  const bytes = Buffer.from(key);
  const h = ks.find(0, ks.hasher.hash(bytes, 0, bytes.length), bytes, 0, bytes.length);
  const isLossy = isLossyIn(ks, h, DIALECTS[name]);
  const { buf, pos } = payloadOf(ks, h, true, DIALECTS[name]);
  const payload = Buffer.from(buf.subarray(0, pos));
  must(server, 'RESTORE', 'copy', 0, payload.toString('latin1'), 'REPLACE');
  return [payload[0], payloadVersion(payload, pos), isLossy];
}

test.each<[DialectName, number, number, boolean]>([
  ['redis-7', 4, 10, true],
  ['redis-7.4', 24, 10, false],
  ['redis-8', 24, 10, false],
  ['valkey-9', 22, 80, false],
  ['skein', 24, 10, false],
])('%s: a hash with field expiries gets the RDB type of the dialect, and keeps them if it can', (name, ...form) => {
  const server = new InProcess({ shards: 1 });
  must(server, 'HSET', 'h', 'kept', 1, 'long', 'v'.repeat(5000));
  must(server, 'HSETEX', 'h', 'PXAT', FAR, 'FIELDS', 1, 'timed', 2);
  expect(copyThrough(server, 'h', name)).toEqual(form);
  expect(must(server, 'HMGET', 'copy', 'kept', 'timed', 'long')).toEqual(['1', '2', 'v'.repeat(5000)]);
  expect(must(server, 'HPEXPIRETIME', 'copy', 'FIELDS', 2, 'kept', 'timed')).toEqual([-1, form[2] ? -1 : FAR]);
  must(server, 'HPERSIST', 'h', 'FIELDS', 1, 'timed');
  expect(copyThrough(server, 'h', name)).toEqual([4, 10, false]);
});

test.each<[DialectName, number, number]>([
  ['redis-7', 19, 19],
  ['redis-7.4', 21, 21],
  ['redis-8', 21, 27],
  ['valkey-9', 21, 21],
  ['skein', 19, 27],
])('%s: a stream gets the RDB type of the dialect, and keeps XNACK state if it can', (name, plainType, richType) => {
  const server = new InProcess({ shards: 1 });
  must(server, 'XADD', 's', '1-1', 'f', 1);
  must(server, 'XGROUP', 'CREATE', 's', 'g', 0);
  must(server, 'XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', 's', '>');
  expect(copyThrough(server, 's', name)).toEqual([plainType, 10, false]);
  must(server, 'XNACK', 's', 'g', 'FAIL', 'IDS', 1, '1-1');
  const isLossy = richType !== 27;
  expect(copyThrough(server, 's', name)).toEqual([richType, 10, isLossy]);
  expect(must(server, 'XPENDING', 'copy', 'g', '-', '+', 1)).toEqual([
    ['1-1', isLossy ? 'nacked' : '', expect.anything(), 1],
  ]);
});

test.each([
  ['redis', '7.2.11', 'redis-7'],
  ['redis', '7.4.0', 'redis-7.4'],
  ['redis', '8.6.1', 'redis-7.4'],
  ['redis', '8.10.0', 'redis-8'],
  ['valkey', '8.1.3', 'redis-7'],
  ['valkey', '9.0.0', 'valkey-9'],
  ['other', '9.0.0', 'redis-7'],
  ['redis', '', 'redis-7'],
])('the server %s %s has the dialect %s', (server, version, name) => {
  expect(dialectOfVersion(server, version)).toBe(name);
});

test('in INFO, valkey_version and skein_version take precedence over redis_version', () => {
  expect(dialectOfInfo('# Server\r\nredis_version:8.8.0\r\n')).toBe('redis-8');
  expect(dialectOfInfo('redis_version:7.2.4\r\nvalkey_version:9.1.0\r\n')).toBe('valkey-9');
  expect(dialectOfInfo('redis_version:7.4.0\r\nskein_version:0.1.0\r\n')).toBe('redis-8');
});
