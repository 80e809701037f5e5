/** The ports of a server with a directory admit only those whom the application has admitted, also after a takeover. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { connectTls, tlsOptions } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Opener } from './opener.ts';
import { newDirectory } from './surroundings.ts';

const { createServer, ioredisOptions, nodeRedisOptions, RedisMemoryServer } = await builtLibrary();
/** A long timeout, so that a loaded test machine is not mistaken for a blocked owner. */
const PATIENT = { ownerTimeout: 120_000 };

async function open(options: ServerOptions): Promise<SkeinServer> {
  const server = await createServer({ ...PATIENT, ...options });
  onTestFinished(() => server.close());
  return server;
}

const spawn = (options: ServerOptions): Promise<Opener> => Opener.open({ ...PATIENT, ...options });

/** Sends inline commands and a PING on a new connection, and returns the first word of each reply. */
async function ask(to: number | Duplex, ...commands: string[]): Promise<string> {
  const stream = typeof to === 'number' ? net.connect(to, '127.0.0.1') : to;
  stream.write([...commands, 'PING', ''].join('\r\n'));
  let text = '';
  for await (const bytes of stream) if ((text += bytes).split('\r\n').length > commands.length + 1) break;
  return text.match(/^\S+/gm)!.join(' ');
}

/** Runs commands in the owner, which is killed as soon as the last is acknowledged. Waits for the next owner. */
async function changeAndDie(owner: Opener, next: SkeinServer, ...commands: string[]): Promise<void> {
  owner.child.send(`(async () => {
    for (const line of ${JSON.stringify(commands)}) await db.async.call(...line.split(' '));
    process.kill(process.pid, 'SIGKILL');
  })()`);
  await owner.exited;
  await next.db.async.get('k');
}

describe.each(['first', 'ownThread', 'joined', 'heir'])('the generated password of a server that is %s', (role) => {
  async function start(options: ServerOptions = {}): Promise<SkeinServer> {
    const dir = newDirectory();
    const owner = role === 'joined' || role === 'heir' ? await spawn({ dir, ...options }) : null;
    const server = await open({ dir, ownThread: role === 'ownThread', ...options });
    const { url } = server;
    if (role === 'heir') await owner!.kill();
    await server.db.async.set('k', 'private');
    expect(server.url).toBe(url);
    return server;
  }

  test('protects the ports, and is not needed by the application', async () => {
    const [lines, httpPort] = [[] as string[], await freePort()];
    const server = await start({ 'http-port': httpPort, log: (line) => lines.push(line) });
    expect(await ask(server.port, 'GET k')).toBe('-NOAUTH -NOAUTH');
    expect(await ask(server.port, `AUTH ${server.password}`, 'RESET')).toBe('+OK +RESET -NOAUTH');
    const get = (token: string) =>
      fetch(`http://127.0.0.1:${httpPort}/get/k`, { headers: { authorization: `Bearer ${token}` } });
    expect((await get('any')).status).toBe(401);
    expect(await (await get(server.password)).json()).toEqual({ result: 'private' });

    const clients = [new Redis(server.url), new Redis(ioredisOptions(server))];
    const others = [createClient({ url: server.url }), createClient(await nodeRedisOptions(server))];
    for (const client of others) await client.connect();
    for (const client of [...clients, ...others]) expect(await client.get('k')).toBe('private');
    for (const client of clients) client.disconnect();
    for (const client of others) client.destroy();
    expect(await ask(server.connect(), 'RESET')).toBe('+RESET +PONG');
    await server.db.async.call('CONFIG', 'SET', 'repl-diskless-sync-delay', 0);
    await server.backup(join(newDirectory(), 'backup.rdb'));
    expect(inspect(server) + lines.join('')).not.toContain(server.password);
  });

  test('gives way to a password that the application sets', async () => {
    const server = await start();
    await server.db.async.call('ACL', 'SETUSER', 'default', '>mine');
    expect(await ask(server.connect())).toBe('-NOAUTH');
    await server.db.async.call('CONFIG', 'SET', 'requirepass', 'new');
    await waitUntil('the new URL', () => server.url.includes(':new@'));
    expect(await ask(server.connect(), 'PING', 'AUTH new')).toBe('-NOAUTH +OK +PONG');
  });
});

