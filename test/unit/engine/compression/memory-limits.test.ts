/** Tests that expanding and converting compressed values keeps to the memory limits, and finishes when it can. */
import { expect, test, vi } from 'vitest';
import { page, record } from '../../../support/record-kinds.ts';
import { runPipeline } from '../dispatch/pipeline/pipelines.ts';
import { CompressionRig } from './compression-rig.ts';

const MB = 2 ** 20;
const usedBytes = (rig: CompressionRig): number => rig.parts().executor.memory.usedBytes();

test.each([
  ['APPEND', 'x'],
  ['SETRANGE', '0', 'x'],
  ['SETBIT', '0', '1'],
  ['BITFIELD', 'SET', 'u8', '0', '1'],
])('a pipeline of %s on compressed values exceeds maxmemory by one value at most', (name, ...rest) => {
  const rig = new CompressionRig({ maxmemory: '2mb', 'maxmemory-policy': 'allkeys-lru' });
  const keys = Array.from({ length: 12 }, (_, n) => `page:${n}`);
  for (const key of keys) rig.run('SET', key, Buffer.alloc(300_000, 'x'));
  // A command that is found to be slow ends its batch anyway.
  rig.uptimeMs = () => 1000;
  let peak = 0;
  for (const ks of rig.access.spaces) {
    const resize = ks.resizeString.bind(ks);
    vi.spyOn(ks, 'resizeString').mockImplementation((...parameters) => {
      const h = resize(...parameters);
      peak = Math.max(peak, usedBytes(rig));
      return h;
    });
  }
  const commands = keys.map((key) => [name, key, ...rest]);
  expect(runPipeline(rig.parts(), rig.session, commands)).toBeGreaterThan(0);
  expect(peak).toBeGreaterThan(1.5 * MB);
  expect(peak).toBeLessThan(2.4 * MB);
});

test('a full server that does not evict replaces its dictionaries with the memory that the new ones save', () => {
  const rig = new CompressionRig();
  rig.fill('key:', 0, 5000);
  const limit = usedBytes(rig);
  rig.run('CONFIG', 'SET', 'maxmemory', limit);
  rig.run('ACL', 'SETUSER', 'other', '~mine:*', '+@all');
  rig.settle();
  expect(rig.info('compression_converting')).toBe('0');
  expect(usedBytes(rig)).toBeLessThanOrEqual(limit);
});

test('a conversion that has no room waits without passes, and finishes once there is room', () => {
  const rig = new CompressionRig({ maxmemory: '700kb' });
  rig.fill('key:', 0, 3000);
  rig.run('ACL', 'SETUSER', 'other', '%W~key:*', '+@all');
  rig.settle();
  expect([rig.info('compression_converting'), rig.resume()]).toEqual(['1', false]);
  expect(usedBytes(rig)).toBeLessThan(0.8 * MB);
  expect(rig.run('GET', 'key:2999')).toContain(record(0, 2999));
  rig.run('CONFIG', 'SET', 'maxmemory', 0);
  rig.settle();
  expect([rig.info('compression_converting'), rig.info('compression_dictionaries_bytes')]).toEqual(['0', '0']);
});

/** Returns a server with the compressed list `open`, whose conversion has ended. */
function withBacklog(...rules: string[]): CompressionRig {
  const rig = new CompressionRig({ 'list-compress-depth': '1' });
  rig.run('ACL', 'SETUSER', 'producer', '+lpush', ...rules);
  rig.run('RPUSH', '{a}open', ...Array.from({ length: 2000 }, (_, n) => page(n, 300)));
  rig.settle();
  expect(Number(rig.info('compressed_list_nodes'))).toBeGreaterThan(50);
  return rig;
}

const isPlain = (rig: CompressionRig, key: string): boolean =>
  rig.run('DEBUG', 'OBJECT', key).includes('ql_compressed_nodes:0');

test.each([
  'RESTORE {a}blind 0',
  'COPY {a}open {a}blind',
  'COPY {a}open {b}blind',
  'RENAME {a}open {a}blind',
  'RENAME {a}open {b}blind',
  'SORT {a}open ALPHA STORE {a}blind',
])('a list that a user can only push to becomes plain after %s', (line) => {
  const rig = withBacklog('~*blind');
  const words = line.split(' ');
  const dump = rig.runFrame(rig.session, Buffer.from('DUMP {a}open\r\n'));
  const payload = words[0] === 'RESTORE' ? [Buffer.from(dump.subarray(dump.indexOf('\n') + 1, -2))] : [];
  expect(rig.run(...words, ...payload)).not.toMatch(/^-/);
  expect(rig.info('compression_converting')).toBe('1');
  rig.settle();
  expect([isPlain(rig, words.find((word) => word.endsWith('blind'))!), rig.info('compression_converting')]).toEqual([
    true,
    '0',
  ]);
});

test.each(['MOVE {a}open 1', 'SWAPDB 0 1'])('a list becomes plain after %s if a user can only push there', (line) => {
  const rig = withBacklog('~*', 'db=1');
  rig.run(...line.split(' '));
  rig.settle();
  expect(rig.info('compressed_list_nodes')).toBe('0');
});

test('a push that creates a plain list starts no pass', () => {
  const rig = withBacklog('~*blind');
  rig.run('LPUSH', '{a}blind', ...Array.from({ length: 5 }, (_, n) => page(n, 9000)));
  expect(rig.info('compression_converting')).toBe('0');
});

test('a list that must become plain waits for room in a full server, unless that evicts', () => {
  const rig = withBacklog();
  rig.run('CONFIG', 'SET', 'maxmemory', usedBytes(rig) + 20_000);
  rig.run('ACL', 'SETUSER', 'producer', '~*');
  rig.settle();
  expect([rig.info('compression_converting'), rig.resume()]).toEqual(['1', false]);
  const nodes = Number(rig.info('compressed_list_nodes'));
  rig.run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru');
  rig.settle();
  expect(Number(rig.info('compressed_list_nodes'))).toBeLessThan(nodes);
  rig.run('CONFIG', 'SET', 'maxmemory', 0);
  rig.settle();
  expect([isPlain(rig, '{a}open'), rig.info('compression_converting')]).toEqual([true, '0']);
});
