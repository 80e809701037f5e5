/**
 * Tests blocked clients across several workers and shards in one thread: who is served, when, and what is cleaned up.
 */
import { afterEach, expect, test } from 'vitest';
import { INTEREST, SHARD } from '../../../../../src/storage/shard/shared-memory.ts';
import { type RigClient, type RigWorker, WorkerRig } from '../worker-rig.ts';

let rig: WorkerRig;

afterEach(() => {
  // No client may still be blocked, and no waiter state may be left.
  for (const worker of rig.workers) worker.server.cleanup.work();
  for (const queues of rig.workers[0].blocked.queues) {
    const { table } = queues;
    expect([queues.waiterCount(), queues.keyCount(), queues.endCount(), table.liveEntries()]).toEqual([0, 0, 0, 0]);
    expect(table.header[SHARD.interest] & (INTEREST.waiters | INTEREST.settling)).toBe(0);
  }
});

function start(shards = 2, workers = 2): RigWorker[] {
  rig = new WorkerRig({ shards, workers });
  return rig.workers;
}

/** Returns the last reply to a parked client. */
function answerOf(client: RigClient): string | undefined {
  rig.poll();
  return client.replies.at(-1);
}

function waiting(worker: RigWorker, ...words: (string | number)[]): RigClient {
  const client = worker.connect();
  expect(worker.send(client, ...words)).toBe(null);
  expect(client.session.blocked).not.toBe(null);
  return client;
}

const bulks = (...texts: string[]): string =>
  `*${texts.length}\r\n${texts.map((text) => `$${text.length}\r\n${text}\r\n`).join('')}`;

test('clients are served in FIFO order across workers', () => {
  const [one, two] = start();
  const key = rig.keyOf(0);
  const clients = [waiting(two, 'BLPOP', key, 0), waiting(one, 'BLPOP', key, 0), waiting(two, 'BLPOP', key, 0)];
  const pusher = one.connect();
  expect(one.send(pusher, 'RPUSH', key, 'a', 'b')).toBe(':2\r\n');
  expect(clients.map(answerOf)).toEqual([bulks(key, 'a'), bulks(key, 'b'), undefined]);
  expect(one.send(pusher, 'RPUSH', key, 'c')).toBe(':1\r\n');
  expect(answerOf(clients[2])).toBe(bulks(key, 'c'));
  expect(one.send(pusher, 'EXISTS', key)).toBe(':0\r\n');
  expect(clients.every(({ session }) => session.blocked === null)).toBe(true);
});

test('a key that has expired by the end of its transaction serves no client', () => {
  const [one] = start();
  const key = rig.keyOf(0);
  const client = waiting(one, 'BLPOP', key, 0);
  const pusher = one.connect();
  // Each clock read advances the time by 200 ms.
  let now = rig.nowMs;
  Object.defineProperty(rig, 'nowMs', { get: () => (now += 200), set: () => {} });
  one.send(pusher, 'MULTI');
  one.send(pusher, 'RPUSH', key, 'a');
  one.send(pusher, 'PEXPIRE', key, '100');
  expect(one.send(pusher, 'EXEC')).toBe('*2\r\n:1\r\n:1\r\n');
  expect(answerOf(client)).toBe(undefined);
  expect(one.send(pusher, 'EXISTS', key)).toBe(':0\r\n');
  expect(one.send(pusher, 'RPUSH', key, 'b')).toBe(':1\r\n');
  expect(answerOf(client)).toBe(bulks(key, 'b'));
});

test('the reply carries the journal position of the shard that served it', () => {
  const [one, two] = start();
  const client = waiting(two, 'BLPOP', rig.keyOf(1), 0);
  one.send(one.connect(), 'RPUSH', rig.keyOf(1), 'a');
  answerOf(client);
  expect(client.positions).toEqual([1]);
});

