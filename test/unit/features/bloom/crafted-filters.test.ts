/** A loaded filter with nearly all bits set cannot make a command arbitrarily slow. */
import { expect, test } from 'vitest';
import { TOO_MUCH_WORK } from '../../../../src/engine/api/budget.ts';
import { BloomServer, items } from './bloom-server.ts';

/** The header words of filters with 256 layers. See filter-chunks.ts. */
const HEADERS = {
  Redis: [1, 1, 1, 0, ...new Array(256).fill([1000, 320, 509]).flat()],
  Skein: [10, 1, 64, 2560],
};

function load(server: BloomServer, words: number[], pattern: string): void {
  server.call(
    'BF.LOADCHUNK f 1',
    Buffer.concat([Buffer.from('SkeinBlom'), Buffer.from(Uint32Array.from(words).buffer)]),
  );
  const [bytes] = server.call('BF.INFO f SIZE') as number[];
  expect(server.call(`BF.LOADCHUNK f ${bytes + 1}`, Buffer.alloc(bytes, pattern, 'hex'))).toBe('OK');
}

test.each([
  ['Redis', 'ffffff7f'],
  ['Skein', 'ff7f'],
] as const)('BF.MEXISTS stops at the work limit in layers of %s', (kind, pattern) => {
  const server = new BloomServer();
  load(server, HEADERS[kind], pattern);
  expect(server.call('BF.MEXISTS f', ...items(10))).toHaveLength(10);
  expect(server.call('BF.MEXISTS f', ...items(2000))).toBe(`-${TOO_MUCH_WORK}`);
});

test('a BF.MADD that exceeds the work limit adds nothing', () => {
  const server = new BloomServer();
  load(server, HEADERS.Redis, 'ffffff7f');
  server.effects();
  const before = server.dump('f');
  expect(server.call('BF.MADD f', ...items(2000))).toBe(`-${TOO_MUCH_WORK}`);
  expect([server.dump('f').equals(before), server.effects()]).toEqual([true, []]);
  expect(server.call('BF.MADD f', ...items(10))).toHaveLength(10);
});

test('an ordinary filter with the maximum number of layers has no work limit', () => {
  const server = new BloomServer();
  server.call('BF.INSERT f CAPACITY 10 EXPANSION 1 ITEMS', ...items(3000));
  expect(server.call('BF.INFO f FILTERS')).toEqual([256]);
  expect(server.call('BF.MEXISTS f', ...items(10_000, 'x'))).toHaveLength(10_000);
});