test('a Unix socket and a client certificate need no generated password', async () => {
  const [tls, unixsocket] = [await tlsOptions(), join(newDirectory(), 'socket')];
  await open({ dir: newDirectory(), ...tls, 'tls-auth-clients': 'optional', unixsocket });
  expect(await ask(net.connect(unixsocket))).toBe('+PONG');
  expect(await ask(await connectTls(tls['tls-port']))).toBe('+PONG');
  expect(await ask(await connectTls(tls['tls-port'], { cert: undefined, key: undefined }))).toBe('-NOAUTH');
});

test('requirepass: false opens the port, also from a process that joins', async () => {
  const dir = newDirectory();
  const owner = await spawn({ dir });
  const server = await open({ dir, requirepass: false });
  expect(await ask((await owner.run('server.port')) as number)).toBe('+PONG');
  await changeAndDie(owner, server);
  expect([server.password, await ask(server.port)]).toEqual(['', '+PONG']);
});

test('the URL and backups work after ACL SETUSER has removed the generated password', async () => {
  const server = await open({ dir: newDirectory(), 'repl-diskless-sync-delay': 0 });
  await server.db.async.call('ACL', 'SETUSER', 'default', 'nopass');
  expect(server.url).toBe(`redis://127.0.0.1:${server.port}`);
  await server.backup(join(newDirectory(), 'backup.rdb'));
});

test.each([
  ['resetpass >mine', 'default'],
  ['off', 'ann'],
])('the URL omits a generated password that ACL SETUSER default %s has revoked', async (rules, username) => {
  const server = await open({ dir: newDirectory(), user: 'ann on >mine +@all' });
  await server.db.async.call('ACL', 'SETUSER', 'default', ...rules.split(' '));
  expect(server.password).toBe('');
  const client = new Redis(server.url, { username, password: 'mine' });
  onTestFinished(() => client.disconnect());
  expect(await client.acl('WHOAMI')).toBe(username);
});

test('RedisMemoryServer generates no password for --dir', async () => {
  const server = new RedisMemoryServer({ instance: { args: ['--dir', newDirectory(), '--hz', '5', '--hz', '6'] } });
  onTestFinished(async () => void (await server.stop()));
  expect(await ask(await server.getPort())).toBe('+PONG');
});

describe('a port that the application has closed', () => {
  test('is not opened by a process that joins, also after a takeover, unless it asks for one', async () => {
    const dir = newDirectory();
    const owner = await spawn({ dir, port: false });
    const server = await open({ dir });
    expect(() => server.url).toThrow('port: 0');
    await changeAndDie(owner, server);
    expect([server.port, await (await spawn({ dir })).run('server.port')]).toEqual([0, 0]);
    const port = await (await spawn({ dir, port: 0 })).run('server.port');
    expect(await ask(port as number)).toBe('-NOAUTH');
  });

  test('with CONFIG SET stays closed in all processes', async () => {
    const [dir, port] = [newDirectory(), await freePort()];
    const owner = await spawn({ dir, port });
    const server = await open({ dir });
    const forwarding = server.port;
    await changeAndDie(owner, server, 'CONFIG SET port 0');
    expect(await (await spawn({ dir, port })).run('server.port')).toBe(0);
    for (const one of [port, forwarding]) await expect(ask(one)).rejects.toThrow('ECONNREFUSED');
  });

  test('is not closed by a script with port: false that takes over', async () => {
    const dir = newDirectory();
    const owner = await spawn({ dir });
    await changeAndDie(owner, await open({ dir, port: false }));
    expect(await (await spawn({ dir })).run('server.port')).toBeGreaterThan(0);
  });
});