test('a client blocked on keys in several shards is served once and stops waiting for the others', () => {
  const [one, two] = start(4);
  const keys = [0, 1, 2, 3].map((shard) => rig.keyOf(shard));
  const client = waiting(two, 'BLPOP', ...keys, 0);
  const pusher = one.connect();
  one.send(pusher, 'RPUSH', keys[2], 'x');
  one.send(pusher, 'RPUSH', keys[0], 'y');
  expect(answerOf(client)).toBe(bulks(keys[2], 'x'));
  expect(client.replies).toHaveLength(1);
  expect(one.send(pusher, 'LRANGE', keys[0], 0, -1)).toBe(bulks('y'));
});

test('a key may be given twice, and a value of another type does not unblock the client', () => {
  const [one] = start();
  const key = rig.keyOf(0);
  const client = waiting(one, 'BLPOP', key, key, 0);
  const writer = one.connect();
  one.send(writer, 'ZADD', key, 1, 'm');
  one.send(writer, 'DEL', key);
  one.send(writer, 'SET', key, 'v');
  expect(answerOf(client)).toBe(undefined);
  one.send(writer, 'DEL', key);
  one.send(writer, 'RPUSH', key, 'a');
  expect(answerOf(client)).toBe(bulks(key, 'a'));
});

test('a chain of blocked moves completes at once and serves the client at its end', () => {
  const [one, two] = start();
  const [a, b, c] = [0, 1, 2].map((n) => rig.keyOf(0, n));
  const last = waiting(two, 'BLPOP', c, 0);
  const second = waiting(one, 'BLMOVE', b, c, 'LEFT', 'RIGHT', 0);
  const first = waiting(two, 'BRPOPLPUSH', a, b, 0);
  one.send(one.connect(), 'RPUSH', a, 'x');
  expect([first, second, last].map(answerOf)).toEqual(['$1\r\nx\r\n', '$1\r\nx\r\n', bulks(c, 'x')]);
  expect(one.send(one.connect(), 'EXISTS', a, b, c)).toBe(':0\r\n');
});

test('BLMOVEM EXACTLY blocks until the list has enough elements, and other clients are served meanwhile', () => {
  const [one, two] = start();
  const [from, to] = [rig.keyOf(0), rig.keyOf(1)];
  const many = waiting(two, 'BLMOVEM', from, to, 'LEFT', 'RIGHT', 0, 'EXACTLY', 3, 'BULK');
  const some = waiting(one, 'BLMOVEM', from, to, 'LEFT', 'RIGHT', 0, 'COUNT', 5, 'BULK');
  const pusher = one.connect();
  one.send(pusher, 'RPUSH', from, 'a', 'b');
  expect([many, some].map(answerOf)).toEqual([undefined, bulks('a', 'b')]);
  one.send(pusher, 'RPUSH', from, 'c', 'd');
  expect(answerOf(many)).toBe(undefined);
  one.send(pusher, 'RPUSH', from, 'e', 'f');
  expect(answerOf(many)).toBe(bulks('c', 'd', 'e'));
  expect(one.send(pusher, 'LRANGE', from, 0, -1)).toBe(bulks('f'));
  expect(one.send(pusher, 'LRANGE', to, 0, -1)).toBe(bulks('a', 'b', 'c', 'd', 'e'));
});

test('a move to a key of another type fails and leaves the element for the next client', () => {
  const [one] = start();
  const [a, b] = [rig.keyOf(0, 0), rig.keyOf(0, 1)];
  one.send(one.connect(), 'SET', b, 'text');
  const mover = waiting(one, 'BLMOVE', a, b, 'LEFT', 'LEFT', 0);
  const popper = waiting(one, 'BLPOP', a, 0);
  one.send(one.connect(), 'RPUSH', a, 'x');
  expect(answerOf(mover)).toMatch(/^-WRONGTYPE/);
  expect(answerOf(popper)).toBe(bulks(a, 'x'));
});

test('a move to another shard takes both latches', () => {
  const [one, two] = start();
  const [from, to] = [rig.keyOf(0), rig.keyOf(1)];
  const mover = waiting(two, 'BLMOVE', from, to, 'LEFT', 'RIGHT', 0);
  const popper = waiting(two, 'BLPOP', to, 0);
  one.send(one.connect(), 'RPUSH', from, 'x');
  expect(answerOf(mover)).toBe('$1\r\nx\r\n');
  expect(mover.positions).toEqual([0, 1]);
  expect(answerOf(popper)).toBe(bulks(to, 'x'));
  expect(rig.outside.latches.map((latch) => latch.holder())).toEqual([0, 0]);
});

