/**
 * Checks that `skein cli` can create, check and use a cluster, with the same output as redis-cli. Each test continues
 * from the previous one.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Finished, run } from '../../support/run-program.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { HOST } from './cluster-node.ts';
import { tagOfSlot } from './routing-client.ts';
import { TestCluster } from './test-cluster.ts';

const servers = new ServerGroup();
const cluster = new TestCluster(servers);
const { nodes } = cluster;

const cli = (line: string, input = '') => run(process.execPath, [...SKEIN.args, 'cli', ...line.split(' ')], input);
const addresses = () => nodes.map(({ address }) => address).join(' ');

/**
 * Runs both `skein cli` and redis-cli, asserts that exit code and stdout match, and returns the result of `skein cli`.
 */
async function likeRedisCli(line: string, input = ''): Promise<Finished> {
  const own = await cli(line, input);
  const { code, stdout } = await run('redis-cli', line.split(' '), input, { TERM: 'dumb' });
  expect({ code: own.code, stdout: own.stdout }).toEqual({ code, stdout });
  return own;
}

describeWith(['redis-server', 'redis-cli'], 'skein cli with a cluster', () => {
  beforeAll(async () => void (await cluster.startNodes([SKEIN, STOCK, STOCK, STOCK, STOCK, SKEIN])));
  afterAll(() => servers.removeAll());

  test('create changes nothing with too few or duplicate nodes, or without confirmation', async () => {
    expect((await cli(`--cluster create ${addresses()} --cluster-replicas 2`)).stderr).toContain('At least 9 nodes');
    expect((await cli(`--cluster create ${addresses()} ${nodes[0].address}`)).stderr).toContain('are the same node');
    expect((await cli(`--cluster create ${addresses()}`, 'no\n')).code).toBe(1);
    for (const node of nodes) expect(await node.view()).toMatchObject([{ slots: [] }]);
  });

  test('create returns when the cluster serves', async () => {
    const { code, stdout, stderr } = await cli(`--cluster create ${addresses()} --cluster-replicas 1`, 'yes\n');
    expect(code, stdout + stderr).toBe(0);
    expect(stdout.match(/1 additional replica/g)).toHaveLength(3);
    for (const node of nodes) expect((await node.clusterInfo())['cluster_state']).toBe('ok');
    expect((await cli(`--cluster create ${addresses()} --cluster-yes`)).stderr).toContain('is not empty');
  });

  test('-c follows MOVED, but not out of a transaction', async () => {
    const key = tagOfSlot(16_000);
    const { stdout } = await likeRedisCli(`-c -p ${nodes[0].port}`, `set ${key} a\nget ${tagOfSlot(1)}\nget ${key}\n`);
    expect(stdout).toContain(`-> Redirected to slot [16000] located at ${nodes[2].address}\nOK\n`);
    expect((await cli(`-p ${nodes[0].port} get ${key}`)).stdout).toContain('MOVED');
    expect((await cli(`-c -p ${nodes[0].port}`, `multi\nset ${key} b\nexec\n`)).stdout).toContain('EXECABORT');
    expect(await nodes[2].must('GET', key)).toBe('a');
  });

  test('check exits with 0 for a healthy cluster', async () => {
    await cluster.settled();
    expect((await likeRedisCli(`--cluster check ${nodes[1].address}`)).code).toBe(0);
  });

  test('-c follows ASK, and check finds the open slot', async () => {
    await cluster.openSlot(7, nodes[0], nodes[1]);
    expect((await cli(`-c -p ${nodes[2].port} set ${tagOfSlot(7)} a`)).stdout).toBe('OK\n');
    expect(await nodes[1].must('CLUSTER', 'COUNTKEYSINSLOT', 7)).toBe(1);
    expect((await likeRedisCli(`--cluster check ${HOST} ${nodes[1].port}`)).code).toBe(1);
  });

  test('check finds the slots of a master that is gone', async () => {
    await nodes[5].server.kill();
    await nodes[2].server.kill();
    const { code, stdout } = await cli(`--cluster check ${nodes[0].address}`);
    expect(stdout).toContain('[ERR] Not all 16384 slots are covered');
    expect(code).toBe(1);
  });
});
