/** Runs both order checkers against all readers of the replication stream, while replicas attach and fail over. */
import { afterEach, expect, test } from 'vitest';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { untilShown } from '../replication/info-waits.ts';
import { commandReaders, eventReader, feedReader, resyncReader, startReplica } from './order-readers.ts';
import { expectOrder, MANY_WORKERS } from './pipeline-order.ts';
import { DependentWrites, listsOf } from './stream-order.ts';

const REDIS = referenceServer('redis-8.8');
const FAILOVERS = 2;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.skipIf(REDIS === null)(
  'replicas, the feed and a subscriber see the order of 8 workers with 16 shards',
  async () => {
    // A failover must not cause a full sync, during which the readers would get errors.
    const options = { appendonly: 'yes', 'repl-diskless-sync-delay': 0, 'repl-backlog-size': '256mb' };
    const skeinOptions = { ...MANY_WORKERS, 'feed-backlog-size': '256mb' };
    const start = () => servers.start({ command: SKEIN, options, skeinOptions });
    let [master, replica] = [await start(), await start()];
    const redis = await startReplica(servers, master, REDIS!);
    await (await replica.connect()).must('REPLICAOF', '127.0.0.1', master.port);
    await untilShown(await replica.connect(), /master_link_status:up/);
    const chained = await startReplica(servers, replica);
    const joining = await startReplica(servers, master);
    let acknowledged = 0;
    for (let round = 0; round < FAILOVERS; round++) {
      const writes = new DependentWrites(master);
      const readers = await Promise.all([
        ...[replica, redis, chained].map(async (copy) => (await commandReaders(copy, ['MGET']))[0]),
        resyncReader(joining, master),
        feedReader(master),
        eventReader(master),
      ]);
      await expectOrder(master.port, readers, 'sorted');
      const admin = await master.connect();
      await admin.must('FAILOVER', 'TO', '127.0.0.1', replica.port);
      await untilShown(admin, /role:slave.*master_failover_state:no-failover/s);
      await writes.stop();
      acknowledged += writes.acknowledged;
      [master, replica] = [replica, master];
      const [own, ...copies] = await listsOf(master, [replica, redis, chained, joining]);
      expect(own.join('').length).toBe(acknowledged);
      expect(copies.map((lists) => lists.join() === own.join())).toEqual([true, true, true, true]);
    }
  },
);