test.each([0, 1])(
  'a BLMOVE from shard %i waits for the busy destination latch, and no other client takes the element',
  (source) => {
    const [one, two] = start();
    const [from, to] = [rig.keyOf(source), rig.keyOf(1 - source)];
    const mover = waiting(two, 'BLMOVE', from, to, 'LEFT', 'RIGHT', 0);
    const popper = waiting(two, 'BLPOP', to, 0);
    const latch = rig.outside.latches[1 - source];
    expect(latch.tryAcquire()).toBe(true);
    expect(one.send(one.connect(), 'RPUSH', from, 'x')).toBe(':1\r\n');
    const thief = two.connect();
    expect(two.send(thief, 'LPOP', from)).toBe(null);
    const transaction = one.connect();
    one.send(transaction, 'MULTI');
    one.send(transaction, 'LPOP', from);
    expect(one.send(transaction, 'EXEC')).toBe(null);
    rig.poll();
    expect([mover, popper, thief].map(({ replies }) => replies.length)).toEqual([0, 0, 0]);
    latch.release();
    expect([mover, popper, thief, transaction].map(answerOf)).toEqual([
      ...['$1\r\nx\r\n', bulks(to, 'x'), '$-1\r\n', '*1\r\n$-1\r\n'],
    ]);
  },
);

test('two cross-shard moves complete after the latch of their common destination is released', () => {
  const [one, two] = start(3);
  const [a, b, c] = [rig.keyOf(0), rig.keyOf(1), rig.keyOf(2)];
  const first = waiting(one, 'BLMOVE', a, c, 'LEFT', 'RIGHT', 0);
  const second = waiting(two, 'BLMOVE', b, c, 'LEFT', 'RIGHT', 0);
  expect(rig.outside.latches[2].tryAcquire()).toBe(true);
  one.send(one.connect(), 'RPUSH', a, 'x');
  two.send(two.connect(), 'RPUSH', b, 'y');
  rig.poll();
  rig.outside.latches[2].release();
  expect([first, second].map(answerOf)).toEqual(['$1\r\nx\r\n', '$1\r\ny\r\n']);
  expect(one.send(one.connect(), 'LLEN', c)).toBe(':2\r\n');
});

test('a move that times out while waiting for its second latch releases the source shard', () => {
  const [one, two] = start();
  const [from, to] = [rig.keyOf(0), rig.keyOf(1)];
  const mover = waiting(two, 'BLMOVE', from, to, 'LEFT', 'RIGHT', 1);
  rig.outside.latches[1].tryAcquire();
  one.send(one.connect(), 'RPUSH', from, 'x');
  rig.nowMs += 1000;
  two.blocked.expire();
  rig.outside.latches[1].release();
  expect(answerOf(mover)).toBe('*-1\r\n');
  rig.poll();
  expect(one.send(one.connect(), 'LPOP', from)).toBe('$1\r\nx\r\n');
});

test('a timeout fires on time, not earlier', () => {
  const [one] = start();
  const clients = [3, 1, 2].map((seconds) => waiting(one, 'BLPOP', rig.keyOf(0), seconds));
  const { blocked } = one;
  const answers = (): number[] => clients.map(({ replies }) => replies.length);
  rig.nowMs += 999;
  blocked.expire();
  expect(answers()).toEqual([0, 0, 0]);
  rig.nowMs += 1;
  blocked.expire();
  expect(answers()).toEqual([0, 1, 0]);
  rig.nowMs += 2000;
  blocked.expire();
  expect(answers()).toEqual([1, 1, 1]);
  one.send(one.connect(), 'RPUSH', rig.keyOf(0), 'a');
  expect(clients.map(answerOf)).toEqual(['*-1\r\n', '*-1\r\n', '*-1\r\n']);
  one.send(one.connect(), 'DEL', rig.keyOf(0));
});

