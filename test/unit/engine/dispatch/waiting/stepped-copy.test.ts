/**
 * Runs a cross-shard RENAME or COPY of a large value one step at a time, with other events between the steps. A Raft
 * follower applies the journals, and must always have the leader's data.
 */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ERR } from '../../../../../src/engine/api/errors.ts';
import { MISSING_PARTS } from '../../../../../src/engine/api/records/part-records.ts';
import { ShardMaintenance } from '../../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { MODE } from '../../../../../src/features/raft/raft-memory.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { JournalWords } from '../../../../../src/storage/journal/journal-memory.ts';
import { dataTypeOf } from '../../../../../src/storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../../../../src/storage/keyspace/entry.ts';
import { DIGEST_BYTES, mixInto } from '../../../../../src/storage/keyspace/value-digest.ts';
import { INTEREST, OPEN_PARTS, SHARD, STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { FAR_FUTURE_MS, type Words } from '../../../../support/mixed-values.ts';
import { DataRig } from '../../../features/raft/data-rig.ts';
import { type RigClient, WorkerRig } from '../worker-rig.ts';

/** The key `b` is in shard 0, and `a` in shard 1. */
const SHARDS = { first: 0, end: 2 };
const OK = '+OK\r\n';
const COUNT = 3000;
const text = (n: number, bytes = 500): string => String(n).padEnd(bytes, 'abcdefg');
const times = <T>(count: number, make: (n: number) => T): T[] => Array.from({ length: count }, (_, n) => make(n));
const fields = (): Words => times(COUNT, (n) => [`f${n}`, text(n, n % 100 === 0 ? 20_000 : 400)]).flat();

const VALUES = {
  string: () => [['SET', 'b', text(1, 1_500_000)]],
  list: () => [['RPUSH', 'b', ...times(COUNT, text), text(1, 700_000)]],
  set: () => [['SADD', 'b', ...times(COUNT, text), ...times(COUNT, String)]],
  'sorted set': () => [['ZADD', 'b', ...times(2 * COUNT, (n) => [n % 7, text(n, n % 600)]).flat()]],
  hash: () => [['HSET', 'b', ...fields()]],
  'hash with expiry times': () => [
    ['HSET', 'b', ...fields()],
    ['HPEXPIREAT', 'b', FAR_FUTURE_MS, 'FIELDS', 2, 'f0', 'f1'],
  ],
  stream: () => [
    ...times(COUNT, (n) => ['XADD', 'b', `${n}-1`, 'f', text(n)]),
    ['XGROUP', 'CREATE', 'b', 'g', 0],
    ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'b', '>'],
  ],
  array: () => [['ARINSERT', 'b', ...times(COUNT, (n) => text(n))]],
  'JSON document': () => [
    ['JSON.SET', 'b', '$', '[]'],
    ['JSON.ARRAPPEND', 'b', '$', ...times(COUNT, (n) => `"${text(n)}"`)],
  ],
  'Bloom filter': () => [
    ['BF.RESERVE', 'b', 0.001, 1e6],
    ['BF.MADD', 'b', ...times(COUNT, String)],
  ],
  'vector set': () =>
    times(100, (n) => ['VADD', 'b', 'VALUES', 2, n, 1, `e${n}`, 'SETATTR', `{"a":"${text(n, 15_000)}"}`]),
} satisfies Record<string, () => Words[]>;

/** Returns the digest, the encoding and the expiry time of each key. */
function contents({ worker }: DataRig): Record<string, string> {
  const found: Record<string, string> = {};
  for (const ks of worker.access.spaces)
    ks.forEach(0, (h) => {
      const digest = Buffer.alloc(DIGEST_BYTES);
      const isString = ks.typeOf(h) === TYPE_STRING;
      if (isString) {
        ks.value(h);
        mixInto(digest, ks.vBuf.subarray(ks.vStart, ks.vEnd));
      } else dataTypeOf(ks.typeOf(h)).digest(digest, ks, h);
      ks.key(h);
      found[ks.kBuf.toString('latin1', ks.kStart, ks.kEnd)] =
        `${digest.toString('hex')} ${isString || ks.encodingOf(h)} ${ks.expiryOf(h)}`;
    });
  return found;
}

class Pair {
  readonly leader = new DataRig(MODE.leading, SHARDS.end);
  readonly follower = new DataRig(MODE.following, SHARDS.end);
  readonly worker = this.leader.worker;
  /** The log entries since the value was written. */
  readonly entries: Buffer[] = [];

