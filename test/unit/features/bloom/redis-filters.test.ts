/**
 * Tests loading Bloom filters in Redis's format, using bit arrays captured from real servers, and larger filters built
 * by a reference model.
 */
import { expect, test } from 'vitest';
import { DefragPass } from '../../../../src/storage/keyspace/defrag-pass.ts';
import { moduleId } from '../../../../src/storage/keyspace/rdb/rdb-unknown.ts';
import { joined, longLength, sealed, TAIL_BYTES } from '../../../support/module-payloads.ts';
import { expectPayloadThroughSmallBuffers } from '../../storage/files/rdb/small-buffers.ts';
import { BloomServer, items, ones, restoreDamaged } from './bloom-server.ts';

/** The RDB type byte of a module value, and the module type id of MBbloom-- with encoding version 4. */
const HEAD = '07 813016e5a289bef804';
/** Redis's documentation of BF.SCANDUMP shows these bits after BF.RESERVE bf 0.1 10 and BF.ADD bf item1. */
const DOCUMENTED_BITS = '0108008000042000';
/**
 * The bytes after the module type id in a payload from a public bug report. The filter has the default sizes and
 * contains one item.
 */
const REPORTED = joined(
  '0201 0201 0205 0202 024064 047b14ae47e17a743f 0208 04e9862fb2350e2640 024480 0200',
  '05c3334090 010000e024000001e0002d0002e00009e007000004e000100008e000090010e000090020e000090040e000090080c009010000',
  '0201 00',
);

const MULTIPLIER = 0xc6a4a7935bd1e995n;
const low64 = (n: bigint): bigint => BigInt.asUintN(64, n);
const mixed = (n: bigint): bigint => n ^ (n >> 47n);

function murmur(item: Buffer, seed: bigint): bigint {
  let hash = seed ^ low64(BigInt(item.length) * MULTIPLIER);
  for (let at = 0; at < item.length; at += 8) {
    const word = Buffer.concat([item.subarray(at, at + 8)], 8).readBigUInt64LE();
    const isWhole = at + 8 <= item.length;
    hash = low64((hash ^ (isWhole ? low64(mixed(low64(word * MULTIPLIER)) * MULTIPLIER) : word)) * MULTIPLIER);
  }
  return mixed(low64(mixed(hash) * MULTIPLIER));
}

interface Layer {
  readonly capacity: number;
  readonly hashes: number;
  readonly bytes: number;
  readonly added: readonly string[];
}

function bitsOf({ hashes, bytes, added }: Layer): Buffer {
  const row = Buffer.alloc(bytes);
  for (const item of added) {
    const first = murmur(Buffer.from(item), MULTIPLIER);
    const step = murmur(Buffer.from(item), first);
    for (let i = 0n; i < hashes; i++) {
      const bit = Number(low64(first + i * step) % BigInt(8 * bytes));
      row[bit >> 3] |= 1 << (bit & 7);
    }
  }
  return row;
}

function bodyOf(layers: readonly Layer[], options = 5): Buffer {
  const numbers = (...all: number[]): string => all.map((n) => `02${longLength(n)}`).join('');
  const double = '04 0000000000000000';
  const count = layers.reduce((sum, { added }) => sum + added.length, 0);
  const parts = layers.flatMap((layer) => [
    ...[numbers(layer.capacity), double, numbers(layer.hashes), double, numbers(8 * layer.bytes, 0)],
    ...[`05${longLength(layer.bytes)}`, bitsOf(layer), numbers(layer.added.length)],
  ]);
  return joined(HEAD, numbers(count, layers.length, options, 2), ...parts, '00');
}

const DOCUMENTED: Layer = { capacity: 10, hashes: 5, bytes: 8, added: ['item1'] };
/** A filter with two layers. The second layer begins in the middle of a page and spans the following pages. */
const GROWN: Layer[] = [
  { capacity: 1000, hashes: 8, bytes: 1384, added: items(1000, 'a rather long first item') },
  { capacity: 2000, hashes: 9, bytes: 40_008, added: items(1500, 'second') },
];

test('an item sets the bits that it sets in Redis', () => {
  expect(bitsOf(DOCUMENTED).toString('hex')).toBe(DOCUMENTED_BITS);
  const server = new BloomServer();
  server.call('RESTORE f 0', sealed(bodyOf([{ ...DOCUMENTED, added: [] }])));
  expect([server.call('BF.ADD f item1'), server.call('BF.MEXISTS f item1 item2')]).toEqual([1, [1, 0]]);
  expect(server.dump('f').toString('hex')).toContain(DOCUMENTED_BITS);
});