test('the duration of a served command is the time spent serving it, on any thread', () => {
  const [one, two] = start();
  let now = 0;
  const client = waiting(two, 'BLPOP', rig.keyOf(0), 0);
  const timed = waiting(two, 'BLPOP', rig.keyOf(1), 1);
  // Each clock read advances the time by 20 ms. The default threshold is 10 ms.
  rig.uptimeMs = () => (now += 20);
  one.send(one.connect(), 'RPUSH', rig.keyOf(0), 'a');
  expect(answerOf(client)).toBe(bulks(rig.keyOf(0), 'a'));
  rig.uptimeMs = () => now;
  rig.nowMs += 1000;
  two.blocked.expire();
  expect(timed.replies).toEqual(['*-1\r\n']);
  const log = one.send(one.connect(), 'SLOWLOG', 'GET', -1)!;
  // Only the 20 ms of serving count, not the time spent blocked.
  expect(log.match(/:(\d+)\r\n\*3\r\n\$5\r\nBLPOP/g)).toHaveLength(1);
  expect(log).toMatch(/:20000\r\n\*3\r\n\$5\r\nBLPOP/);
});

test('CLIENT UNBLOCK works from another worker, with and without ERROR, and only once', () => {
  const [one, two] = start();
  const clients = [waiting(two, 'BLPOP', rig.keyOf(0), 0), waiting(two, 'BLMOVE', 'a', 'b', 'LEFT', 'LEFT', 0)];
  const admin = one.connect();
  const ids = clients.map(({ session }) => session.id);
  expect(one.send(admin, 'CLIENT', 'UNBLOCK', ids[0])).toBe(':1\r\n');
  expect(one.send(admin, 'CLIENT', 'UNBLOCK', ids[0])).toBe(':0\r\n');
  expect(one.send(admin, 'CLIENT', 'UNBLOCK', ids[1], 'ERROR')).toBe(':1\r\n');
  expect(one.send(admin, 'CLIENT', 'UNBLOCK', admin.session.id)).toBe(':0\r\n');
  expect(clients.map(answerOf)).toEqual(['*-1\r\n', '-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n']);
});

test('a disconnected client is not served', () => {
  const [one, two] = start();
  const key = rig.keyOf(0);
  const gone = waiting(two, 'BLPOP', key, 0);
  const next = waiting(two, 'BLPOP', key, 0);
  gone.session.leave();
  one.send(one.connect(), 'RPUSH', key, 'a');
  expect(answerOf(next)).toBe(bulks(key, 'a'));
  expect(gone.replies).toEqual([]);
});

test('a command that first waited for its latch notifies the connection when it blocks', () => {
  const [one, two] = start();
  const latch = rig.outside.latches[0];
  latch.tryAcquire();
  const client = two.connect();
  expect(two.send(client, 'BLPOP', rig.keyOf(0), 0)).toBe(null);
  expect(client.session.blocked).toBe(null);
  latch.release();
  rig.poll();
  expect([client.waits, client.session.blocked !== null]).toEqual([1, true]);
  one.send(one.connect(), 'RPUSH', rig.keyOf(0), 'a');
  expect(answerOf(client)).toBe(bulks(rig.keyOf(0), 'a'));
});

test('commands in MULTI do not block, and waiters are served after EXEC from its final state', () => {
  const [one, two] = start();
  const [a, b] = [rig.keyOf(0), rig.keyOf(1)];
  const client = waiting(two, 'BLPOP', a, b, 0);
  const other = one.connect();
  for (const words of [['MULTI'], ['RPUSH', a, 'x'], ['LPOP', a], ['BLPOP', a, 0], ['RPUSH', b, 'y']])
    one.send(other, ...words);
  expect(one.send(other, 'EXEC')).toBe('*4\r\n:1\r\n$1\r\nx\r\n*-1\r\n:1\r\n');
  expect(answerOf(client)).toBe(bulks(b, 'y'));
});