  constructor(commands: Words[] = VALUES.list()) {
    for (const words of commands) expect(this.leader.send(...words)![0]).not.toBe('-');
    this.replicate();
    this.entries.length = 0;
    // Each time slice ends after a step or two.
    let uptimeMs = 0;
    this.leader.rig.uptimeMs = () => (uptimeMs += 0.6);
  }

  /** Sends a command that must wait, from a new client. */
  begin(...words: Words): RigClient {
    const client = this.worker.connect();
    expect(this.worker.send(client, ...words)).toBeNull();
    return client;
  }

  replicate(): void {
    const entry = this.leader.cut();
    if (entry === null) return;
    this.entries.push(entry);
    this.leader.commit();
    expect(this.follower.apply(entry, SHARDS)).toBe(true);
  }

  stepUntil(isDone: () => boolean): void {
    for (let steps = 0; !isDone(); steps++) {
      if (steps > 10_000) throw new Error('no progress');
      this.worker.dispatcher.poll();
      this.replicate();
    }
  }

  stepInto(phase: 'building' | 'journalling'): void {
    const { arena } = this.worker.access.spaces[1];
    const { length } = this.entries;
    this.stepUntil(() => (phase === 'building' ? arena.liveBytes() > 300_000 : this.entries.length > length + 3));
  }

  get isLocked(): boolean {
    return (this.worker.access.headers[0].i32[SHARD.interest] & INTEREST.locks) !== 0;
  }

  /** Returns the client's reply, after asserting that the command has left nothing behind. */
  finish(client: RigClient): string {
    this.stepUntil(() => this.worker.dispatcher.isIdle);
    const { executor, access } = this.worker;
    const own = { executor, owns: () => true, isAbandoned: () => false };
    const maintenance = new ShardMaintenance({ ...access, ...own, uptimeMs: () => 0 });
    do maintenance.tick(this.leader.rig.nowMs);
    while (access.spaces.some((ks) => ks.hasDropped));
    this.replicate();
    expect(contents(this.follower)).toEqual(contents(this.leader));
    for (const { worker } of [this.leader, this.follower])
      expect(worker.access.headers[1].i32[SHARD.openParts]).toBe(OPEN_PARTS.none);
    expect(this.isLocked).toBe(false);
    let keyBytes = 0;
    for (const ks of access.spaces) ks.forEach(0, (h) => (keyBytes += ks.memoryOf(h, 0)));
    expect(executor.memory.dataBytes()).toBe(access.liveBytes());
    expect(access.liveBytes() - keyBytes).toBeLessThan(100_000);
    return client.replies[0];
  }
}

test.each(Object.entries(VALUES))(
  'RENAME of a large %s is journalled in small entries, and takes effect only with the last entry',
  (_, value) => {
    const pair = new Pair([...value(), ['PEXPIREAT', 'b', FAR_FUTURE_MS], ['SET', 'a', 'old']]);
    const before = contents(pair.leader);
    const client = pair.begin('RENAME', 'b', 'a');
    pair.stepUntil(() => pair.entries.length > 1);
    expect([contents(pair.leader), contents(pair.follower)]).toEqual([before, before]);
    expect(pair.follower.worker.access.headers[1].i32[SHARD.openParts]).toBe(OPEN_PARTS.unowned);
    expect(pair.finish(client)).toBe(OK);
    expect(contents(pair.leader)).toEqual({ a: before['b'] });
    expect(Math.max(...pair.entries.map(({ length }) => length))).toBeLessThan(600_000);
  },
);

test('a copy that gets no memory for its key names fails with OOM, and the next one succeeds', () => {
  const pair = new Pair();
  const before = contents(pair.leader);
  const client = pair.begin('RENAME', 'b', 'a');
  const copyOwned = vi.spyOn(Args.prototype, 'copyOwned').mockImplementation(() => {
    throw new RangeError('Array buffer allocation failed');
  });
  onTestFinished(() => copyOwned.mockRestore());
  expect(pair.finish(client)).toBe(`-${ERR.NO_BUFFER}\r\n`);
  copyOwned.mockRestore();
  expect(contents(pair.leader)).toEqual(before);
  expect(pair.worker.access.copyLock.mine()).toBe(false);
  expect(pair.finish(pair.begin('RENAME', 'b', 'a'))).toBe(OK);
});

test('the table and the tree of a copied sorted set are consistent', () => {
  const pair = new Pair(VALUES['sorted set']());
  expect(pair.finish(pair.begin('COPY', 'b', 'a'))).toBe(':1\r\n');
  const ks = pair.worker.access.spaces[1];
  ks.forEach(0, (h) => ks.values.sortedSets.index.check(ks.structure(h)));
  expect(pair.leader.send('ZSCORE', 'a', text(9, 9))).toBe('$1\r\n2\r\n');
});

