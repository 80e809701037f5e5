/** Tests the runs that a worker sends to the owner of their shard with `cross-shard ring`. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { DataHandler } from '../../../../../src/engine/api/command-spec.ts';
import { SlowLog } from '../../../../../src/engine/stats/slow-log.ts';
import { COMMANDS } from '../../../../../src/features/list.ts';
import { type RigOptions, WorkerRig } from '../worker-rig.ts';
import { sendPipeline, useRings } from './ring-rig.ts';

const OK = '+OK\r\n';
const NIL = '$-1\r\n';
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

/** The client is on the sender, which owns the shard of `near`. The keys `far` and `farther` belong to the owner. */
function twoWorkers(options: RigOptions = {}) {
  const rig = new WorkerRig({ workers: 2, shards: 2, ...options });
  const [sender, owner] = rig.workers;
  const client = sender.connect();
  const [near, far, farther] = [rig.keyOf(0), rig.keyOf(1), rig.keyOf(1, 1)];
  const send = (line: string) => sendPipeline(sender, client, line);
  return { rig, rings: useRings(rig), sender, owner, client, near, far, farther, send };
}

describe('the replies of a run', () => {
  test('return to their positions in the pipeline, including errors', () => {
    const { rings, near, far, send } = twoWorkers();
    expect(send(`SET ${far} x; INCR ${near}; INCR ${far}; GET ${near}; GET ${far}`)).toBe(
      `${OK}:1\r\n-ERR value is not an integer or out of range\r\n${bulk('1')}${bulk('x')}`,
    );
    expect(rings.forwarded()).toBe(3);
  });

  test.each([
    ['short values that total more than 64 KiB', 40_000],
    ['large values', 200_000],
  ])('may be %s, which leave no memory in use', (_, bytes) => {
    const { rings, sender, client, near, far, farther, send } = twoWorkers();
    const values = [near, far, farther].map((key) => key.padEnd(bytes, key));
    // A large value in the sender's own shard would be noticed in advance, and make the batch keep program order.
    values[0] = 'short';
    for (const [i, key] of [near, far, farther].entries()) sender.send(client, 'SET', key, values[i]);
    const before = sender.access.liveBytes();
    const replies = send(`GET ${far}; GET ${near}; STRLEN ${far}; GET ${farther}`);
    expect(replies === `${bulk(values[1])}${bulk(values[0])}:${bytes}\r\n${bulk(values[2])}`).toBe(true);
    expect([rings.forwarded(), sender.access.liveBytes()]).toEqual([3, before]);
  });

  test('end the work of the owner once they are too long, and the sender executes the rest', () => {
    const { rings, sender, client, far, farther, send } = twoWorkers();
    const value = 'v'.repeat(2 << 20);
    sender.send(client, 'SET', far, value);
    expect(send(`INCR ${farther}; GET ${far}; INCR ${farther}`) === `:1\r\n${bulk(value)}:2\r\n`).toBe(true);
    expect(rings.forwarded()).toBe(2);
  });

  test("are truncated at the client's output limit", () => {
    const { rings, sender, client, far, send } = twoWorkers();
    sender.send(client, 'SET', far, 'v'.repeat(600_000));
    sender.reply.max = 500_000;
    expect([send(`STRLEN ${far}; GET ${far}`), rings.forwarded()]).toEqual([null, 2]);
  });

  test('are complete if the shard is full', () => {
    const { rig, sender, client, far, send } = twoWorkers({ arenaBytes: 32 << 20 });
    const value = 'v'.repeat(10 << 20);
    expect(sender.send(client, 'SET', far, value)).toBe(OK);
    for (let n = 1; sender.send(client, 'SET', rig.keyOf(1, n), 'x'.repeat(10_000)) === OK; n++);
    expect(send(`EXISTS ${far}; GET ${far}`) === `:1\r\n${bulk(value)}`).toBe(true);
  });
});

describe('the owner executes a run', () => {
  test("in the client's database and protocol, and at the time of the batch", () => {
    const { rig, rings, sender, owner, client, far, send } = twoWorkers();
    sender.send(client, 'SELECT', 1);
    sender.send(client, 'SET', far, 'v', 'PX', 100);
    sender.reply.resp = 3;
    rig.nowMs += 40;
    expect(send(`PTTL ${far}; GET ${far}`)).toBe(`:60\r\n${bulk('v')}`);
    rig.nowMs += 61;
    expect(send(`PTTL ${far}; GET ${far}`)).toBe(':-2\r\n_\r\n');
    expect([rings.forwarded(), owner.access.spaces[1].count(1), rig.journals[1].records]).toEqual([4, 0, 2]);
  });

  test('and invalidates the watches of its keys', () => {
    const { rings, sender, far, send } = twoWorkers();
    const watcher = sender.connect();
    sender.send(watcher, 'WATCH', far);
    send(`INCR ${far}; INCR ${far}`);
    sender.send(watcher, 'MULTI');
    expect([sender.send(watcher, 'EXEC'), rings.forwarded()]).toEqual(['*-1\r\n', 2]);
  });

  test('with the restrictions of a cluster node', () => {
    const { rig, rings, far, send } = twoWorkers({ isCluster: true });
    const node = { id: '1', ip: '10.0.0.1', hostname: 'db', port: 7000, tlsPort: 7001, master: null };
    rig.slotTable!.publish({ isUp: true, nodes: [{ ...node, slots: [[0, 16383]] }], migrating: [], importing: [] });
    const strlen = COMMANDS.byId.find(({ fullName }) => fullName === 'strlen') as { run: DataHandler };
    const handler = vi.spyOn(strlen, 'run');
    onTestFinished(() => handler.mockRestore());
    expect(send(`SET ${far} v; STRLEN ${far}`)).toBe(`${OK}:1\r\n`);
    expect(handler.mock.calls.map(([ctx]) => ctx.splitsBySlot)).toEqual([true]);
    expect(rings.forwarded()).toBe(2);
  });

  test('while it waits for a ticket behind the sender', () => {
    const { rings, owner, far, send } = twoWorkers();
    const other = owner.connect();
    let otherReplies: string | null = null;
    rings.owner = () => {
      otherReplies = sendPipeline(owner, other, `SET ${far} x; SET ${far} y`);
    };
    expect([send(`INCR ${far}; INCR ${far}`), rings.forwarded()]).toEqual([':1\r\n:2\r\n', 2]);
    // The sender cannot end its ticket while the owner occupies the thread, so the owner has given up.
    expect(otherReplies).toBe('');
  });
});

