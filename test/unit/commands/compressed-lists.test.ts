/** Lists with list-compress-depth, through commands. list-value.test.ts compares them with arrays. */
import { beforeEach, expect, test } from 'vitest';
import { ERR } from '../../../src/engine/api/errors.ts';
import { WorkerRig } from '../engine/dispatch/worker-rig.ts';
import { InProcess, type InProcessOptions, WITH_DEBUG } from './in-process.ts';
import { keyInShard } from './seed-keys.ts';

const JOBS = 3000;
const job = (n: number): string =>
  `{"class":"Mailer","queue":"default","retry":true,"args":[${n}],"at":${1e12 + n * 7}}`;
const jobs = (count = JOBS): string[] => Array.from({ length: count }, (_, n) => job(n));
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

let server: InProcess;
const run = (...words: (string | number | Buffer)[]): string => server.run(...words);
const field = (text: string, name: string): number => Number(new RegExp(`\\b${name}:([\\d.]+)`).exec(text)![1]);
const info = (name: string): number => field(run('INFO', 'memory'), name);
const plainNodes = (key: string): number =>
  field(run('DEBUG', 'OBJECT', key), 'ql_nodes') - field(run('DEBUG', 'OBJECT', key), 'ql_compressed_nodes');
const memoryUsage = (...words: (string | number)[]): number => Number(run('MEMORY', 'USAGE', ...words).slice(1));

function start(depth: number, options: InProcessOptions = {}): void {
  server = new InProcess({ ...options, settings: { ...WITH_DEBUG, 'list-compress-depth': String(depth) } });
}

function payloadOf(key: string): Buffer {
  const reply = run('DUMP', key);
  return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
}

beforeEach(() => start(1));

test.each([1, 3])('%i nodes at each end stay plain while a backlog grows and drains', (depth) => {
  start(depth);
  for (const text of jobs()) run('LPUSH', 'q', text);
  for (let n = 0; n < JOBS / 2; n++) {
    if (n % 50 === 0) expect(plainNodes('q')).toBe(2 * depth);
    expect(run('RPOP', 'q')).toBe(bulk(job(n)));
  }
  run('LTRIM', 'q', 200, -200);
  expect([plainNodes('q'), run('DEBUG', 'CHECK')]).toEqual([2 * depth, '+OK\r\n']);
});

test('INFO and MEMORY USAGE show the saving, until the list is freed', () => {
  start(0);
  run('RPUSH', 'q', ...jobs());
  const [plainUsage, plainUsed] = [memoryUsage('q', 'SAMPLES', 0), info('used_memory_dataset')];
  start(1);
  run('RPUSH', 'q', ...jobs());
  const usage = memoryUsage('q', 'SAMPLES', 0);
  const saved = info('compressed_list_nodes_original_bytes') - info('compressed_list_nodes_bytes');
  expect([plainUsage - usage, plainUsed - info('used_memory_dataset')]).toEqual([saved, saved]);
  expect(info('compressed_list_nodes_ratio')).toBeGreaterThan(4);
  expect(memoryUsage('q') / usage).toBeCloseTo(1, 1);
  run('FLUSHALL');
  while (server.access.spaces[0].freeDropped(50));
  expect([info('compressed_list_nodes'), info('compressed_list_nodes_bytes')]).toEqual([0, 0]);
});

test('a payload does not show the compression, and RESTORE, COPY, RENAME and SORT compress their result', () => {
  start(0);
  run('RPUSH', 'q', ...jobs());
  const plain = payloadOf('q');
  start(1, { shards: 2 });
  const [first, second] = [keyInShard(server, 0, 'q'), keyInShard(server, 1, 'q')];
  run('RPUSH', first, ...jobs());
  expect(payloadOf(first).equals(plain)).toBe(true);
  for (const words of [
    ['RESTORE', second, 0, plain],
    ['COPY', first, second],
    ['SORT', first, 'BY', 'nosort', 'STORE', second],
    ['RENAME', first, second],
  ]) {
    run('DEL', second);
    run(...words);
    expect([plainNodes(second), payloadOf(second).equals(plain)], String(words[0])).toEqual([2, true]);
  }
});

test('reads change no block', () => {
  run('RPUSH', 'q', ...jobs());
  const { arena } = server.access.spaces[0];
  const { mutations } = arena;
  expect(run('LINDEX', 'q', 1500)).toBe(bulk(job(1500)));
  expect(run('LRANGE', 'q', 0, -1)).toBe(`*${JOBS}\r\n${jobs().map(bulk).join('')}`);
  expect(run('LPOS', 'q', job(1500), 'RANK', -1)).toBe(':1500\r\n');
  expect(run('SORT_RO', 'q', 'BY', 'nosort', 'DESC', 'LIMIT', 1000, 1)).toBe(`*1\r\n${bulk(job(1999))}`);
  payloadOf('q');
  expect(arena.mutations).toBe(mutations);
});

test('an element of up to 256 KiB is compressed, and a longer one stays plain', () => {
  const [long, longer] = [job(1).padEnd(262_000, job(2)), job(1).padEnd(263_000, job(2))];
  run('RPUSH', 'q', 'a', long, longer, long, 'b');
  expect(plainNodes('q')).toBe(3);
  run('LINSERT', 'q', 'BEFORE', long, 'c');
  expect(run('LREM', 'q', -1, long)).toBe(':1\r\n');
  for (const text of ['a', 'c', long, longer, 'b']) expect(run('LPOP', 'q') === bulk(text)).toBe(true);
});