test('RENAME, COPY, SORT STORE, SWAPDB and ZUNIONSTORE serve blocked clients', () => {
  const [one] = start(1, 1);
  const writer = one.connect();
  const served = (wait: (string | number)[], ...writes: (string | number)[][]): string | undefined => {
    const client = waiting(one, ...wait);
    for (const words of writes) one.send(writer, ...words);
    return answerOf(client);
  };
  expect(served(['BLPOP', 'k', 0], ['RPUSH', 's', 'a'], ['RENAME', 's', 'k'])).toBe(bulks('k', 'a'));
  expect(served(['BLPOP', 'k', 0], ['RPUSH', 's', 'b'], ['COPY', 's', 'k'])).toBe(bulks('k', 'b'));
  expect(served(['BLPOP', 'k', 0], ['SORT', 's', 'ALPHA', 'STORE', 'k'])).toBe(bulks('k', 'b'));
  expect(served(['BZPOPMIN', 'z', 0], ['ZADD', 'y', 2, 'm'], ['ZUNIONSTORE', 'z', 1, 'y'])).toBe(bulks('z', 'm', '2'));
  expect(served(['BLPOP', 'k', 0], ['SELECT', 1], ['RPUSH', 'k', 'c'], ['SWAPDB', 0, 1])).toBe(bulks('k', 'c'));
});

test('MOVE, RESTORE, LMOVE, GEOSEARCHSTORE, ZRANGESTORE and scripts serve blocked clients', () => {
  const [one] = start(1, 1);
  const writer = one.connect();
  const served = (wait: (string | number)[], ...writes: (string | number)[][]): string | undefined => {
    const client = waiting(one, ...wait);
    for (const words of writes) one.send(writer, ...words);
    return answerOf(client);
  };
  expect(served(['BLPOP', 'k', 0], ['SELECT', 1], ['RPUSH', 'k', 'a'], ['MOVE', 'k', 0])).toBe(bulks('k', 'a'));
  one.send(writer, 'SELECT', 0);
  one.send(writer, 'RPUSH', 's', 'b');
  const payload = one.send(writer, 'DUMP', 's')!;
  const bytes = payload.slice(payload.indexOf('\n') + 1, -2);
  expect(served(['BRPOP', 'k', 0], ['RESTORE', 'k', 0, bytes])).toBe(bulks('k', 'b'));
  expect(served(['BLMPOP', 0, 1, 'k', 'LEFT'], ['LMOVE', 's', 'k', 'LEFT', 'LEFT'])).toBe(
    `*2\r\n$1\r\nk\r\n${bulks('b')}`,
  );
  one.send(writer, 'SADD', 'set', 'm');
  const script = "redis.call('LPUSH', KEYS[1], 'c') redis.call('LPUSH', KEYS[1], 'd')";
  const waits = ['BLPOP', 'k', 0];
  expect(served(waits, ['SUNIONSTORE', 'k', 'set'], ['DEL', 'k'], ['EVAL', script, 1, 'k'])).toBe(bulks('k', 'd'));
  expect(one.send(writer, 'LPOP', 'k')).toBe('$1\r\nc\r\n');
  one.send(writer, 'GEOADD', 'g', 13, 38, 'p');
  const near = ['GEOSEARCHSTORE', 'z', 'g', 'FROMMEMBER', 'p', 'BYRADIUS', 1, 'km', 'STOREDIST'];
  expect(served(['BZMPOP', 0, 2, 'none', 'z', 'MIN'], near)).toBe(
    '*2\r\n$1\r\nz\r\n*1\r\n*2\r\n$1\r\np\r\n$1\r\n0\r\n',
  );
  expect(served(['BZPOPMAX', 'z', 0], ['ZADD', 'y', 1, 'a', 2, 'b'], ['ZRANGESTORE', 'z', 'y', 0, -1])).toBe(
    bulks('z', 'b', '2'),
  );
  one.send(writer, 'FLUSHALL');
});

test('blocking commands do not block in scripts, also inside EXEC', () => {
  const [one] = start();
  const client = one.connect();
  const key = rig.keyOf(0);
  const calls = [
    `redis.call('BLPOP', KEYS[1], 0)`,
    `redis.call('BLMOVE', KEYS[1], KEYS[1], 'LEFT', 'RIGHT', 0)`,
    `redis.call('BZPOPMIN', KEYS[1], 0)`,
    `redis.call('XREAD', 'BLOCK', 0, 'STREAMS', KEYS[1], '$')`,
    `redis.call('BLMPOP', 0, 1, KEYS[1], 'LEFT')`,
  ];
  for (const call of calls)
    expect([call, one.send(client, 'EVAL', `return ${call}`, 1, key)]).toEqual([call, '$-1\r\n']);
  one.send(client, 'MULTI');
  one.send(client, 'EVAL', `return ${calls[0]}`, 1, key);
  expect(one.send(client, 'EXEC')).toBe('*1\r\n$-1\r\n');
});