describe.each(['building', 'journalling'] as const)('while the copy is %s', (phase) => {
  function begun(name = 'RENAME', commands: Words[] = VALUES.list()) {
    const pair = new Pair(commands);
    const before = contents(pair.leader);
    const client = pair.begin(name, 'b', 'a');
    pair.stepInto(phase);
    return { pair, client, before, leader: pair.leader };
  }

  test('only writes to the source wait', () => {
    const { pair, client, leader } = begun();
    expect(leader.send('LLEN', 'b')).toBe(`:${COUNT + 1}\r\n`);
    expect(leader.send('MSET', '{a}x', 1, '{b}x', 2, 'a', 3)).toBe(OK);
    const writer = pair.begin('RPUSH', 'b', 'late');
    expect([pair.finish(client), writer.replies[0], leader.send('LLEN', 'a')]).toEqual([
      OK,
      ':1\r\n',
      `:${COUNT + 1}\r\n`,
    ]);
  });

  const SCRIPTS: Record<string, (code: string) => Words[]> = {
    'that publishes': (code) => [['EVAL', `redis.call('INCR', 'runs') redis.call('PUBLISH', 'c', 'm') ${code}`, 0]],
    'in EXEC': (code) => [['MULTI'], ['EVAL', `redis.call('INCR', 'runs') ${code}`, 0], ['EXEC']],
  };

  test.each(Object.keys(SCRIPTS))('a script %s does not wait, and its write to the source is copied', (form) => {
    const { pair, client, leader } = begun();
    const run = (code: string) =>
      SCRIPTS[form](code)
        .map((words) => leader.send(...words))
        .at(-1);
    expect(run("return redis.call('SET', '{b}x', 1)")).toContain(OK);
    expect(pair.worker.access.headers[0].i32[SHARD.hasCopySourceChanged]).toBe(0);
    // This write changes neither the entry's handle nor the element count.
    expect(run("return redis.call('LSET', 'b', 0, 'new')")).toContain(OK);
    expect(pair.finish(client)).toBe(OK);
    expect([leader.send('LINDEX', 'a', 0), leader.send('GET', 'runs')]).toEqual(['$3\r\nnew\r\n', '$1\r\n2\r\n']);
  });

  test.each(Object.keys(SCRIPTS))('a script %s can flush the source', (form) => {
    const { pair, client, leader } = begun();
    for (const words of SCRIPTS[form]("redis.call('FLUSHALL')")) leader.send(...words);
    expect(pair.finish(client)).toBe(`-${ERR.NO_SUCH_KEY}\r\n`);
  });

  test('RENAMENX does not overwrite a destination that was created in the meantime', () => {
    const { pair, client, leader, before } = begun('RENAMENX');
    leader.send('SET', 'a', 'new');
    expect([pair.finish(client), leader.send('STRLEN', 'a')]).toEqual([':0\r\n', ':3\r\n']);
    expect(contents(leader)['b']).toBe(before['b']);
  });

  test('killing the client cancels the command and leaves the data unchanged', () => {
    const { pair, client, leader, before } = begun();
    client.session.peer = null;
    pair.finish(client);
    expect(contents(leader)).toEqual(before);
  });

  test('a source that expires is not renamed', () => {
    const { pair, client, leader } = begun('RENAME', [...VALUES.list(), ['PEXPIRE', 'b', 10]]);
    leader.rig.nowMs += 20;
    expect(leader.send('EXISTS', 'b')).toBe(':0\r\n');
    expect(pair.finish(client)).toBe(`-${ERR.NO_SUCH_KEY}\r\n`);
  });

  test('a pause releases the key lock, and the command runs after the pause', () => {
    const { pair, client, leader, before } = begun();
    pair.worker.access.setState(STATE.pausedWrites, true);
    pair.stepUntil(() => !pair.isLocked);
    expect(contents(leader)).toEqual(before);
    pair.worker.access.setState(STATE.pausedWrites, false);
    expect(pair.finish(client)).toBe(OK);
  });

  test('maxmemory does not count the copy', () => {
    const { executor, access } = begun().pair.worker;
    expect(executor.memory.dataBytes()).toBe(access.spaces[0].arena.liveBytes());
  });

  test('the command finishes even if the copy is invalidated after every step', () => {
    const { pair, client, leader, before } = begun();
    pair.stepUntil(() => {
      pair.worker.access.renewGeneration();
      return client.replies.length > 0;
    });
    expect([pair.finish(client), contents(leader)]).toEqual([OK, { a: before['b'] }]);
  });
});

