/**
 * Tests CLIENT ONCE, versions, snapshots and histories in a Raft group: through followers, across leader changes, and
 * with several regions.
 */
import { afterEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { waitForClock } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { countOnce, doubledRequests, line, snapshotBank, versionCounter, withClients } from './version-races.ts';
import { failure } from './version-rig.ts';

/** A long election timeout, because an unplanned election would invalidate the clients' snapshots. */
const STEADY = { 'raft-election-timeout': 4000 };

const group = new RaftGroup();
afterEach(() => group.removeAll());

/** Retries a request until it has a definite reply, as docs/guide/transactions.md tells clients to. */
async function countSurely(client: RespClient, session: string, number: number): Promise<void> {
  await group.until(`request ${number} has an answer`, async () => {
    const reply = await countOnce(client, session, number);
    if (reply instanceof ReplyError && /^(UNKNOWN|TRYAGAIN|CLUSTERDOWN)/.test(reply.message)) return false;
    expect(reply).toBe(number);
    return true;
  });
}

test('sessions, versions, snapshots and histories work through followers and across a leader change', async () => {
  const nodes = await group.start(3, { ...STEADY, 'history-rule': ['k', '1h'] });
  const races = [snapshotBank, versionCounter, doubledRequests].map((race) => race(nodes, 'race', 12));
  expect(await Promise.all(races)).toEqual([null, null, null]);

  const leader = await group.leader();
  const followers = group.others(leader);
  const [writer, relayed, local, direct] = await Promise.all(
    [followers[0], followers[0], followers[1], leader].map((node) => node.connect()),
  );
  const version = await line(writer, 'CLIENT ONCE s 1; INCR k; OBJECT VERSION k');
  const atMs = Date.now();
  await waitForClock(atMs + 2);
  await group.untilApplied();
  const localVersion = await line(local, 'CLIENT CONSISTENCY STALE 600000; OBJECT VERSION k');
  for (const reader of [relayed, local, direct]) expect(await line(reader, 'CLIENT SNAPSHOT ON')).toBe('OK');
  await line(writer, 'CLIENT ONCE s 2; INCR k; SET k 2');
  await group.untilApplied();
  for (const reader of [relayed, local, direct]) expect(await line(reader, 'GET k')).toBe('1');
  expect(await line(local, 'CLIENT SNAPSHOT OFF; OBJECT VERSION k')).not.toBe(localVersion);

  await withClients(followers, 6, async (client, n) => {
    for (let number = 1; number <= 30; number++) {
      if (n === 0 && number === 15) leader.signal('SIGSTOP');
      await countSurely(client, `s${n}`, number);
    }
  });
  leader.signal('SIGCONT');
  await group.untilApplied();
  for (const reader of [relayed, direct]) {
    expect(await line(reader, 'GET k')).toBeInstanceOf(ReplyError);
    expect(await line(reader, 'MULTI; SET k lost; EXEC')).not.toEqual(['OK']);
    expect(await line(reader, `CLIENT SNAPSHOT AT ${atMs}; GET k`)).toBe('1');
    expect(await line(reader, 'CLIENT SNAPSHOT OFF; CLIENT ONCE s 2; INCR k')).toBe(2);
  }
  expect(await line(writer, 'OBJECT VERSION k')).not.toBe(version);
  expect(new Set(await Promise.all(nodes.map((node) => ask(node, 'DEBUG', 'DIGEST')))).size).toBe(1);
});

test('a snapshot covers all regions, and a session belongs to one', async () => {
  const [node] = await group.start(1, { 'raft-regions': 2 });
  const [writer, reader] = [await node.connect(), await node.connect()];
  await group.until('two regions', async () => /CROSSSLOT/.test(JSON.stringify(await line(writer, 'MGET {a} {b}'))));
  for (const key of ['{a}', '{b}'])
    await group.until('a leader', async () => (await line(writer, `SET ${key} 1`)) === 'OK');
  await line(reader, 'CLIENT SNAPSHOT ON');
  expect(await line(writer, 'CLIENT ONCE {a}s 1; DEL {b}')).toMatchObject(failure('CROSSSLOT'));
  for (const key of ['{a}', '{b}', '{a}']) expect(await line(writer, `CLIENT ONCE ${key}s 1; DEL ${key}`)).toBe(1);
  expect(await line(reader, 'SCAN 0')).toEqual(['0', ['{b}', '{a}']]);
  expect(await line(reader, 'GET {a}')).toBe('1');
  expect(await line(reader, 'MULTI; SET {b} 2; EXEC')).toBe(null);
  expect(await doubledRequests([node], '{a}t', 6)).toBe(null);
});
