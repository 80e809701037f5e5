/**
 * However a worker schedules pipelines, other clients must see them in their order (pipeline-order.ts). The remaining
 * readers are in order-observers.test.ts, test/e2e/attach and test/e2e/raft, and the planted faults in test/e2e/faults.
 */
import { afterAll, beforeAll, describe, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { commandReaders, READ_KINDS } from './order-readers.ts';
import { expectOrder, MANY_WORKERS } from './pipeline-order.ts';

describe.each(['auto', 'ring'])('with 8 workers, 16 shards and cross-shard %s', (mode) => {
  const servers = new ServerGroup();
  let server: ServerProcess;

  beforeAll(async () => {
    const skeinOptions = { ...MANY_WORKERS, 'cross-shard': mode };
    server = await servers.start({ command: SKEIN, options: { appendonly: 'yes' }, skeinOptions });
  });
  afterAll(() => servers.removeAll());

  test.each(READ_KINDS)('a client that reads with %s sees no flag before its data', async (kind) => {
    const admin = await server.connect();
    await admin.must('CONFIG', 'RESETSTAT');
    // On a busy machine, the senders may take back all runs of a race.
    do await expectOrder(server.port, await commandReaders(server, [kind]), 'sorted');
    while (mode === 'ring' && (await infoNumber(admin, 'forwarded_commands')) === 0);
  });
});
