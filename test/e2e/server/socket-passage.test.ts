/** Tests that accepted sockets reach the workers. */
import { once } from 'node:events';
import net from 'node:net';
import { networkInterfaces } from 'node:os';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { frame, RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const WORKERS = 3;
const outside = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
const ownAddress = outside.find(({ family, internal }) => family === 'IPv4' && !internal)?.address;

describeSkein('sockets reach the workers', () => {
  const servers = new ServerGroup();
  let server: ServerProcess;
  let admin: RespClient;
  let tlsPort: number;

  beforeAll(async () => {
    const options = await tlsOptions();
    tlsPort = options['tls-port'];
    server = await servers.start({
      command: serverUnderTest(),
      options: { ...options, 'tls-auth-clients': 'no', 'busy-reply-threshold': 100 },
      skeinOptions: { workers: WORKERS, shards: 2 },
    });
    admin = await server.connect();
  });
  afterAll(() => servers.removeAll());

  const connectedClients = async (): Promise<number> =>
    Number(/connected_clients:(\d+)/.exec(String(await admin.call('INFO', 'clients')))![1]);

  test('with their addresses, evenly distributed', async () => {
    const socket = net.connect(server.port, '127.0.0.1');
    await once(socket, 'connect');
    const client = await RespClient.speak(socket);
    const shown = `addr=127.0.0.1:${socket.localPort} laddr=127.0.0.1:${server.port} `;
    expect(String(await client.call('CLIENT', 'INFO'))).toContain(shown);
    const secure = await tlsClient(tlsPort);
    expect(String(await secure.call('CLIENT', 'INFO'))).toContain(` laddr=127.0.0.1:${tlsPort} `);
    const others = await Promise.all(Array.from({ length: 2 * WORKERS - 3 }, () => server.connect()));
    // A long script blocks its worker. With two clients per worker, that delays only one other client.
    const sleeper = others.pop()!;
    const asleep = sleeper.call('EVAL', 'local n = 0 while n < 1e9 do n = n + 1 end', 0);
    const clients = [admin, client, secure, ...others];
    let awake = 0;
    const answers = clients.map((one) => one.call('ECHO', 'here').then(() => awake++));
    await waitUntil('answers of the other workers', () => awake >= clients.length - 1);
    await waitUntil('the end of the script', async () => (await admin.call('SCRIPT', 'KILL')) === 'OK');
    await Promise.all([asleep, ...answers]);
    for (const one of [client, secure, sleeper, ...others]) one.close();
    await waitUntil('all have gone', async () => (await connectedClients()) === 1);
  });

  test('without a fallback', async () => {
    const secure = await tlsClient(tlsPort);
    for (const client of [admin, secure])
      expect(await client.must('INFO', 'server')).toContain('node_fallbacks:none\r');
    secure.close();
  });

  test('and carry large values in both directions until either side closes them', async () => {
    const socket = net.connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
    const value = Buffer.alloc(8 << 20, 'skein ');
    let bytes = 0;
    socket.on('data', (chunk) => (bytes += chunk.length));
    // The client closes its side before it has read a reply.
    socket.end(Buffer.concat([frame(['SET', 'large', value]), ...Array(4).fill(frame(['GET', 'large']))]));
    await once(socket, 'end');
    expect(bytes).toBe(5 + 4 * (value.length + `$${value.length}\r\n\r\n`.length));
    const victim = await server.connect();
    await admin.must('CLIENT', 'KILL', 'ID', Number(await victim.call('CLIENT', 'ID')));
    await victim.closed;
    const rude = net.connect(server.port, '127.0.0.1', () => rude.resetAndDestroy());
    await once(rude, 'close');
    await waitUntil('all have gone', async () => (await connectedClients()) === 1);
  });

  test('within maxclients, and only those that protected mode allows', async () => {
    await admin.must('CONFIG', 'SET', 'maxclients', '3');
    const clients: RespClient[] = [];
    // A connection that was reset may still be on its way to a worker. It counts for the limit, but INFO does not
    // show it yet.
    await waitUntil('two more clients are served', async () => {
      const client = await server.connect();
      if ((await client.call('PING').catch(() => null)) === 'PONG') clients.push(client);
      return clients.length === 2;
    });
    const refused = await server.connect();
    expect(String(await refused.nextReply())).toBe('-ERR max number of clients reached\r\n');
    await refused.closed;
    await admin.must('CONFIG', 'SET', 'maxclients', '1000');
    for (const client of clients) client.close();
    if (ownAddress === undefined) return;
    await admin.must('CONFIG', 'SET', 'bind', `127.0.0.1 ${ownAddress}`);
    const [denied] = (await once(net.connect(server.port, ownAddress), 'data')) as [Buffer];
    expect(String(denied)).toMatch(/^-DENIED /);
    expect(await (await server.connect()).call('PING')).toBe('PONG');
  });

  test('from the new port after CONFIG SET port', async () => {
    const port = await freePort();
    await admin.must('CONFIG', 'SET', 'port', port);
    expect(await (await RespClient.connect(port)).call('PING')).toBe('PONG');
    await expect(server.connect()).rejects.toThrow('ECONNREFUSED');
    const taken = net.createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    const { port: busy } = taken.address() as net.AddressInfo;
    expect(String(await admin.callRaw(['CONFIG', 'SET', 'port', busy]))).toContain('Unable to listen on this port');
    expect(await (await RespClient.connect(port)).call('PING')).toBe('PONG');
    taken.close();
  });
});