test('all parts are written again after the journal has moved to a new file', () => {
  const pair = new Pair();
  const client = pair.begin('COPY', 'b', 'a');
  pair.stepInto('journalling');
  const words = new JournalWords(pair.leader.memory, 1);
  words.i32[words.salt]++;
  pair.entries.length = 0;
  pair.finish(client);
  const reader = new DataRig(MODE.following, SHARDS.end);
  for (const entry of pair.entries) reader.apply(entry, SHARDS);
  expect(contents(reader)).toEqual({ a: contents(pair.leader)['b'] });
});

test('applying the end record of a copy fails if one of its parts is missing', () => {
  const pair = new Pair();
  pair.finish(pair.begin('COPY', 'b', 'a'));
  const reader = new DataRig(MODE.following, SHARDS.end);
  expect(() => pair.entries.toSpliced(3, 1).map((entry) => reader.apply(entry, SHARDS))).toThrow(MISSING_PARTS);
});

test('no further parts are written while the journal is behind', () => {
  const pair = new Pair();
  const client = pair.begin('COPY', 'b', 'a');
  for (let i = 0; i < 20; i++) pair.leader.rig.poll();
  const journal = pair.leader.journals[1];
  expect((journal.head() - journal.written()) / 2 ** 20).toBeCloseTo(1, 1);
  expect(pair.finish(client)).toBe(':1\r\n');
});

test('the command fails and changes nothing if the journal has no memory for a part', () => {
  const pair = new Pair();
  const client = pair.begin('RENAME', 'b', 'a');
  pair.stepInto('journalling');
  pair.leader.journals[1].reserve = () => false;
  expect([pair.finish(client), Object.keys(contents(pair.leader))]).toEqual([`-${ERR.OOM}\r\n`, ['b']]);
});

test('the command finishes even if a pause cancels each of its copies', () => {
  const pair = new Pair();
  const client = pair.begin('RENAME', 'b', 'a');
  pair.stepUntil(() => {
    pair.worker.access.setState(STATE.pausedWrites, pair.isLocked);
    return client.replies.length > 0;
  });
  expect(pair.finish(client)).toBe(OK);
});

test('the AOF does not grow during a pause, even if a copy has left parts without an end', () => {
  const rig = new WorkerRig({ workers: 1, shards: 2 });
  const { access, executor } = rig.workers[0];
  const maintenance = new ShardMaintenance({
    ...access,
    executor,
    owns: () => true,
    isAbandoned: () => false,
    uptimeMs: () => 0,
  });
  access.headers[1].i32[SHARD.openParts] = OPEN_PARTS.unowned;
  access.setState(STATE.pausedWrites, true);
  maintenance.tick(rig.nowMs);
  expect(rig.journals[1].records).toBe(0);
  access.setState(STATE.pausedWrites, false);
  maintenance.tick(rig.nowMs);
  expect(rig.journals[1].records).toBe(1);
  expect(access.headers[1].i32[SHARD.openParts]).toBe(OPEN_PARTS.none);
});

test('a queued copy does not measure its value again while it waits', () => {
  const pair = new Pair();
  const clients = times(3, (n) => pair.begin('COPY', 'b', `{a}${n}`));
  pair.stepInto('building');
  const measure = vi.spyOn(pair.worker.access.spaces[0], 'memoryOf');
  pair.stepInto('journalling');
  expect(measure).toHaveBeenCalledTimes(0);
  expect(clients.map((client) => pair.finish(client))).toEqual(times(3, () => ':1\r\n'));
});

test('large copies alternate between workers, also after a waiting client has disconnected', () => {
  const rig = new WorkerRig({ workers: 3, shards: 2 });
  let uptimeMs = 0;
  rig.uptimeMs = () => uptimeMs++;
  const clients = [0, 0, 1, 2].map((number, n) => {
    const worker = rig.workers[number];
    const client = worker.connect();
    worker.send(client, 'RPUSH', `{b}${n}`, ...times(1000, text));
    worker.send(client, 'RENAME', `{b}${n}`, `{a}${n}`);
    return client;
  });
  const order = new Set<number>();
  for (let round = 0; round < 1000; round++) {
    for (const { dispatcher } of rig.workers) dispatcher.poll();
    clients[2].session.peer = null;
    for (const [n, { replies }] of clients.entries()) if (replies[1] === OK) order.add(n);
  }
  expect([...order]).toEqual([0, 3, 1]);
  expect(rig.workers.every(({ dispatcher }) => dispatcher.isIdle)).toBe(true);
});
