import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { GATE } from '../../../../src/engine/api/session/verdict.ts';
import { MAX_AHEAD_MS } from '../../../../src/features/raft/data/entry-applier.ts';
import { QuorumWaits } from '../../../../src/features/raft/data/quorum-waits.ts';
import { BadEntryError, partsOfEntry } from '../../../../src/features/raft/data-entry.ts';
import { raftClient } from '../../../../src/features/raft/raft-client.ts';
import { MODE, READ_MODE, STATUS, TICKET } from '../../../../src/features/raft/raft-memory.ts';
import { Args } from '../../../../src/resp/args.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import { JournalWords } from '../../../../src/storage/journal/journal-memory.ts';
import { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { frame } from '../../../support/resp-client.ts';
import { ALL, DataRig } from './data-rig.ts';

/** A is in shard 0 and B is in shard 1. */
const [A, B] = ['b', 'a'];
const NIL = '$-1\r\n';

function pair(): [leader: DataRig, follower: DataRig] {
  const follower = new DataRig(MODE.following);
  raftClient(follower.client.session).readMode = READ_MODE.after;
  return [new DataRig(MODE.leading), follower];
}

describe('a log entry', () => {
  test('does not depend on the database selected in the previous entry', () => {
    const [leader, follower] = pair();
    leader.send('SELECT', 1);
    leader.send('SET', A, 'first');
    leader.cut();
    leader.send('SET', A, 1);
    leader.send('SELECT', 0);
    leader.send('SET', A, 0);
    follower.apply(leader.cut());
    expect(leader.cut()).toBeNull();
    expect(follower.send('GET', A)).toBe('$1\r\n0\r\n');
    follower.send('SELECT', 1);
    expect(follower.send('GET', A)).toBe('$1\r\n1\r\n');
  });

  test('keeps the arguments of a long value that is built in steps, whatever record follows', () => {
    const [leader, follower] = pair();
    const document = JSON.stringify(Array(20_000).fill(1234));
    leader.send('MULTI');
    leader.send('JSON.SET', A, '$', document);
    leader.send('RPUSH', `{${A}}commands`, 'DUMP', 'RESTORE');
    leader.send('EXEC');
    follower.apply(leader.cut());
    expect(follower.send('JSON.ARRLEN', A)).toBe(':20000\r\n');
  });

  test.each([1, 2])(
    'includes a write together with the write it depends on, if both occur after read %i of a journal head',
    (reading) => {
      const leader = new DataRig(MODE.leading);
      const { headLow } = new JournalWords(leader.memory, 0);
      const load = Atomics.load;
      let readings = 0;
      const spy = vi.spyOn(Atomics, 'load').mockImplementation((words, index) => {
        const value = load(words, index);
        if (index === headLow && ++readings === reading) {
          leader.send('SADD', A, 'x');
          leader.send('SUNIONSTORE', B, A);
        }
        return value;
      });
      const entry = leader.cut();
      spy.mockRestore();
      expect(partsOfEntry(entry!).map(({ shard }) => shard)).toEqual([0, 1]);
    },
  );

  test.each(['applied', 'given up'])('builds a long RESTORE in steps before the key exists, and is then %s', (end) => {
    const [leader, follower] = pair();
    const { applier, worker } = follower;
    for (let i = 0; i < 20; i++) leader.send('SADD', A, ...Array.from({ length: 500 }, (_, n) => `member ${i} ${n}`));
    follower.apply(leader.cut());
    const liveBytes = worker.access.liveBytes();
    leader.send('SUNIONSTORE', B, A);
    const entry = leader.cut()!;
    let steps = 0;
    for (; applier.prepare(entry, ALL, false, () => false) === GATE; steps++)
      expect(follower.send('EXISTS', B)).toBe(':0\r\n');
    expect(steps).toBeGreaterThan(10);
    const builtBytes = worker.access.liveBytes();
    if (end === 'applied') follower.apply(entry);
    applier.endEntry(worker.server.cleanup);
    worker.server.cleanup.work();
    for (const ks of worker.access.spaces) while (ks.freeDropped(1000));
    expect(follower.send('SCARD', B)).toBe(end === 'applied' ? ':10000\r\n' : ':0\r\n');
    // The key now owns the value that was built, or that value was freed.
    expect(worker.access.liveBytes() - (end === 'applied' ? builtBytes : liveBytes)).toBeLessThan(1000);
  });

  test('ends at a snapshot point, and the next entry has the remaining writes', () => {
    const [leader, follower] = pair();
    leader.send('INCR', A);
    leader.cutter.fence(leader.journals.map((journal) => journal.head()));
    leader.send('INCR', A);
    for (const count of [1, 2]) {
      follower.apply(leader.cut());
      expect(follower.send('GET', A)).toBe(`$1\r\n${count}\r\n`);
    }
  });

  test('waits for all its latches, and skips the shards of other regions', () => {
    const [leader, follower] = pair();
    leader.send('MSET', A, 1, B, 1);
    const entry = leader.cut();
    follower.rig.outside.latches[1].tryAcquire();
    expect(follower.apply(entry)).toBe(false);
    follower.rig.outside.latches[1].release();
    expect(follower.send('EXISTS', A, B)).toBe(':0\r\n');
    follower.apply(entry, { first: 1, end: 2 });
    expect(follower.send('MGET', A, B)).toBe(`*2\r\n${NIL}$1\r\n1\r\n`);
  });

  test('is rejected if it is truncated or if a record fails', () => {
    const [leader, follower] = pair();
    leader.send('SET', A, 'text');
    const entry = leader.cut()!;
    for (const length of [3, 12, entry.length - 1])
      expect(() => follower.apply(entry.subarray(0, length))).toThrow(BadEntryError);
    follower.apply(entry);
    leader.send('DEL', A);
    leader.cut();
    leader.send('INCR', A);
    expect(() => follower.apply(leader.cut())).toThrow(`INCR "${A}" in database 0: ERR value is not an integer`);
  });

  test('reports a lack of memory by the error of its record, not by the name of the key', () => {
    const [leader, follower] = pair();
    const key = 'job: OOM not enough memory';
    leader.send('SET', key, 'text');
    follower.apply(leader.cut());
    leader.send('DEL', key);
    leader.cut();
    leader.send('RPUSH', key, 'element');
    expect(() => follower.apply(leader.cut())).toThrow(expect.objectContaining({ lacksMemory: false }));
    leader.send('SET', A, 'text');
    const reserve = vi.spyOn(Keyspace.prototype, 'reserve').mockReturnValue(false);
    onTestFinished(() => reserve.mockRestore());
    expect(() => follower.apply(leader.cut())).toThrow(expect.objectContaining({ lacksMemory: true }));
  });

  test.each(['member', 'RESTORE'])(
    'fails and releases its latches if its arguments cannot be allocated: %s',
    (word) => {
      const [leader, follower] = pair();
      leader.send('RPUSH', A, ...Array(200).fill(word));
      const entry = leader.cut();
      const grow = vi.spyOn(Args.prototype, 'grow').mockImplementationOnce(() => {
        throw new RangeError('Array buffer allocation failed');
      });
      expect(() => follower.apply(entry)).toThrow(expect.objectContaining({ lacksMemory: true }));
      grow.mockRestore();
      follower.worker.access.mustHoldNothing();
    },
  );

  test("advances the follower to the leader's time, up to a limit", () => {
    const [leader, follower] = pair();
    leader.send('SET', A, 1, 'PX', 2 * MAX_AHEAD_MS);
    leader.rig.nowMs += 1e9;
    follower.apply(leader.cut());
    expect(follower.send('PTTL', A)).toBe(`:${MAX_AHEAD_MS}\r\n`);
  });
});

describe('a node that is not the leader', () => {
  test('hides an expired key, but keeps it for later log entries', () => {
    const [leader, follower] = pair();
    leader.send('SET', A, 1, 'PX', 10);
    follower.apply(leader.cut());
    follower.rig.nowMs += 1000;
    expect(follower.send('GET', A)).toBe(NIL);
    leader.send('PERSIST', A);
    follower.apply(leader.cut());
    expect(follower.send('GET', A)).toBe('$1\r\n1\r\n');
    expect(follower.cut()).toBeNull();
  });

  test.each([MODE.paused, MODE.deposed, MODE.following])(
    'rejects writes that were waiting for a latch: mode %i',
    (mode) => {
      const node = new DataRig(MODE.leading);
      const { worker, rig } = node;
      const clients = [worker.connect(), worker.connect(), worker.connect()];
      rig.outside.latches[0].tryAcquire();
      worker.send(clients[0], 'SET', A, 1);
      worker.send(clients[1], 'EVAL', "redis.call('SET', KEYS[1], 1)", 1, A);
      for (const words of [['MULTI'], ['SET', A, 1], ['EXEC']]) worker.send(clients[2], ...words);
      node.setMode(mode);
      rig.outside.latches[0].release();
      rig.poll();
      for (const { replies } of clients) expect(replies.at(-1)).toContain('CLUSTERDOWN');
      expect(node.cut()).toBeNull();
    },
  );

  test('does not serve blocked clients, and invalidates watches', () => {
    const [leader, node] = [new DataRig(MODE.leading), new DataRig(MODE.leading)];
    const blocked = node.worker.connect();
    node.worker.send(blocked, 'BLPOP', A, 0);
    node.send('WATCH', A);
    node.setMode(MODE.following);
    leader.send('RPUSH', A, 'x');
    node.apply(leader.cut());
    node.rig.poll();
    // The command is dispatched again. Without a relay, that ends with an error.
    expect(blocked.replies[0]).toMatch(/^-CLUSTERDOWN/);
    node.setMode(MODE.leading);
    expect([node.send('LLEN', A), node.send('MULTI'), node.send('EXEC')]).toEqual([':1\r\n', '+OK\r\n', '*-1\r\n']);
  });
});

describe('with two regions', () => {
  function divided(second: number): DataRig {
    const node = new DataRig(MODE.leading);
    node.send('MSET', A, 1, B, 1);
    node.cut();
    node.raft.assign(1, { first: 1, end: 2 });
    node.setMode(second, 1);
    return node;
  }

  test('atomic operations across both regions are rejected', () => {
    const node = divided(MODE.leading);
    const script = (call: string) => ['EVAL', `return redis.call(${call})`, 1, A];
    const commands = [
      ['MGET', A, B],
      ['SWAPDB', 0, 1],
      ['SORT', A, 'BY', 'w*'],
      script(`'DEL', '${B}'`),
      script("'FLUSHALL'"),
    ];
    for (const words of commands) expect(node.send(...words), words.join(' ')).toMatch(/^-CROSSSLOT/);
    for (const words of [['WATCH', A], ['MULTI'], ['DEL', B]]) node.send(...words);
    expect(node.send('EXEC')).toContain('CROSSSLOT');
    expect(node.cut()).toBeNull();
    expect(node.send('DBSIZE')).toBe(':2\r\n');
  });

  test('keyspace-wide commands need both regions, or use the one that this node leads', () => {
    const node = divided(MODE.following);
    expect(node.send('FLUSHALL')).toMatch(/^-CLUSTERDOWN/);
    node.worker.raft!.gate.sharesKeyspace = true;
    expect(node.send('DBSIZE')).toBe(':1\r\n');
    expect(node.send('SCAN', 0)).toBe(`*2\r\n$1\r\n0\r\n*1\r\n$1\r\n${A}\r\n`);
    node.send('FLUSHALL');
    expect(partsOfEntry(node.cut()!).map(({ shard }) => shard)).toEqual([0]);
    expect(node.worker.access.spaces.map((ks) => ks.count(0))).toEqual([0, 1]);
  });
});

describe('the replies of a batch', () => {
  function batchOf(node: DataRig) {
    const { executor, dispatcher } = node.worker;
    const parts = {
      ...node,
      dependencies: executor.dependencies,
      uptimeMs: () => 100,
      wakeRaftThread() {},
      countError() {},
    };
    const run = (...words: string[]): void => {
      const [bytes, args] = [frame(words), new Args()];
      new RequestReader().read(bytes, 0, bytes.length, args);
      dispatcher.dispatch(node.client.session, args);
    };
    return { waits: new QuorumWaits(parts), run };
  }

  test.each([
    ['GET', READ_MODE.standard, 101, [0, 1]],
    ['GET', READ_MODE.log, 101, [1, 0]],
    ['GET', READ_MODE.lease, 101, [0, 0]],
    ['GET', READ_MODE.lease, 100, [0, 1]],
    ['GET', READ_MODE.stale, 100, [0, 1]],
    ['DEL', READ_MODE.standard, 101, [0, 1]],
    ['INCR', READ_MODE.standard, 0, [0, 0]],
  ])('%s in read mode %i with a lease until %i requests [log, ReadIndex] = %j', (name, mode, leaseMs, tickets) => {
    const node = new DataRig(MODE.leading);
    const { waits, run } = batchOf(node);
    const [region] = node.raft.regions;
    raftClient(node.client.session).readMode = mode;
    region.status[STATUS.leaseUntilMs] = leaseMs;
    run(name, A);
    // Only the role at the time when the latch was held counts.
    node.setMode(MODE.following);
    expect(waits.areLost(waits.withTickets([]))).toBe(tickets.includes(1));
    expect([region.newestTicket(TICKET.log), region.newestTicket(TICKET.index)]).toEqual(tickets);
  });

  test('get their own outcomes if only the first log entry was committed', () => {
    const node = new DataRig(MODE.leading);
    const { waits, run } = batchOf(node);
    const { reply, executor } = node.worker;
    run('INCR', A);
    node.cut();
    node.commit();
    for (const words of [['INCR', A], ['PING'], ['LLEN', A], ['SETNX', A, '1']]) run(...words);
    node.setMode(MODE.deposed);
    const bytes = waits.withoutLost({
      bytes: reply.buf.subarray(0, reply.pos),
      start: 0,
      wrote: true,
      written: new Int32Array(),
      positions: [0, node.journals[0].head()],
      ledgerEntries: executor.dependencies.ledger!.endQuantum(node.client.session, reply.buf, 0, reply.pos, true)!,
    });
    expect(String(bytes).match(/^\S+/gm)).toEqual([':1', '-UNKNOWN', '+PONG', '-TRYAGAIN', '-TRYAGAIN']);
  });
});
