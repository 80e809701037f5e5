/** Tests the connections of the cluster bus. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { makeCertificate, writeCertificate } from '../../support/certificates.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { AUTHORITY, connectTls, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { type ClusterNode, HOST } from './cluster-node.ts';
import { TestCluster } from './test-cluster.ts';

/** This is a MEET packet from a node outside this cluster, with its type changed to PING. */
const STRANGE_PING = readFileSync(
  new URL('../../unit/features/cluster/bus-samples/redis-7.2.meet', import.meta.url),
).fill(0, 12, 14);

const servers = new ServerGroup();
let cluster: TestCluster;
let node: ClusterNode;
let peer: ClusterNode;

beforeAll(async () => {
  cluster = await TestCluster.start(servers, { masters: [SKEIN, STOCK], options: { 'cluster-node-timeout': 600_000 } });
  [node, peer] = cluster.nodes;
});
afterAll(() => servers.removeAll());

/** Waits for both links. Returns their creation times. */
async function links(): Promise<Record<string, number>> {
  let all: string[][] = [];
  await cluster.until(
    'two links',
    async () => (all = (await node.must('CLUSTER', 'LINKS')) as string[][]).length === 2,
  );
  expect(all.map((link) => link[3])).toEqual([peer.id, peer.id]);
  return Object.fromEntries(all.map((link) => [link[1], Number(link[5])]));
}

function closed(socket: net.Socket): Promise<unknown> {
  return new Promise((resolve) =>
    socket
      .on('error', () => {})
      .on('close', resolve)
      .resume(),
  );
}

test('a killed outbound link reconnects, and the inbound link stays open', async () => {
  const before = await links();
  await node.must('DEBUG', 'CLUSTERLINK', 'KILL', 'TO', peer.id);
  const after = await links();
  expect(after['to']).toBeGreaterThan(before['to']);
  expect(after['from']).toBe(before['from']);
  expect((await node.info('clients'))['cluster_connections']).toBe('2');
});

test('invalid and excess idle connections are closed, and links to nodes stay open', async () => {
  const before = await links();
  for (const text of ['GET / HTTP/1.1\r\n\r\n', 'RCmb\0\0\0\0', 'RCmb\x30\0\0\0'.padEnd(80, '0')]) {
    const socket = net.connect(node.busPort, HOST);
    socket.write(text);
    await closed(socket);
  }
  const silent = Array.from({ length: 140 }, () => net.connect(node.busPort, HOST));
  await Promise.race(silent.map(closed));
  for (const socket of silent) socket.destroy();
  expect(await links()).toEqual(before);
});

test('a ping does not exempt an unknown peer from the connection limit', async () => {
  const sockets: net.Socket[] = [];
  const ends: Promise<unknown>[] = [];
  while (sockets.length < 140) {
    const socket = net.connect(node.busPort, HOST);
    sockets.push(socket);
    ends.push(closed(socket));
    socket.write(STRANGE_PING);
    await once(socket, 'data');
  }
  await ends[0];
  for (const socket of sockets) socket.destroy();
});

test('an unknown peer that does not read its pongs is disconnected', async () => {
  const socket = net.connect(node.busPort, HOST).on('error', () => {});
  const pings = Buffer.concat(Array(100).fill(STRANGE_PING));
  for (let bytes = 0; !socket.destroyed; bytes += pings.length) {
    expect(bytes).toBeLessThan(100e6);
    await new Promise((sent) => socket.write(pings, sent));
  }
});

test('a member can send a long message', async () => {
  const received = async () => (await node.clusterInfo())['cluster_stats_messages_publish_received'];
  await cluster.until('the message has come', async () => {
    await peer.must('PUBLISH', 'channel', Buffer.alloc(2_000_000));
    return (await received()) !== undefined;
  });
});

test('a link to a node that reads nothing is closed at cluster-link-sendbuf-limit', async () => {
  await node.must('CONFIG', 'SET', 'cluster-link-sendbuf-limit', '1mb');
  peer.server.signal('SIGSTOP');
  await cluster.until('the link is closed', async () => {
    await node.must('PUBLISH', 'channel', Buffer.alloc(500_000));
    return (await node.clusterInfo())['total_cluster_links_buffer_limit_exceeded'] !== '0';
  });
  peer.server.signal('SIGCONT');
  await links();
});

test.runIf(process.platform === 'linux')('outbound links use bind-source-addr', async () => {
  const { promise: source, resolve } = Promise.withResolvers<string | undefined>();
  const port = await freePort();
  const listener = net.createServer((socket) => {
    resolve(socket.remoteAddress);
    socket.destroy();
  });
  listener.listen(port, HOST);
  await node.must('CONFIG', 'SET', 'bind-source-addr', '127.0.0.7');
  await node.must('CLUSTER', 'MEET', HOST, 1, port);
  expect(await source).toBe('127.0.0.7');
  listener.close();
});

test('with tls-cluster the bus requires a certificate, and only TLS clients are told TLS ports', async () => {
  const secure = new TestCluster(servers, { options: { 'tls-cluster': 'yes', 'tls-replication': 'yes' } });
  const directory = mkdtempSync(join(tmpdir(), 'skein-renewal-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const files = writeCertificate(directory, makeCertificate('node', AUTHORITY));
  const own = { ...(await tlsOptions(files)), 'cluster-port': await freePort() };
  const other = { ...(await tlsOptions()), 'cluster-port': await freePort() };
  const [replica] = await secure.startNodes([SKEIN], { options: own });
  const [master] = await secure.startNodes([STOCK], { options: other });
  await master.must('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383);
  await replica.must('CLUSTER', 'MEET', HOST, other['tls-port'], other['cluster-port']);
  await secure.settled();
  await replica.must('CLUSTER', 'REPLICATE', master.id);
  await secure.until('the sync', async () => (await replica.info('replication'))['master_link_status'] === 'up');

  const client = await tlsClient(own['tls-port']);
  expect(await client.must('CLUSTER', 'NODES')).toContain(`${master.id} ${HOST}:${other['tls-port']}@`);
  expect(await replica.must('CLUSTER', 'NODES')).toContain(`${master.id} ${master.address}@`);
  client.close();

  await closed(tls.connect({ host: HOST, port: own['cluster-port'], rejectUnauthorized: false }));

  // The cluster bus must reload renewed certificate files. They are renewed twice, because the CONFIG SET itself could
  // load the first renewal.
  await replica.must('CONFIG', 'SET', 'tls-auto-reload-interval', 1);
  for (const name of ['second', 'third']) {
    writeCertificate(directory, { ...makeCertificate(name, AUTHORITY), name: 'node' });
    await secure.until(`the ${name} certificate`, async () => {
      const socket = await connectTls(own['cluster-port']);
      const shown = socket.getPeerCertificate().subject.CN;
      socket.destroy();
      return shown === name;
    });
  }
});
