/** Tests each shard's time when the system clock is set back (rule "time per shard"). */
import { describe, expect, test } from 'vitest';
import { setHistoryRules } from '../../../../../src/engine/api/rules/history-rules.ts';
import { DELETION_TIMEOUT_MS } from '../../../../../src/engine/dispatch/acquire/shard-time.ts';
import { ShardMaintenance } from '../../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { raftClient } from '../../../../../src/features/raft/raft-client.ts';
import { MODE, READ_MODE } from '../../../../../src/features/raft/raft-memory.ts';
import { MAX_UNSYNCED_MS } from '../../../../../src/storage/journal/journal.ts';
import { STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { DataRig } from '../../../features/raft/data-rig.ts';
import { WorkerRig } from '../worker-rig.ts';

const HOUR = 3_600_000;
const NIL = '$-1\r\n';
const V = '$1\r\nv\r\n';

/** Runs maintenance to completion, then the waiting commands. */
function maintain(rig: WorkerRig): void {
  const [{ access, executor }] = rig.workers;
  const maintenance = new ShardMaintenance({
    ...access,
    executor,
    uptimeMs: rig.uptimeMs,
    owns: () => true,
    isAbandoned: () => false,
  });
  while (maintenance.tick(rig.nowMs));
  rig.poll();
}

function twoShards() {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const client = worker.connect();
  const send = (...words: (string | number)[]) => worker.send(client, ...words);
  return { rig, worker, client, send, a: rig.keyOf(0), b: rig.keyOf(1) };
}

/**
 * Shard 0 is an hour ahead and has 100 expired keys and an expired field. Shard 1 follows the clock, and its key `b`
 * has 500 ms left.
 */
function withShardAhead() {
  const all = twoShards();
  const { rig, send, b } = all;
  for (let n = 2; n < 102; n++) send('SET', rig.keyOf(0, n), 'v', 'PX', 1000);
  send('HSETEX', rig.keyOf(0, 1), 'PX', 1000, 'FIELDS', 1, 'f', 'v');
  rig.nowMs += HOUR;
  send('DBSIZE');
  rig.nowMs -= HOUR;
  expect(send('SET', b, 'v', 'PX', 500)).toBe('+OK\r\n');
  return all;
}

describe('a master', () => {
  test('uses the earlier time immediately when the clock goes back and no key has expired', () => {
    const { rig, send, a } = twoShards();
    send('SET', a, 'v');
    rig.nowMs -= HOUR;
    send('PEXPIRE', a, 500);
    rig.nowMs += 499;
    expect(send('PTTL', a)).toBe(':1\r\n');
    rig.nowMs++;
    expect(send('GET', a)).toBe(NIL);
  });

  test.each(['command', 'transaction', 'script', 'script that names no key'])(
    'deletes and records what has expired before a %s writes',
    (kind) => {
      const { rig, client, send, a } = withShardAhead();
      const records = rig.journals[0].records;
      const write = () => send('SET', a, 'v', 'PX', 500);
      const script = `redis.call('SET', '${a}', 'v', 'PX', 500)`;
      if (kind === 'transaction') expect([send('MULTI'), write(), send('EXEC')][2]).toBeNull();
      else if (kind === 'command') expect(write()).toBeNull();
      else expect(kind === 'script' ? send('EVAL', script, 1, a) : send('EVAL', script, 0)).toBeNull();
      maintain(rig);
      expect(client.session.parked).toBe(false);
      expect(rig.journals[0].records - records).toBe(102);
      expect([send('DBSIZE'), send('PEXPIRETIME', a)]).toEqual([':2\r\n', `:${rig.nowMs + 500}\r\n`]);
    },
  );

  test('shows no expired key or field while a pause keeps it from deleting them', () => {
    const { rig, worker, send } = withShardAhead();
    worker.access.setState(STATE.pausedWrites, true);
    maintain(rig);
    expect([send('GET', rig.keyOf(0, 2)), send('HGET', rig.keyOf(0, 1), 'f')]).toEqual([NIL, NIL]);
  });

  test('after the clock goes back, a shard that is ahead does not expire a new key of another shard', () => {
    const { rig, client, send, b } = withShardAhead();
    expect(send('MGET', rig.keyOf(0, 2), b)).toBeNull();
    maintain(rig);
    expect(client.replies.at(-1)).toBe(`*2\r\n${NIL}${V}`);
  });

  test('after the clock goes back, serving a blocked client or running a script does not expire a new key', () => {
    const { rig, worker, client, send, a, b } = twoShards();
    const [source, reader] = [rig.keyOf(1, 1), worker.connect()];
    send('SET', rig.keyOf(0, 1), 'v', 'PX', 1000);
    expect(send('BLMOVE', source, a, 'LEFT', 'LEFT', 0)).toBeNull();
    rig.nowMs += HOUR;
    worker.send(reader, 'DBSIZE');
    rig.nowMs -= HOUR;
    worker.send(reader, 'SET', b, 'v', 'PX', 500);
    worker.send(reader, 'RPUSH', source, 'v');
    expect(worker.send(reader, 'EVAL_RO', `return redis.call('GET', '${b}')`, 1, a)).toBeNull();
    maintain(rig);
    expect([client.replies.at(-1), reader.replies.at(-1)]).toEqual([V, V]);
  });

  test('expires nothing because of one wrong clock reading, or a stale reading from before the clock step', () => {
    const { rig, worker, send, a } = twoShards();
    send('SET', a, 'v', 'PX', 500);
    const { executor } = worker;
    expect(executor.time.advance(0, rig.nowMs + HOUR)).toBe(rig.nowMs);
    executor.time.quantumClockMs = rig.nowMs + HOUR;
    executor.tryShard(0);
    expect(executor.time.enter()).toBe(rig.nowMs);
    executor.latched.release();
    expect(send('GET', a)).toBe(V);
  });

  test('restarts key histories when the clock goes back', () => {
    const { rig, worker, send, a } = twoShards();
    setHistoryRules(worker.access.process, '* 86400', rig.nowMs);
    const valueAt = (ms: number) => [send('CLIENT', 'SNAPSHOT', 'AT', ms), send('GET', a), send('RESET')][1];
    send('SET', a, 'v');
    const stepMs = (rig.nowMs -= HOUR);
    send('EXISTS', a);
    rig.nowMs += 10;
    expect(valueAt(stepMs + 5)).toBe(V);
    send('SET', a, 'w');
    rig.nowMs += 10;
    send('SET', a, 'x');
    expect([valueAt(stepMs + 5), valueAt(stepMs + 15)]).toEqual([V, '$1\r\nw\r\n']);
    expect(valueAt(stepMs - 5)).toMatch(/^-NOHISTORY/);
  });
});

describe('a follower whose clock has expired a key, and then goes back', () => {
  /** Creates a Raft leader and a follower. The tests that use them keep all keys in one shard. */
  function pair() {
    const [leader, follower] = [new DataRig(MODE.leading), new DataRig(MODE.following)];
    const time = { uptimeMs: 0 };
    follower.rig.uptimeMs = () => time.uptimeMs;
    raftClient(follower.client.session).readMode = READ_MODE.after;
    for (const key of ['b', '{b}2']) leader.send('SET', key, 'v', 'PX', 1000);
    follower.apply(leader.cut());
    follower.rig.nowMs += HOUR;
    expect(follower.send('GET', 'b')).toBe(NIL);
    follower.rig.nowMs -= HOUR;
    expect(follower.send('GET', 'b')).toBe(NIL);
    return { leader, follower, time };
  }

  test('hides the key while the leader is still deleting, and shows it again after the timeout', () => {
    const { leader, follower, time } = pair();
    time.uptimeMs += DELETION_TIMEOUT_MS - 1;
    leader.send('DEL', '{b}2');
    follower.apply(leader.cut());
    time.uptimeMs += DELETION_TIMEOUT_MS - 1;
    maintain(follower.rig);
    expect(follower.send('GET', 'b')).toBe(NIL);
    time.uptimeMs++;
    expect(follower.send('GET', 'b')).toBe(V);
    expect(follower.cut()).toBeNull();
  });

  test('shows a new key of the leader at once', () => {
    const { leader, follower } = pair();
    leader.send('SET', '{b}3', 'v', 'PX', 500);
    follower.apply(leader.cut());
    expect(follower.send('PTTL', '{b}3')).toBe(':500\r\n');
  });

  test('deletes the key if it becomes the leader first', () => {
    const { follower } = pair();
    follower.setMode(MODE.leading);
    maintain(follower.rig);
    expect(follower.send('DBSIZE')).toBe(':0\r\n');
  });
});

test.each([-HOUR, HOUR])('a step of %d ms does not change the age of unsynced records', (stepMs) => {
  const { rig, worker, send, a } = twoShards();
  const { executor } = worker;
  let sinceMs = 0;
  Object.assign(rig.journals[0], {
    begin: (ms: number) => (sinceMs ||= ms),
    syncLate: (ms: number) => sinceMs !== 0 && ms - sinceMs > MAX_UNSYNCED_MS,
  });
  executor.ctx.monotonicMs = rig.nowMs;
  send('SET', a, 1);
  rig.nowMs += stepMs;
  expect(send('SET', a, 2)).toBe('+OK\r\n');
  executor.ctx.monotonicMs += MAX_UNSYNCED_MS + 1;
  expect(send('SET', a, 3)).not.toBe('+OK\r\n');
});
