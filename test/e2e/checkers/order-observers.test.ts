/**
 * Runs the order checker (pipeline-order.ts) with saved files, and with the clients that make a server defer its
 * pushes or keep program order. Each test has its own server, because such a client changes how all pipelines run.
 */
import { afterEach, beforeEach, describe, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { commandReaders, eventReader, replicaReaders, savedFileReader } from './order-readers.ts';
import { expectOrder, MANY_WORKERS, type Reader } from './pipeline-order.ts';

/** These keys cover all 16 shards. */
const EMPTY_LISTS = Array.from({ length: 64 }, (_, n) => `empty:${n}`);

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describe.each(['auto', 'ring'])('with 8 workers, 16 shards and cross-shard %s', (mode) => {
  let server: ServerProcess;
  beforeEach(async () => {
    // An automatic rewrite would make BGSAVE fail.
    const options = { appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 };
    server = await servers.start({ command: SKEIN, options, skeinOptions: { ...MANY_WORKERS, 'cross-shard': mode } });
  });

  const race = (readers: Reader[], kind: string) => expectOrder(server.port, readers, kind);
  const otherClients = () => commandReaders(server, ['MGET', 'a pipeline of reads']);

  test('a file that BGSAVE writes during the load contains no flag without its data', async () => {
    await race([await savedFileReader(servers, server)], 'sorted');
  });

  test('keyspace events arrive in the order of the pipeline', async () => {
    await race([await eventReader(server)], 'sorted');
  });

  test('a replica shows no flag before its data', async () => {
    await race(await replicaReaders(servers, server), 'sorted');
  });

  test('no reader sees a flag before its data while a client is blocked', async () => {
    const [blocked, admin] = await Promise.all([server.connect(), server.connect()]);
    void blocked.callRaw(['BLPOP', ...EMPTY_LISTS, 0]);
    await waitUntil('the client is blocked', async () => (await infoNumber(admin, 'blocked_clients')) === 1);
    await race(await otherClients(), 'in_order_blocked_clients');
  });

  test('no reader sees a flag before its data while a client tracks keys', async () => {
    await (await server.connect(3)).must('CLIENT', 'TRACKING', 'ON');
    await race(await otherClients(), 'sorted');
  });
});