test.each([
  ['%W~q* +@all', true],
  ['~q* +lpush', true],
  ['~* +@all -@list +lset', true],
  ['%W~q* %R~other* +@list', true],
  ['~q* +lpush +brpop', false],
  ['%W~q* %R~* +@list', false],
  ['%W~q* +set', false],
  ['%W~other* +@all', false],
])('with a user who has %s, a list stays plain: %s', (rules, staysPlain) => {
  run('ACL', 'SETUSER', 'producer', 'on', ...rules.split(' '));
  run('RPUSH', 'q', 'first');
  run('RPUSH', 'q', ...jobs());
  run('LINSERT', 'q', 'AFTER', job(1000), 'guess');
  run('LSET', 'q', 2000, 'guess');
  for (let n = 0; n < 200; n++) run('LMOVE', 'q', 'q', 'LEFT', 'RIGHT');
  run('RPUSH', 'source', ...jobs(400));
  run('LMOVEM', 'source', 'q', 'LEFT', 'LEFT', 'COUNT', 200, 'BULK');
  for (let n = 0; n < 200; n++) run('LMOVE', 'source', 'q', 'LEFT', 'LEFT');
  expect(field(run('DEBUG', 'OBJECT', 'q'), 'ql_compressed_nodes') === 0).toBe(staysPlain);
});

test('a server over its maxmemory pops, trims and removes', () => {
  run('RPUSH', 'q', ...jobs());
  run('CONFIG', 'SET', 'maxmemory', 1);
  expect(run('RPUSH', 'q', 'a')).toBe(`-${ERR.OVER_MAXMEMORY}\r\n`);
  expect([run('LREM', 'q', 0, job(2000)), run('LTRIM', 'q', 0, 1499)]).toEqual([':1\r\n', '+OK\r\n']);
  for (let n = 0; n < 1500; n++) expect(run('LPOP', 'q')).toBe(bulk(job(n)));
});

test('many lists can be drained side by side although no memory is left for their expanded nodes', () => {
  start(1, { arenaBytes: 2 ** 25 });
  const queues = Array.from({ length: 400 }, (_, n) => `q${n}`);
  const backlog = Array.from({ length: 26 }, (_, n) => job(n).padEnd(1000, '.'));
  for (const queue of queues) run('RPUSH', queue, ...backlog.slice(1));
  for (const queue of queues) run('LPUSH', queue, backlog[0]);
  const filler = 'x'.repeat(20_000);
  for (let n = 0; run('SET', n, filler) === '+OK\r\n';) n++;
  for (const text of backlog)
    for (const queue of queues) if (run('LPOP', queue) !== bulk(text)) throw new Error(`${queue} is stuck`);
  expect(info('compressed_list_nodes')).toBe(0);
});

test('LREM changes nothing if it gets no memory for one of its nodes', () => {
  run('RPUSH', 'q', ...jobs().map((text, n) => (n % 50 === 0 ? 'wanted' : text)));
  const { arena } = server.access.spaces[0];
  const state = (): unknown[] => [server.digest(), arena.liveBytes(), info('compressed_list_nodes_bytes')];
  const before = state();
  server.effects();
  const reserve = arena.reserve.bind(arena);
  let granted = 20;
  arena.reserve = (...sizes) => granted-- > 0 && reserve(...sizes);
  expect(run('LREM', 'q', 0, 'wanted')).toBe(`-${ERR.OOM}\r\n`);
  expect([state(), server.effects()]).toEqual([before, []]);
  arena.reserve = reserve;
  expect([run('LREM', 'q', 0, 'wanted'), plainNodes('q')]).toEqual([`:${JOBS / 50}\r\n`, 2]);
});

test('the rollback of a script restores the compressed nodes and their totals', () => {
  const rig = new WorkerRig({ shards: 2 });
  rig.settings.change(
    () =>
      new Map([
        ['enable-debug-command', 1],
        ['list-compress-depth', 1],
      ]),
  );
  const [worker] = rig.workers;
  const [client, reader] = [worker.connect(), worker.connect()];
  const [queue, other] = [rig.keyOf(0), rig.keyOf(1)];
  worker.send(client, 'RPUSH', queue, ...jobs());
  const { arena, values } = rig.outside.spaces[0];
  const state = (): unknown[] => [
    worker.send(reader, 'DUMP', queue),
    [arena.liveBytes(), values.compressedNodes.values, values.compressedNodes.savedBytes],
  ];
  const before = state();
  const script = `
    redis.call('LPOP', KEYS[1], 500)
    redis.call('LREM', KEYS[1], 0, ARGV[2])
    redis.call('LINSERT', KEYS[1], 'AFTER', ARGV[3], ARGV[2])
    return redis.call('INCR', ARGV[1])`;
  rig.outside.latches[1].tryAcquire();
  expect(worker.send(client, 'EVAL', script, '1', queue, other, job(1000), job(2000))).toBe(null);
  rig.outside.latches[1].release();
  expect(state()).toEqual(before);
  rig.poll();
  expect(worker.send(reader, 'LPOS', queue, job(1000))).toBe(':1500\r\n');
  expect(worker.send(reader, 'DEBUG', 'CHECK')).toBe('+OK\r\n');
});
