/**
 * Compares a server in which defragmentation moves every block with a server that receives the same commands and moves
 * nothing.
 */
import { expect, test } from 'vitest';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { MAX_SMALL_BYTES } from '../../../../native-free-shm/memory/size-classes.ts';
import { VersionView } from '../../../../native-free-shm/snapshots/block-versions.ts';
import { type BlockView, LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { SnapshotView } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';
import { countByRules } from '../../../../src/server/persistence/memory-rule-switch.ts';
import { DefragPass } from '../../../../src/storage/keyspace/defrag-pass.ts';
import {
  TYPE_HASH,
  TYPE_LIST,
  TYPE_SET,
  TYPE_SORTED_SET,
  TYPE_STREAM,
} from '../../../../src/storage/keyspace/entry.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { EXACT_DIALECT } from '../../../../src/storage/keyspace/rdb/dialects.ts';
import { RdbValueWriter } from '../../../../src/storage/keyspace/rdb/rdb-value-writer.ts';
import { RdbWriter } from '../../../../src/storage/types/encodings/rdb-writer.ts';
import { SET_ENCODING } from '../../../../src/storage/types/sets/set-value.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { InProcess, WITH_DEBUG } from '../../commands/in-process.ts';

type Words = (string | number)[];

const seed = seedOf('DEFRAG_SEED');
const DATABASES = 2;
/** Small limits give many nodes with little data. */
const SETTINGS = {
  ...WITH_DEBUG,
  'list-max-listpack-size': '2',
  'list-compress-depth': '1',
  'stream-node-max-entries': '2',
  'hash-max-listpack-entries': '16',
  'maxmemory-policy': 'allkeys-lfu',
};

const range = (length: number): number[] => Array.from({ length }, (_, n) => n);

function newServer(): InProcess {
  return new InProcess({ databases: DATABASES, hasSlotIndex: true, settings: SETTINGS });
}

/**
 * Makes defragmentation move every slab block. The old location is reused immediately, so a stale handle reads
 * different bytes.
 */
function moveEverything({ arena }: Keyspace): void {
  arena.isInSparseSlab = (handle) => arena.blockBytes(handle) <= MAX_SMALL_BYTES;
}

/** Returns the commands that make a value of each type with `size` elements. */
function valuesOf(name: number, size: number): Words[] {
  const members = range(size).map((n) => `m${n}`);
  const stream = `x${name}`;
  return [
    ['SET', `v${name}`, 'v'.repeat(size * 20), 'PX', 1_000_000 + size],
    ['RPUSH', `l${name}`, ...members.map((member) => member.repeat(20))],
    ['SADD', `i${name}`, ...range(size)],
    ['SADD', `s${name}`, ...members],
    ['ZADD', `z${name}`, ...members.flatMap((member, n) => [n % 3, member])],
    ['HSET', `h${name}`, ...members.flatMap((member) => [member, member])],
    ['HSET', `t${name}`, 'long', 'v'.repeat(5000), ...members.flatMap((member) => [member, member])],
    ['HPEXPIRE', `t${name}`, 1_000_000, 'FIELDS', size, 'long', ...members.slice(1)],
    ...range(size).map((n) => ['XADD', stream, 'IDMP', `p${n % 30}`, `id${n}`, '*', 'f', n]),
    ...range(2).map((group) => ['XGROUP', 'CREATE', stream, `g${group}`, 0]),
    ...range(30).map((n) => ['XREADGROUP', 'GROUP', `g${n % 2}`, `c${n}`, 'COUNT', 2 * n + 1, 'STREAMS', stream, '>']),
    ['XREADGROUP', 'GROUP', 'g0', 'c0', 'COUNT', 1, 'CLAIM', 0, 'STREAMS', stream, '>'],
  ];
}

function fill(server: InProcess): void {
  const strings = range(300).map((n) => ['SET', `{${n % 2}}${n}`, n, ...(n % 3 === 0 ? ['PX', 500_000 + n] : [])]);
  const elsewhere = [['SELECT', 1], ...valuesOf(0, 20), ['SELECT', 0]];
  for (const words of [...strings, ...valuesOf(0, 2), ...valuesOf(1, 400), ...elsewhere])
    expect(server.run(...words)).not.toMatch(/^-/);
}

function randomCommand(choice: SeededChoice): Words {
  const key = (types: string): string => `${choice.one([...types])}${choice.between(0, 1)}`;
  const member = (): string => `m${choice.between(0, 500)}`;
  const group = `g${choice.between(0, 1)}`;
  const consumer = `c${choice.between(0, 30)}`;
  const count = choice.between(1, 8);
  if (choice.chance(0.004)) return ['COPY', key('vliszhtx'), key('vliszhtx'), 'DB', choice.between(0, 1), 'REPLACE'];
  if (choice.chance(0.002)) return ['SWAPDB', 0, 1];
  return choice.one<Words>([
    ['SET', `{0}${choice.between(0, 400)}`, 'v'.repeat(choice.between(0, 6000)), 'PX', 700_000],
    ['DEL', `{0}${choice.between(0, 400)}`],
    ['PEXPIRE', key('vliszhtx'), 900_000 + count],
    ['PERSIST', key('vliszhtx')],
    [choice.one(['LPUSH', 'RPUSH']), key('l'), ...range(count).map(member)],
    [choice.one(['LPOP', 'RPOP']), key('l'), count],
    ['LINSERT', key('l'), 'AFTER', member(), 'v'.repeat(count * 20)],
    ['LREM', key('l'), 0, member()],
    [choice.one(['SADD', 'SREM']), key('s'), member()],
    ['ZADD', key('z'), count, member()],
    ['ZREM', key('z'), member()],
    ['HSET', key('ht'), member(), 'v'.repeat(choice.one([1, 40, 5000]))],
    ['HDEL', key('ht'), member()],
    ['HPEXPIRE', key('t'), 800_000 + count, 'FIELDS', 1, member()],
    ['XADD', key('x'), 'IDMP', `p${count}`, member(), 'MAXLEN', 420, '*', 'f', 'v'],
    ['XREADGROUP', 'GROUP', group, consumer, 'COUNT', count, 'STREAMS', key('x'), '>'],
    ['XAUTOCLAIM', key('x'), group, consumer, 0, 0, 'COUNT', count],
    choice.chance(0.1) ? ['XGROUP', 'DELCONSUMER', key('x'), group, consumer] : ['XPENDING', key('x'), group],
  ]);
}

/**
 * Returns each key with its expiry time and all of its value. Unlike a digest, this includes the groups and producers
 * of streams.
 */
function contentsOf(view: BlockView, roots: Int32Array): string[] {
  const walk = new TableWalk(view.another());
  const writer = new RdbValueWriter(view.another(), new RdbWriter(), undefined);
  writer.dialect = EXACT_DIALECT;
  writer.out.packs = false;
  const lines: string[] = [];
  for (let db = 0; db < DATABASES; db++) {
    walk.start(roots[db] as Handle);
    for (let h = walk.next(); h !== 0; h = walk.next()) {
      writer.entry(h);
      const head = `${db} ${writer.keyBuf.toString('latin1', writer.keyStart, writer.keyEnd)} ${writer.expiry}`;
      writer.out.clear();
      writer.rdbType();
      writer.begin();
      while (writer.step(1000));
      lines.push(`${head} ${writer.out.buf.toString('latin1', 0, writer.out.pos)}`);
    }
  }
  return lines;
}

function liveContents(ks: Keyspace): string[] {
  return contentsOf(new LiveView(ks.arena), ks.roots);
}

function checkValue(ks: Keyspace, h: Handle): void {
  const { lists, sets, sortedSets, hashes, streams } = ks.values;
  const [type, root, encoding] = [ks.typeOf(h), ks.structure(h), ks.encodingOf(h)];
  if (type === TYPE_LIST) lists.check(root, encoding);
  else if (type === TYPE_SET && encoding === SET_ENCODING.table) sets.table.check(root);
  else if (type === TYPE_SORTED_SET) sortedSets.check(root, encoding);
  else if (type === TYPE_HASH) hashes.check(root, encoding);
  else if (type === TYPE_STREAM) streams.check(root);
}

/** Throws if the arena, or any structure in it, is damaged. */
function checkAll(server: InProcess): void {
  const [ks] = server.access.spaces;
  checkMemory(server.shared.shards[0].arena);
  for (let db = 0; db < DATABASES; db++) {
    const entries = new Set<Handle>();
    ks.table.check(ks.root(db));
    ks.forEach(db, (h) => entries.add(h));
    ks.expiries.check(db);
    for (let position = 0; position < ks.expiries.count(db); position++)
      if (!entries.has(ks.expiries.entryAt(db, position))) throw new Error('the heap has an entry that is no key');
    ks.fieldExpiries.check(db);
    for (const h of entries) checkValue(ks, h);
    ks.slots!.check(db, entries);
  }
}

function wholePass(ks: Keyspace, budget = 16): DefragPass {
  const pass = new DefragPass(ks);
  while (pass.step(budget));
  return pass;
}

test(`commands and open snapshots see no difference between the steps (replay: DEFRAG_SEED=${seed})`, () => {
  const [server, twin] = [newServer(), newServer()];
  const [[ks], [twinKs]] = [server.access.spaces, twin.access.spaces];
  const [snapshot] = server.access.snapshots;
  const [versions] = server.access.versions;
  const choice = new SeededChoice(seed);
  for (const one of [server, twin]) fill(one);
  moveEverything(ks);
  let pass = new DefragPass(ks);
  let passes = 0;
  for (let round = 1; round <= 6; round++) {
    const [before, roots] = [liveContents(ks), ks.roots.slice()];
    const [hasFile, hasReader] = [round % 2 === 0, round % 3 === 0];
    if (hasFile) snapshot.begin();
    const reader = hasReader ? versions.beginSnapshot(round, 2 ** 28) : 0;
    for (let i = 0; i < 300; i++) {
      const words = randomCommand(choice);
      expect(server.run(...words), words[0] as string).toBe(twin.run(...words));
      if (pass.step(choice.between(1, 150))) continue;
      pass = new DefragPass(ks);
      passes++;
    }
    if (hasFile) expect(contentsOf(new SnapshotView(ks.arena, snapshot), roots)).toEqual(before);
    if (hasReader) expect(contentsOf(new VersionView(versions.blocks, round), roots)).toEqual(before);
    if (hasFile) snapshot.end();
    if (hasReader) versions.blocks.end(reader);
    while (versions.blocks.collect(1000) || snapshot.clear(1000));
    checkAll(server);
    expect(server.digest()).toBe(twin.digest());
    expect(liveContents(ks)).toEqual(liveContents(twinKs));
    expect(ks.arena.liveBytes()).toBe(twinKs.arena.liveBytes());
  }
  expect(passes).toBeGreaterThan(3);
  expect(server.effects()).toEqual(twin.effects());
  server.run('FLUSHALL');
  while (ks.freeDropped(1000));
  expect(checkMemory(server.shared.shards[0].arena).liveBlocks).toBe(0);
});

test('a pass in short steps visits every block, except the root blocks of the databases', () => {
  const server = newServer();
  const [ks] = server.access.spaces;
  fill(server);
  const unseen = new Set<Handle>();
  checkMemory(server.shared.shards[0].arena, (handle) => unseen.add(handle));
  ks.arena.isInSparseSlab = (handle) => unseen.delete(handle) && false;
  const pass = new DefragPass(ks);
  let longest = 0;
  for (let more = true; more;) {
    const { misses } = pass.mover;
    more = pass.step(1);
    longest = Math.max(longest, pass.mover.misses - misses);
  }
  // A database has a table and two heaps, each with a root and a page, and the directory of its slots.
  expect(unseen.size).toBe(DATABASES * 7);
  expect([pass.keyHits, pass.keyMisses]).toEqual([0, ks.count(0) + ks.count(1)]);
  expect(longest).toBeLessThan(150);
});

test('a step ends inside a leaf of a sorted set, because each member that moves can change another page of its table', () => {
  const server = newServer();
  const [ks] = server.access.spaces;
  server.run('ZADD', 'z', ...range(400).flatMap((n) => [n, `m${n}`]));
  moveEverything(ks);
  const pass = new DefragPass(ks);
  let most = 0;
  for (let more = true; more;) {
    const { hits } = pass.mover;
    more = pass.step(16);
    most = Math.max(most, pass.mover.hits - hits);
  }
  expect(pass.mover.hits).toBeGreaterThan(400);
  expect(most).toBeLessThan(16);
  checkAll(server);
});

test('a move is no change for WATCH, versions, the journal, usage or memory rules', () => {
  const server = newServer();
  const [ks] = server.access.spaces;
  fill(server);
  countByRules(server.access, 'h* 0 noeviction');
  const keys = [...'vliszhtx'].map((type) => `${type}1`);
  const facts = () => [
    keys.map((key) => [server.run('OBJECT', 'VERSION', key), server.run('OBJECT', 'FREQ', key)]),
    [ks.accounts.bytesOf(0), ks.accounts.bytesOf(-1), ks.slots!.bytes],
  ];
  server.run('WATCH', ...keys);
  const before = facts();
  expect(JSON.stringify(before)).not.toContain('ERR');
  server.effects();
  moveEverything(ks);
  expect(wholePass(ks).keyHits).toBe(ks.count(0) + ks.count(1));
  expect(facts()).toEqual(before);
  expect(server.effects()).toEqual([]);
  server.run('MULTI');
  expect(server.run('EXEC')).toBe('*0\r\n');
});

test.each<[string, Words]>([
  ['popped', ['LPOP', 'l', 390]],
  ['trimmed off', ['LTRIM', 'l', -10, -1]],
  ['replaced', ['LSET', 'l', 20, 'v'.repeat(300)]],
])('a pass continues in a list whose next node was %s', (_, words) => {
  const server = newServer();
  const [ks] = server.access.spaces;
  server.run('RPUSH', 'l', ...range(400));
  const pass = new DefragPass(ks);
  for (let node = 0; node < 10; node++) pass.step(1);
  expect(server.run(...words)).not.toMatch(/^-/);
  ks.forEach(0, (h) => checkValue(ks, h));
  const before = liveContents(ks);
  while (ks.freeDropped(1000));
  moveEverything(ks);
  while (pass.step(1));
  expect(pass.mover.hits).toBeGreaterThan(0);
  expect(liveContents(ks)).toEqual(before);
  checkMemory(server.shared.shards[0].arena);
});

test.each<[string, (ks: Keyspace) => void]>([
  ['the heap of expiry times', (ks) => (ks.expiries.moved = () => {})],
  ['the heap of hashes with expiring fields', (ks) => (ks.fieldExpiries.moved = () => {})],
  ['the heap of the fields of a hash', (ks) => (ks.values.hashes.fields.heap.moved = () => {})],
  ['the index by slot', (ks) => (ks.slots!.replace = () => {})],
  ['the table of a sorted set', (ks) => (ks.values.sortedSets.index.table.replace = () => {})],
  ['the order of time of pending entries', (ks) => (ks.values.streams.groups.pending.byTime.replace = () => {})],
])('the checks find a planted fault: %s is not updated', (_, plant) => {
  const server = newServer();
  const [ks] = server.access.spaces;
  fill(server);
  moveEverything(ks);
  wholePass(ks);
  checkAll(server);
  plant(ks);
  wholePass(ks);
  expect(() => checkAll(server)).toThrow();
});