test('XREAD $ waits for entries after the current last id, and XREADGROUP fails when its stream is deleted', () => {
  const [one, two] = start();
  const key = rig.keyOf(0);
  const writer = one.connect();
  one.send(writer, 'XADD', key, '1-1', 'f', 'v');
  one.send(writer, 'XGROUP', 'CREATE', key, 'g', '$');
  const reader = waiting(two, 'XREAD', 'BLOCK', 0, 'STREAMS', key, '$');
  const members = ['a', 'b'].map((name) =>
    waiting(two, 'XREADGROUP', 'GROUP', 'g', name, 'BLOCK', 0, 'STREAMS', key, '>'),
  );
  one.send(writer, 'XADD', key, '2-1', 'f', 'w');
  const entry = `*1\r\n*2\r\n$${key.length}\r\n${key}\r\n*1\r\n*2\r\n$3\r\n2-1\r\n${bulks('f', 'w')}`;
  expect([reader, ...members].map(answerOf)).toEqual([entry, entry, undefined]);
  one.send(writer, 'DEL', key);
  expect(answerOf(members[1])).toMatch(/^-NOGROUP/);
});

test('waiters leak no shared memory', () => {
  const [one, two] = start();
  const keys = [rig.keyOf(0), rig.keyOf(1), rig.keyOf(1, 1)];
  const { queues } = one.blocked;
  const round = (): number[] => {
    const served = waiting(two, 'BLPOP', ...keys, 0);
    const gone = waiting(one, 'BLPOP', ...keys, 0);
    one.send(one.connect(), 'RPUSH', keys[1], 'x');
    answerOf(served);
    gone.session.leave();
    return queues.map(({ table }) => table.arena.liveBytes());
  };
  expect(round()).toEqual(round());
});

/** Advances the clock on every read, so that time slices cover the same work on every machine. */
function tickingClock(): void {
  let nowMs = 0;
  rig.uptimeMs = () => (nowMs += 0.1);
}

test('a client blocked on many keys is cleaned up incrementally while others are served', () => {
  const [one, two] = start();
  tickingClock();
  const { queues } = one.blocked;
  const waiters = () => queues.reduce((sum, queue) => sum + queue.waiterCount(), 0);
  const keys = Array.from({ length: 20_000 }, (_, i) => `many:${i}`);
  const [gone, served, next] = [
    waiting(two, 'BLPOP', ...keys, 0),
    waiting(two, 'BLPOP', ...keys, 0),
    waiting(two, 'BLPOP', 'many:7', 0),
  ];
  gone.session.leave();
  expect(waiters()).toBeGreaterThan(35_000);
  const pusher = one.connect();
  expect(one.send(pusher, 'RPUSH', 'many:7', 'a', 'b')).toBe(':2\r\n');
  expect([served, next].map(answerOf)).toEqual([bulks('many:7', 'a'), bulks('many:7', 'b')]);
  expect(waiters()).toBeGreaterThan(30_000);
  let turns = 0;
  for (; waiters() > 0; turns++) two.server.cleanup.work();
  expect(turns).toBeGreaterThan(20);
});

test('FLUSHALL does not visit clients that are blocked on list pops', () => {
  const [one, two] = start(1);
  waiting(two, 'BLPOP', ...Array.from({ length: 1000 }, (_, i) => `many:${i}`), 0).session.leave();
  const client = waiting(two, 'BLPOP', 'a', 'b', 0);
  const { table } = one.blocked.queues[0];
  table.found.length = 0;
  one.send(one.connect(), 'FLUSHALL');
  expect(table.found).toEqual([]);
  one.send(one.connect(), 'RPUSH', 'b', 'x');
  expect(answerOf(client)).toBe(bulks('b', 'x'));
});
