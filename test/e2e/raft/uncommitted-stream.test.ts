/**
 * A leader that has lost its followers must not expose uncommitted writes to a replica, a backup or a change feed
 * reader.
 *
 *   npm run test:long -- raft-replicas        also with planted faults, and with many leader changes under load
 *
 * Each leader change takes a few seconds, and nothing is printed until the last one. STREAM_FAULTS sets the number of
 * changes.
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import type { ServerProcess, StartOptions } from '../../support/server-process.ts';
import { FakeReplica } from '../replication/fake-replica.ts';
import { codeOf, currentPosition } from '../replication/feed-pages.ts';
import { ClientGroup } from './client-group.ts';
import { ask } from './raft-group.ts';
import { MAX_RUN_MS, runStreamLoad } from './stream-load.ts';

const IS_LONG = process.env['RAFT_PLANTS'] === '1';
const PROOF = 'src/features/raft/data/data-proof.ts';
const OPTIONS = { 'feed-backlog-size': '1mb', 'raft-election-timeout': 2500, 'raft-wait': 100, rdbcompression: 'no' };

const FAULTS: [name: string, finding: string, Plant][] = [
  [
    'a stream that does not wait for the commit',
    'the stream',
    {
      file: 'src/features/replication/master/durable-head.ts',
      text: 'this.synced.update(head, durability.journals);',
      replacement: 'head;',
    },
  ],
  [
    'a history that outlives its leader',
    'the master closes',
    {
      file: 'src/features/raft/data/region-tasks.ts',
      text: 'part.onLeadChange?.(leadsAll)',
      replacement: 'part.onLeadChange?.(true)',
    },
  ],
  [
    'a backup without proof',
    'backup',
    { file: PROOF, text: 'return isCommitted &&', replacement: 'return isCommitted ||' },
  ],
  [
    'a reply of the feed that counts as no data',
    'the feed',
    { file: 'src/engine/dispatch/reply/command-replies.ts', text: ' || command.spec.showsStream', replacement: '' },
  ],
];

const group = new ClientGroup();
afterEach(() => group.removeAll());

async function loseFollowers(start: Partial<StartOptions> = {}): Promise<void> {
  const leader = await group.add({ ...OPTIONS, workers: 2 }, start);
  await group.add(OPTIONS);
  await group.untilVoters(2);
  await group.moveLeaderTo(leader);
  const [writer, reader] = [await group.connect(leader), await group.connect(leader)];
  const replica = new FakeReplica(leader.port);
  await replica.takeSnapshot();
  replica.send('REPLCONF', 'ACK', 0);
  await writer.must('SET', 'key', 'committed');
  await group.until('the write in the stream', () => replica.unread.includes('committed'));
  const read = reader.call('FEED', 'READ', await currentPosition(reader), 'BLOCK', 0);

  await group.others(leader)[0].kill();
  // This backup must fail although all its data is committed, because another leader could have newer data.
  const stale = new FakeReplica(leader.port, 'rdb-only', '1');
  let isAnswered = false;
  await group.until('the snapshot', async () => {
    return (
      stale.socket.destroyed || String(await ask(leader, 'INFO', 'persistence')).includes('rdb_bgsave_in_progress:1')
    );
  });
  const written = writer.call('MSET', 'key', 'lost', 'other', 'lost').finally(() => (isAnswered = true));
  await group.until(
    'the write',
    async () => isAnswered || /keys=2/.test(String(await ask(leader, 'INFO', 'keyspace'))),
  );
  const late = [new FakeReplica(leader.port, 'rdb-only', '1'), new FakeReplica(leader.port)];

  // On a slow machine the leader may have stepped down before the write.
  expect(codeOf(await written)).toMatch(/UNKNOWN|CLUSTERDOWN/);
  expect(codeOf(await read), 'the feed').toMatch(/TRYAGAIN|FEEDUNKNOWN|CLUSTERDOWN/);
  await replica.closed();
  expect(replica.unread, 'the stream').not.toContain('lost');
  for (const one of [stale, ...late]) {
    await group.until('the answer', () => /^[-$].*\r\n/m.test(one.unread));
    expect(one.unread, 'backup').toMatch(/^\+OK\r\n\n*-NOMASTERLINK .*\r\n$/);
    one.socket.destroy();
  }
  if (IS_LONG) await checkNextSnapshot(leader);
}

/** Checks that the discarded snapshots do not prevent the member from taking the next snapshot. */
async function checkNextSnapshot(leader: ServerProcess): Promise<void> {
  await group.restart(group.nodes[1]);
  await group.moveLeaderTo(leader);
  const next = new FakeReplica(leader.port);
  const { rdb } = await next.takeSnapshot();
  next.socket.destroy();
  // Compare with the current value: the leader may have kept the earlier write in its log and committed it after its
  // re-election.
  expect(rdb).toContain(await ask(leader, 'GET', 'key'));
}

test('replicas, backups and the feed get only what is committed', () => loseFollowers());

test.each(IS_LONG ? FAULTS : [])('the run detects %s', async (_, finding, plant) => {
  await expect(loseFollowers(planted([plant]))).rejects.toThrow(finding);
});

test.each(IS_LONG ? [Number(process.env['STREAM_FAULTS'] ?? 30)] : [])(
  'replicas and a reader of the feed stay correct over %d faults',
  (faults) => runStreamLoad(group, faults),
  MAX_RUN_MS,
);
