/** Tests the ports of a server that was started with `raft-peers` and is still waiting to form a group. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { connect } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test('a waiting peer answers probes over HTTPS, TLS and its Unix socket', async () => {
  const [tls, httpPort] = [await tlsOptions(), await freePort()];
  const skeinOptions = {
    ...tls,
    'tls-cluster': 'yes',
    'tls-auth-clients': 'no',
    'http-port': httpPort,
    'http-tls': 'yes',
    unixsocket: 'socket',
    'raft-port': await freePort(),
    'raft-peers': '127.0.0.1,127.0.0.1:1',
  };
  const node = servers.add(await ServerProcess.spawn({ command: SKEIN, skeinOptions }));
  await waitUntil('the wait', () => node.log().includes('a new group requires all peers (127.0.0.1:1:'));
  const request = get({ host: '127.0.0.1', port: httpPort, path: '/healthz', rejectUnauthorized: false });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  expect(response.resume().statusCode).toBe(200);
  const secure = await tlsClient(tls['tls-port'], { cert: undefined, key: undefined });
  for (const client of [secure, await RespClient.speak(connect(`${node.directory}/socket`))]) {
    expect(String(await client.call('INFO', 'health'))).toContain('not_ready_reasons:raft-no-group');
    client.close();
  }
});

test('a waiting peer takes part in a founding only for a client with the password', async () => {
  const skeinOptions = {
    requirepass: 'Secret-é',
    'raft-port': await freePort(),
    'raft-peers': '127.0.0.1,127.0.0.1:1',
  };
  const node = servers.add(await ServerProcess.spawn({ command: SKEIN, skeinOptions }));
  await waitUntil('the wait', () => node.log().includes('a new group requires all peers'));
  const client = await RespClient.connect(node.port);
  const found = async () => String(await client.callRaw(['CLUSTER', 'RAFT-JOIN', 'FOUND']));
  expect(await found()).toMatch(/^-NOAUTH/);
  await client.call('AUTH', 'default', 'secret');
  expect(await found()).toMatch(/^-NOAUTH/);
  await client.call('AUTH', 'default', Buffer.from('Secret-é'));
  expect(await found()).toContain('"kind":"waiting"');
  client.close();
});
