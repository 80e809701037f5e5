/**
 * Under the policy `always`, a replica neither acknowledges a write nor takes over in a planned failover before the
 * write is on its disk. Otherwise a power loss of the new master would lose acknowledged writes.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { TestCluster } from '../cluster/test-cluster.ts';
import { HELD_SYNCS } from '../crash/held-syncs.ts';
import { shows, untilApplied, untilShown } from './info-waits.ts';

/** Without a stalled fsync, WAIT and a failover take much less than this time. */
const STALL_MS = 500;

const directory = mkdtempSync(join(tmpdir(), 'skein-synced-failover-'));
const HOLD = join(directory, 'hold');
const HELD = planted([HELD_SYNCS], { SKEIN_HOLD: HOLD });
const servers = new ServerGroup();
afterEach(async () => {
  rmSync(HOLD, { force: true });
  await servers.removeAll();
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Starts a master and its replica, stalls the replica's fsyncs, and lets it apply a write. */
async function startWithUnsyncedWrite(policy: Options) {
  const skeinOptions = { workers: 1, shards: 2 };
  const first = await servers.start({ command: SKEIN, options: { 'repl-diskless-sync-delay': 0 }, skeinOptions });
  const second = await servers.start({
    options: { appendonly: 'yes' },
    skeinOptions: { ...skeinOptions, ...policy },
    ...HELD,
  });
  const [master, replica] = [await first.connect(), await second.connect()];
  await replica.must('REPLICAOF', '127.0.0.1', first.port);
  await untilShown(replica, /master_link_status:up/);
  writeFileSync(HOLD, '');
  await master.must('SET', 'order:1', 'paid');
  await untilApplied(master, replica);
  return { master, replica };
}

test.each<Options>([{ appendfsync: 'always' }, { appendfsync: 'no', 'durability-rule': 'order:* always' }])(
  'WAIT and FAILOVER wait for the fsync of a replica with %o',
  async (policy) => {
    const { master, replica } = await startWithUnsyncedWrite(policy);
    expect(await master.must('WAIT', 1, STALL_MS)).toBe(0);
    await master.must('FAILOVER', 'TIMEOUT', STALL_MS);
    await untilShown(master, /master_failover_state:no-failover/);
    expect(await shows(master, /role:master/)).toBe(true);

    await master.must('FAILOVER');
    rmSync(HOLD);
    await untilShown(replica, /role:master/);
    expect(await replica.must('GET', 'order:1')).toBe('paid');
  },
);

test('WAIT does not wait for the fsync of a replica with everysec', async () => {
  const { master } = await startWithUnsyncedWrite({ appendfsync: 'everysec' });
  expect(await master.must('WAIT', 1, 0)).toBe(1);
});

test('CLUSTER FAILOVER waits for the fsync of the replica', async () => {
  const cluster = new TestCluster(servers, { options: { 'repl-diskless-sync-delay': 0 }, build: HELD });
  const [master] = await cluster.startNodes([HELD.command]);
  const [replica] = await cluster.startNodes([HELD.command], { options: { appendonly: 'yes', appendfsync: 'always' } });
  await cluster.form(1);
  writeFileSync(HOLD, '');
  await master.must('SET', 'order:1', 'paid');
  await replica.must('CLUSTER', 'FAILOVER');
  await cluster.until('the master pauses', () => replica.server.log().includes('offset for paused master'));
  expect(await master.must('WAIT', 1, STALL_MS)).toBe(0);
  expect(await replica.isMaster()).toBe(false);

  rmSync(HOLD);
  await cluster.until('the replica takes over', () => replica.isMaster());
  expect(await replica.must('GET', 'order:1')).toBe('paid');
});
