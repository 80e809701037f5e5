/** Tests ACL users across several workers, in config and ACL files, and after a restart. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil, within } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** Opens four connections authenticated as `user`, enough to reach both workers. */
async function connections(server: ServerProcess, user: string) {
  const clients = await Promise.all(Array.from({ length: 4 }, () => server.connect(3)));
  for (const client of clients) await client.must('AUTH', user, 'x');
  return clients;
}

describe('with two workers', () => {
  test('connections of a deleted user are closed', async () => {
    const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2 } });
    const admin = await server.connect();
    await admin.must('ACL', 'SETUSER', 'u', 'on', 'nopass', '+@all');
    const clients = await connections(server, 'u');
    expect(await admin.must('ACL', 'DELUSER', 'u', 'nobody')).toBe(1);
    expect(String(await admin.must('CLIENT', 'LIST'))).not.toContain('user=u ');
    await within('their end', Promise.all(clients.map(({ closed }) => closed)), 5000);
  });

  test('only subscribers that lose access to their channels are disconnected, before ACL SETUSER replies', async () => {
    const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2 } });
    const admin = await server.connect();
    await admin.must('ACL', 'SETUSER', 'u', 'on', 'nopass', '+@all', 'resetchannels', '&a', '&b', '&p*');
    const clients = await connections(server, 'u');
    for (const [i, client] of clients.entries()) client.send(i % 2 === 0 ? 'SUBSCRIBE a\r\n' : 'PSUBSCRIBE p*\r\n');
    await waitUntil('the subscriptions', () => clients.every(({ pushes }) => pushes.length === 1));
    await admin.must('ACL', 'SETUSER', 'u', 'resetchannels', '&p*');
    expect([await admin.must('PUBLISH', 'a', 'x'), await admin.must('PUBLISH', 'p1', 'x')]).toEqual([0, 2]);
    await within('their end', Promise.all([clients[0].closed, clients[2].closed]), 5000);
    await waitUntil('the message', () => clients[1].pushes.length === 2 && clients[3].pushes.length === 2);
  });

  test('a client blocked in BLPOP gets an error if it has lost access to the key', async () => {
    const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 4 } });
    const admin = await server.connect();
    await admin.must('ACL', 'SETUSER', 'u', 'on', 'nopass', '+@all', '~*');
    const clients = await connections(server, 'u');
    const waiting = clients.map((client, i) => client.call('BLPOP', `list:${i}`, 0));
    await waitUntil('all wait', async () => /blocked_clients:4/.test(String(await admin.must('INFO', 'clients'))));
    await admin.must('ACL', 'SETUSER', 'u', 'resetkeys', '~list:0');
    for (let i = 0; i < clients.length; i++) await admin.must('RPUSH', `list:${i}`, 'element');
    const replies = await Promise.all(waiting);
    expect(replies[0]).toEqual(['list:0', 'element']);
    const denied = new ReplyError('NOPERM No permissions to access a key');
    expect(replies.slice(1)).toEqual([denied, denied, denied]);
    expect(await admin.must('LLEN', 'list:1')).toBe(1);
    expect(String(await admin.must('INFO', 'stats'))).toContain('acl_access_denied_key:3');

    // Access to the database is checked again in the same way, including for pipelined commands that run as one batch.
    const reader = clients[0].pipeline([
      ['SELECT', 1],
      ['BLPOP', 'list:0', 0],
      ['LLEN', 'list:0'],
      ['LLEN', 'list:0'],
    ]);
    await waitUntil('it waits', async () => /blocked_clients:1/.test(String(await admin.must('INFO', 'clients'))));
    await admin.pipeline([
      ['ACL', 'SETUSER', 'u', 'db=0'],
      ['SELECT', 1],
      ['RPUSH', 'list:0', 'element'],
    ]);
    expect(await reader).toEqual(['OK', ...Array(3).fill(new ReplyError('NOPERM No permissions to access database'))]);
  });
});

describe('users in files', () => {
  test('CONFIG REWRITE keeps them, and the password of the default user', async () => {
    const first = await servers.start({ command: SKEIN, config: 'user old on >x ~* +@all\n', options: {} });
    const admin = await first.connect();
    await admin.must('ACL', 'SETUSER', 'new', 'on', '>secret', '%R~a*', '(+set ~b)', '-@all', '+get');
    await admin.must('ACL', 'DELUSER', 'old');
    await admin.must('CONFIG', 'SET', 'requirepass', 'password');
    const users = await admin.must('ACL', 'LIST');
    await admin.must('CONFIG', 'REWRITE');
    const info = String(await admin.must('INFO', 'server'));
    const path = /config_file:(.*)\r/.exec(info)![1];
    const config = readFileSync(path, 'utf8');
    expect(config).not.toContain('secret');
    const second = await servers.start({ command: SKEIN, config });
    const client = await second.connect();
    expect(await client.call('PING')).toEqual(new ReplyError('NOAUTH Authentication required.'));
    await client.must('AUTH', 'password');
    expect(await client.must('ACL', 'LIST')).toEqual(users);
  });

  test('ACL SAVE and LOAD work; a file with errors changes nothing and fails the startup', async () => {
    const directory = await servers.start({ command: SKEIN }).then(({ directory }) => directory);
    const path = join(directory, 'users.acl');
    writeFileSync(path, 'user default on nopass ~* &* +@all\nuser u on >x ~* +@all\n');
    const server = await servers.start({ command: SKEIN, options: { aclfile: path } });
    const admin = await server.connect();
    const [client] = await connections(server, 'u');
    await admin.must('ACL', 'SETUSER', 'u', '-get');
    await admin.must('ACL', 'SAVE');
    expect(readFileSync(path, 'latin1')).toMatch(/^user default on nopass .*\nuser u on .* \+@all -get\n$/);
    writeFileSync(path, 'user u on >x ~* +@all\n');
    await admin.must('ACL', 'LOAD');
    // The user still exists, so its clients stay connected.
    expect(await client.call('GET', 'a')).toBeNull();
    writeFileSync(path, 'user u on\nuser u off\nuser v +nope\nnonsense\n');
    const error = ((await admin.call('ACL', 'LOAD')) as ReplyError).message;
    expect(error).toContain(`Duplicate user 'u' found on line 2`);
    expect(error).toContain(`${path}:3: Unknown command or category name in ACL`);
    expect(error).toContain(`${path}:4 should start with user keyword`);
    expect(await client.call('GET', 'a')).toBeNull();
    await expect(servers.start({ command: SKEIN, options: { aclfile: path } })).rejects.toThrow(/users\.acl:3/);
  });
});
