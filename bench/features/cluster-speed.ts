/**
 * What cluster mode costs a command, and how long a failover takes beside stock Redis.
 *
 *   npm run bench -- cluster [--pairs 20] [--requests 1000000] [--failovers 9]        0 leaves a part out
 */
import { parseArgs } from 'node:util';
import type { ClusterNode } from '../../test/e2e/cluster/cluster-node.ts';
import { tagOfSlot } from '../../test/e2e/cluster/routing-client.ts';
import { TestCluster } from '../../test/e2e/cluster/test-cluster.ts';
import { referenceServer, type ServerCommand, STOCK } from '../../test/support/server-command.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { pauseFor, TIMEOUT_MS, waitUntil } from '../../test/support/wait-until.ts';
import { redirectCheckTable } from '../micro/redirect-check.ts';
import { compareInPairs } from '../support/paired-runs.ts';
import { bundledSkein, conditions, Printout } from '../support/run-options.ts';
import { alternate, figureTable, type Stats } from '../support/taking-turns.ts';

const NODE_TIMEOUT_MS = 2000;
const KEY = tagOfSlot(0);

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    pairs: { ...text, default: '20' },
    requests: { ...text, default: '1000000' },
    failovers: { ...text, default: '9' },
  },
});
const servers = new ServerGroup();
const skein = await bundledSkein();
const printout = new Printout();

async function measureCommands(pairs: number): Promise<void> {
  const skeinOptions = { workers: 1, shards: 4 };
  const table = await compareInPairs({
    pairs,
    requests: Number(values.requests),
    startBase: (group) => group.start({ command: skein, skeinOptions }),
    startOther: async (group) => (await TestCluster.start(group, { masters: [skein], skeinOptions })).nodes[0].server,
  });
  printout.add(
    '## A node with all slots ÷ a single server',
    '',
    `One worker. Median (quartiles) of ${pairs} pairs.`,
    '',
    table,
    '',
  );
  printout.add('## A pipelined GET without sockets', '', redirectCheckTable(), '');
}

/** Milliseconds from the cause until the replica accepts a write. */
async function takeOver(replica: ClusterNode, cause: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await cause();
  await waitUntil('a write', async () => (await replica.call('SET', KEY, 1)) === 'OK', TIMEOUT_MS, 2);
  return performance.now() - began;
}

async function failOverTwice({ command }: { command: ServerCommand }): Promise<Stats> {
  const options = { 'cluster-node-timeout': NODE_TIMEOUT_MS };
  const cluster = await TestCluster.start(servers, {
    masters: [command, command, command],
    replicas: [command],
    options,
  });
  const [first, , , second] = cluster.nodes;
  await first.must('SET', KEY, 0);
  await cluster.inSync(second, first);
  const manual = await takeOver(second, () => second.must('CLUSTER', 'FAILOVER'));
  await cluster.settled();
  await cluster.inSync(first, second);
  // the kill must not always come at the same time after a ping
  await pauseFor((Math.random() * NODE_TIMEOUT_MS) / 2);
  const killed = await takeOver(first, () => second.kill());
  await servers.removeAll();
  return { 'CLUSTER FAILOVER': manual, 'kill -9': killed };
}

async function measureFailovers(rounds: number): Promise<void> {
  // Redis 7.0 overwrites nodes.conf. Redis 7.2 replaces it, as Skein does, and that takes a second fsync.
  const newer = referenceServer('redis-7.2');
  const results = await alternate(
    [
      { name: 'redis', command: STOCK },
      ...(newer === null ? [] : [{ name: 'redis 7.2', command: newer }]),
      { name: 'skein', command: skein },
    ],
    rounds,
    failOverTwice,
  );
  const title = `Milliseconds until the replica accepts a write; node timeout ${NODE_TIMEOUT_MS} ms`;
  printout.add(
    figureTable(
      title,
      [
        ['CLUSTER FAILOVER', 0],
        ['kill -9', 0],
      ],
      results,
    ),
    conditions(rounds),
  );
}

try {
  printout.add('# Cluster mode', '');
  if (Number(values.pairs) > 0) await measureCommands(Number(values.pairs));
  if (Number(values.failovers) > 0) await measureFailovers(Number(values.failovers));
  printout.keepAs('cluster');
} finally {
  await servers.removeAll();
}
