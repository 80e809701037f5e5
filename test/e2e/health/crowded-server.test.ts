/** Checks that liveness probes succeed however many clients are connected. */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup } from '../../support/server-process.ts';
import { AUTHORITY, FILES, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Starts a server that is at its limit: maxclients is 1, and one client is connected. */
async function startFull(isTls: boolean) {
  const [tls, httpPort] = [await tlsOptions(), await freePort()];
  const skeinOptions = { workers: 1, shards: 1, 'http-port': httpPort, 'http-tls': isTls ? 'yes' : 'no' };
  const server = await servers.start({ command: SKEIN, options: tls, skeinOptions });
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'maxclients', 1);
  /** Returns the status and the body. */
  const get = async (path: string, socket?: net.Socket): Promise<string> => {
    const own = socket === undefined ? { agent: false } : { createConnection: () => socket };
    const options = { host: '127.0.0.1', port: httpPort, path, ca: AUTHORITY.cert, ...own };
    const [response] = await once((isTls ? https : http).get(options), 'response');
    return `${response.statusCode} ${await text(response)}`;
  };
  return { server, client, httpPort, tlsPort: tls['tls-port'], get };
}

/** Opens connections that never finish a request, and waits until the server has closed most of them. */
async function crowd(port: number): Promise<void> {
  const sockets = Array.from({ length: 200 }, () =>
    net
      .connect(port, '127.0.0.1')
      .on('error', () => {})
      .resume(),
  );
  onTestFinished(() => sockets.forEach((socket) => void socket.destroy()));
  await waitUntil('the crowd has shrunk', () => sockets.filter((socket) => !socket.closed).length <= 32);
}

test.each([false, true])('at maxclients only /healthz is served (TLS: %s)', async (isTls) => {
  const { client, httpPort, get } = await startFull(isTls);
  await crowd(httpPort);
  expect(await get('/healthz')).toBe('200 ok\n');
  for (const path of ['/readyz', '/set/a/b', '/healthzz'])
    expect(await get(path)).toBe('503 {"error":"ERR max number of clients reached"}');
  expect(await client.must('DBSIZE')).toBe(0);
});

test.runIf(process.platform === 'linux')('a connection flood does not evict a probe from another address', async () => {
  const { httpPort, get } = await startFull(false);
  const probe = net.connect({ port: httpPort, host: '127.0.0.1', localAddress: '127.0.0.2' });
  await once(probe, 'connect');
  await crowd(httpPort);
  expect(await get('/healthz', probe)).toBe('200 ok\n');
});

test('at maxclients skein health says alive and not ready, also with TLS', async () => {
  const { server, tlsPort } = await startFull(false);
  for (const address of [
    ['-p', server.port],
    ['-p', tlsPort, '--cacert', FILES.authority.cert],
  ]) {
    const words = [...SKEIN.args, 'health', '--timeout', '60', ...address.map(String)];
    expect(await run(process.execPath, [...words, '--live'])).toMatchObject({ code: 0, stdout: 'ok\n' });
    expect(await run(process.execPath, words)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^refused: .*clients/),
    });
  }
});