describe('the sender takes a run back', () => {
  test('from an owner that is stuck, which later ignores the offer even beside a new one', () => {
    const { rings, owner, near, far, send } = twoWorkers();
    rings.owner = () => {};
    expect([send(`INCR ${far}; INCR ${near}; INCR ${far}`), rings.forwarded()]).toEqual([':1\r\n:1\r\n:2\r\n', 0]);
    rings.owner = () => owner.dispatcher.poll();
    expect([send(`GET ${far}; INCR ${far}`), rings.forwarded()]).toEqual([`${bulk('2')}:3\r\n`, 2]);
  });

  test('from an owner that reads its rings during a slow script', () => {
    const { rings, owner, far, send } = twoWorkers();
    owner.executor.ctx.inScript = true;
    expect([send(`INCR ${far}; INCR ${far}`), rings.forwarded()]).toEqual([':1\r\n:2\r\n', 0]);
  });
});

describe('SLOWLOG', () => {
  test('has the slow commands of a run before the sender gets the result', () => {
    const { rig, owner, client, far, send } = twoWorkers();
    let uptimeMs = 0;
    rig.uptimeMs = () => (uptimeMs += 20);
    const { transport } = owner.dispatcher;
    const publish = transport.publish.bind(transport);
    let addresses: string[] | undefined;
    transport.publish = () => {
      addresses ??= new SlowLog(rig.slowLog).newest(10).map(({ addr }) => addr);
      publish();
    };
    send(`INCR ${far}; INCR ${far}`);
    // The owner stops after a slow command.
    expect(addresses).toEqual([client.session.addr]);
  });

  test('does not count the idle time of the owner as the duration of a large reply', () => {
    const { rig, rings, sender, owner, client, far, send } = twoWorkers();
    sender.send(client, 'SET', far, 'v'.repeat(20_000));
    send(`STRLEN ${far}; STRLEN ${far}`);
    rig.uptimeMs = () => 5000;
    owner.dispatcher.calls.timing.countdown.fill(100);
    send(`STRLEN ${far}; GET ${far}`);
    expect([new SlowLog(rig.slowLog).length(), rings.forwarded()]).toEqual([0, 4]);
  });
});

describe('a SERVED message', () => {
  /** Blocks a client of the sender, and serves it on the owner. */
  function served(element: string) {
    const world = twoWorkers();
    const { sender, owner, farther } = world;
    const blocked = sender.connect();
    sender.send(blocked, 'BLPOP', farther, 0);
    owner.send(owner.connect(), 'RPUSH', farther, element);
    return { ...world, blocked, expected: `*2\r\n${bulk(farther)}${bulk(element)}` };
  }

  test('that is read during a batch is delivered only afterwards, and keeps the worker from retiring', () => {
    const { rings, sender, owner, blocked, expected, far, send } = served('element');
    expect([send(`GET ${far}; GET ${far}`), rings.forwarded()]).toEqual([NIL + NIL, 2]);
    expect([owner.dispatcher.transport.isDelivered(0), blocked.replies]).toEqual([true, []]);
    expect(sender.dispatcher.isIdle).toBe(false);
    expect([sender.dispatcher.poll(), blocked.replies, sender.dispatcher.isIdle]).toEqual([false, [expected], true]);
  });

  test('that a resumed client reads during its batch is reported as pending', () => {
    const { rig, sender, owner, blocked, near, far, send } = served('element');
    const second = sender.connect();
    sender.send(second, 'BLPOP', near, 0);
    blocked.session.peer!.complete = () => {
      owner.send(owner.connect(), 'RPUSH', near, 'late');
      send(`GET ${far}; GET ${far}`);
    };
    expect([sender.dispatcher.poll(), second.replies.length]).toEqual([true, 0]);
    rig.poll();
    expect(second.replies.length).toBe(1);
  });

  test('may be larger than the ring', () => {
    const { rig, blocked, expected } = served('e'.repeat(3 << 19));
    rig.poll();
    expect(blocked.replies[0] === expected).toBe(true);
  });
});
