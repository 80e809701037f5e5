/** Redis Sentinels monitor a mixed group of Skein and Redis servers, and replace a master that has crashed. */
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Sentinels } from '../server/sentinels.ts';

/** Sentinel checks a returned server every ten seconds, and then waits eight more. */
const SENTINEL_MS = 30_000;
const POLL_MS = 200;

describeWith(['redis-server'], 'Sentinel', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  const start = (command: ServerCommand, options: Options = {}): Promise<ServerProcess> =>
    servers.start({ command, config: '', options, skeinOptions: { workers: 2 } });

  test.each([
    ['Skein', 'Skein and Redis', SKEIN, [SKEIN, STOCK]],
    ['Redis', 'two Skeins', STOCK, [SKEIN, SKEIN]],
  ] as const)('replaces a dead master (%s) with one of %s', async (_master, _replicas, command, others) => {
    const master = await start(command);
    const replicaof = ['127.0.0.1', String(master.port)];
    const replicas: ServerProcess[] = [];
    for (const other of others) replicas.push(await start(other, { replicaof }));
    const writer = await master.connect();
    await writer.must('SET', 'before', '1');
    await waitUntil('both have it', async () => (await writer.call('WAIT', 2, 1000)) === 2);
    const sentinels = await Sentinels.start(servers, master.port, 2);

    await master.kill();
    await waitUntil('another master', async () => (await sentinels.masterPort()) !== master.port);
    const port = await sentinels.masterPort();
    const next = replicas.find((replica) => replica.port === port)!;
    const other = replicas.find((replica) => replica !== next)!;
    const newWriter = await next.connect();
    expect(await newWriter.call('GET', 'before')).toBe('1');
    await newWriter.must('SET', 'after', '2');
    await waitUntil('the other follows', () => follows(other), SENTINEL_MS, POLL_MS);
    const old = servers.add(await master.restart());
    await waitUntil('the old master follows, too', () => follows(old), SENTINEL_MS, POLL_MS);
  });
});

/** Uses a new connection each time, because Sentinel closes all connections when it changes the role of a server. */
async function follows(server: ServerProcess): Promise<boolean> {
  const client = await server.connect();
  const [[role], value] = (await client.pipeline([['ROLE'], ['GET', 'after']]).catch(() => [['?'], null])) as [
    [string],
    string | null,
  ];
  client.close();
  return role === 'slave' && value === '2';
}
