/**
 * The replies of CLUSTER, byte for byte against a node of Redis 7.2 that has all slots. Only ids and ports are masked.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { RespClient } from '../../support/resp-client.ts';
import { referenceServer } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HOST, startPorted } from './ported-server.ts';

const redis = referenceServer('redis-7.2');
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const TOPOLOGY = ['CLUSTER SLOTS', 'CLUSTER SHARDS', 'CLUSTER NODES'];
const LINES = [
  ...['CLUSTER INFO', 'CLUSTER MYID', 'CLUSTER MYSHARDID', 'INFO cluster', 'READONLY', 'READWRITE', 'ASKING'],
  ...['CLUSTER REPLICAS <id>', 'CLUSTER SLAVES <id>', 'CLUSTER REPLICAS nobody', 'CLUSTER NOTHING', 'CLUSTER SLOTS 1'],
  ...['a', '{a}b', '{}a', ''].map((key) => `CLUSTER KEYSLOT ${key}`),
  ...['SET a 1', 'SET b 1'],
  ...['15495', '0', '16384', '-1', 'x'].map((slot) => `CLUSTER COUNTKEYSINSLOT ${slot}`),
  ...['15495 5', '15495 0', '15495 -1', '16384 1', '1 x'].map((rest) => `CLUSTER GETKEYSINSLOT ${rest}`),
  ...['', 'db.example'].flatMap((name) =>
    ['ip', 'hostname', 'unknown-endpoint'].flatMap((type) => [
      `CONFIG SET cluster-announce-hostname ${name} cluster-preferred-endpoint-type ${type}`,
      ...TOPOLOGY,
    ]),
  ),
];

async function transcript(port: number, resp: 2 | 3): Promise<string[]> {
  const client = await RespClient.connect(port, resp);
  const id = (await client.must('CLUSTER', 'MYID')) as string;
  const replies = await client.pipelineRaw(LINES.map((line) => line.replace('<id>', id).split(' ')));
  return replies.map((bytes, i) => {
    const text = bytes
      .toString('latin1')
      .replace(/[0-9a-f]{40}/g, '<id>')
      .replaceAll(String(port), '<port>');
    // The bus port also affects the length of the text, so both are masked.
    return `${LINES[i]}: ${text.replace(/^([$=])\d+(.*@)\d+/s, '$1$2')}`;
  });
}

describe.skipIf(redis === null)('a node with cluster-ports', () => {
  let ours = 0;
  let theirs = 0;
  beforeAll(async () => {
    const options = { 'cluster-enabled': 'yes', 'cluster-port': await freePort(), 'cluster-announce-ip': HOST };
    const stock = await servers.start({ command: redis!, options });
    const client = await stock.connect();
    await client.must('CLUSTER', 'SET-CONFIG-EPOCH', 1);
    await client.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
    theirs = stock.port;
    ours = (await startPorted(servers, { workers: 1 })).port + 1;
    await waitUntil('the cluster', async () => String(await client.must('CLUSTER', 'INFO')).includes('state:ok'));
  });

  test.each([2, 3] as const)('replies like a node of Redis in RESP%i', async (resp) => {
    expect(await transcript(ours, resp)).toEqual(await transcript(theirs, resp));
  });
});