describe('a takeover', () => {
  test('keeps CONFIG SET, which a process with the old options does not undo', async () => {
    const options = { dir: newDirectory(), port: await freePort(), requirepass: 'old' };
    const owner = await spawn(options);
    const server = await open(options);
    const changed = {
      bind: '127.0.0.1 -::1',
      'protected-mode': 'no',
      'tls-protocols': 'TLSv1.3',
      appendfsync: 'always',
    };
    await owner.run(`db.async.call('CONFIG', 'SET', ...${JSON.stringify(Object.entries(changed).flat())})`);
    await changeAndDie(owner, server, 'CONFIG SET requirepass new');
    const script = await spawn(options);
    expect(await ask(options.port, 'AUTH old', 'AUTH new')).toBe('-WRONGPASS +OK +PONG');
    await server.close();
    await script.run("db.async.get('k')");
    expect(await script.run(`db.async.call('CONFIG', 'GET', ...${JSON.stringify(Object.keys(changed))})`)).toEqual(
      changed,
    );
    expect(await ask(options.port, 'AUTH old', 'AUTH new')).toBe('-WRONGPASS +OK +PONG');
    await spawn({ ...options, requirepass: 'newest' });
    expect(await ask(options.port, 'AUTH new', 'AUTH newest')).toBe('-WRONGPASS +OK +PONG');
  });

  test('keeps the changes of users, and reads the others from the ACL file', async () => {
    const options = { dir: newDirectory(), aclfile: join(newDirectory(), 'users.acl') };
    const users = ['default on nopass +@all', 'gone on >a +@all', 'kept on >a +@all'];
    const write = () => writeFileSync(options.aclfile, users.map((user) => `user ${user}\n`).join(''));
    write();
    const owner = await spawn(options);
    const server = await open(options);
    users[2] = 'kept on >edited +@all';
    write();
    const changes = ['ACL DELUSER gone', 'ACL SETUSER ann on >b +ping (+get ~a)', 'ACL SETUSER default off'];
    await changeAndDie(owner, server, ...changes);
    expect(await ask(server.port, 'PING', 'AUTH gone a', 'AUTH kept edited', 'AUTH ann b', 'GET a', 'GET b')).toBe(
      '-NOAUTH -WRONGPASS +OK +OK $-1 -NOPERM +PONG',
    );
  });

  test.skipIf(process.platform === 'win32')(
    'by a new process keeps the changes and both generated passwords',
    async () => {
      const dir = newDirectory();
      const owner = await spawn({ dir });
      const joiner = await spawn({ dir });
      await owner.run(
        "db.async.call('ACL', 'SETUSER', 'ann', 'on', '>a', '+ping'), db.async.call('CONFIG', 'SET', 'hz', 33)",
      );
      const [port, password] = (await joiner.run('[server.port, server.password]')) as [number, string];
      // The joiner is suspended, so that the new process acquires the lock.
      joiner.child.kill('SIGSTOP');
      await owner.kill();
      const server = await open({ dir });
      const own = server.password;
      joiner.child.kill('SIGCONT');
      await joiner.run("db.async.get('k')");
      const check = async () => {
        expect(await ask(port, 'PING', `AUTH ${password}`, `AUTH ${own}`, 'AUTH ann a')).toBe(
          '-NOAUTH +OK +OK +OK +PONG',
        );
        expect(await joiner.run("db.async.call('CONFIG', 'GET', 'hz')")).toEqual({ hz: '33' });
      };
      await check();
      expect(await ask(server.connect())).toBe('+PONG');
      await server.close();
      await joiner.run("db.async.get('k')");
      await check();
    },
  );

  test('does not keep a change of the data that the server loads', async () => {
    const dir = newDirectory();
    const owner = await spawn({ dir });
    const server = await open({ dir });
    server.db.set('k', 'v');
    const master = net.createServer().listen(0, '127.0.0.1');
    await once(master, 'listening');
    onTestFinished(() => void master.close());
    await changeAndDie(owner, server, `REPLICAOF 127.0.0.1 ${(master.address() as net.AddressInfo).port}`);
    expect(server.db.append('k', 'w')).toBe(2);
  });
});