test('two layers have the bits that Redis 8.10 shows for them', () => {
  // The filter was created with BF.RESERVE f 0.1 5 EXPANSION 2, and then the letters a to l were added.
  const first = { capacity: 5, hashes: 5, bytes: 8, added: [...'abcde'] };
  const second = { capacity: 10, hashes: 6, bytes: 16, added: [...'fghijkl'] };
  const bits = ['30c5a08c509a2928', '85090043064d083070984250c211a5a4'];
  expect([first, second].map((layer) => bitsOf(layer).toString('hex'))).toEqual(bits);
  const server = new BloomServer();
  server.call('RESTORE f 0', sealed(bodyOf([first, { ...second, added: [] }])));
  expect(server.call('BF.MADD f', ...'abcdefghijkl')).toEqual([0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1]);
  expect(server.dump('f').toString('hex')).toContain(bits.join(''));
});

test('filters load from a file through small buffers', () => {
  expectPayloadThroughSmallBuffers(sealed(HEAD, REPORTED));
  expectPayloadThroughSmallBuffers(sealed(bodyOf([DOCUMENTED, GROWN[0]])));
});

test('BF.INFO reports the capacity, size and item count of a filter restored from a Redis payload', () => {
  const server = new BloomServer();
  expect(server.call('RESTORE f 0', sealed(HEAD, REPORTED))).toBe('OK');
  expect(server.call('BF.INFO f')).toEqual([
    ...['Capacity', 100, 'Size', 144, 'Number of filters', 1, 'Number of items inserted', 1, 'Expansion rate', 2],
  ]);
});

test('a filter keeps its items while it grows, moves in memory and is saved, and gives all memory back', () => {
  const server = new BloomServer({ journalled: false });
  const [ks] = server.access.spaces;
  server.call('SET other 1');
  const before = server.liveBytes();
  const all = [...GROWN.flatMap(({ added }) => added), ...items(5000, 'new')];
  server.call('RESTORE f 0', sealed(bodyOf(GROWN)));
  expect(ones(server.call('BF.MEXISTS f', ...all.slice(0, 2500)))).toBe(2500);
  server.call('BF.MADD f', ...all.slice(0, 2800));
  server.call('RESTORE g 0', server.dump('f'));
  ks.arena.isInSparseSlab = (block) => ks.arena.blockBytes(block) <= 16384;
  for (const pass = new DefragPass(ks); pass.step(3););
  for (const key of ['f', 'g']) server.call(`BF.MADD ${key}`, ...all);
  expect(server.dump('g').equals(server.dump('f'))).toBe(true);
  expect([server.call('BF.INFO f FILTERS'), server.call('BF.INFO f CAPACITY')]).toEqual([[4], [15_000]]);
  expect(ones(server.call('BF.MEXISTS f', ...all))).toBe(all.length);
  expect(ones(server.call('BF.MEXISTS f', ...items(5000, 'other')))).toBeLessThan(80);
  server.call('DEL g');
  expect(server.call('MEMORY USAGE f')).toBeCloseTo(server.liveBytes() - before, -3);
  server.call('DEL f');
  expect(server.liveBytes()).toBe(before);
});

test('a filter that does not scale is full at its capacity, and unknown options are refused', () => {
  const server = new BloomServer();
  // Redis 8.10 shows the options 13 and these bits after BF.RESERVE f 0.1 10 NONSCALING and BF.ADD f a.
  const small = { capacity: 10, hashes: 4, bytes: 8, added: ['a'] };
  expect(bitsOf(small).toString('hex')).toBe('0004000800100020');
  server.call('RESTORE f 0', sealed(bodyOf([small], 13)));
  const replies = server.call('BF.MADD f a', ...items(30)) as unknown[];
  expect([replies[0], ones(replies), replies.at(-1)]).toEqual([0, 9, '-ERR non scaling filter is full']);
  // Options value 1 lacks the flag for 64-bit hashes, and filters with 32-bit hashes are rejected.
  expect(server.call('RESTORE g 0', sealed(bodyOf([small], 1)))).toMatch(/^-ERR Bad data/);
});

test('RESTORE rejects a filter whose item count overflows 32 bits', () => {
  // If the item count overflowed, the filter would be saved with too few items for its pages, and the file could not be
  // loaded.
  const payloadWith = (count: number) => {
    const sizes = [2_500_000_000, 1, 1, count, 1, 2 ** 31, 1, 1];
    const id = moduleId('SkeinBlom', 2).toString(16).padStart(16, '0');
    return sealed('07 81', id, ...sizes.map((size) => `02 81 ${size.toString(16).padStart(16, '0')}`), '00');
  };
  const server = new BloomServer();
  expect(server.call('RESTORE f 0', payloadWith(5))).toBe('OK');
  expect(server.call('RESTORE g 0', payloadWith(2 ** 32 + 5))).toMatch(/^-ERR Bad data/);
});

test('each damaged byte is refused, or gives a filter that works, and no memory is lost', () => {
  const server = new BloomServer({ journalled: false });
  server.call('RESTORE f 0', sealed(bodyOf([DOCUMENTED, DOCUMENTED])));
  restoreDamaged(server, joined(HEAD, REPORTED));
  restoreDamaged(server, server.dump('f').subarray(0, -TAIL_BYTES));
});
