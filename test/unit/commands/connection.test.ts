import { describe, expect, it } from 'vitest';
import { CLIENT_FLAG } from '../../../src/engine/stats/client-records.ts';
import { MODULES } from '../../../src/engine/stats/modules.ts';
import { InProcess } from './in-process.ts';

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

describe('the connection', () => {
  it('PING and ECHO return their argument, and SELECT accepts only a valid database index', () => {
    const server = new InProcess();
    expect(server.run('PING')).toBe('+PONG\r\n');
    expect(server.run('ping', 'a b')).toBe(bulk('a b'));
    expect(server.run('PING', 'a', 'b')).toBe("-ERR wrong number of arguments for 'ping' command\r\n");
    expect(server.run('ECHO', '')).toBe(bulk(''));
    expect(server.run('SELECT', 15)).toBe('+OK\r\n');
    expect(server.session.db).toBe(15);
    expect(server.run('SELECT', 16)).toBe('-ERR DB index is out of range\r\n');
    expect(server.run('SELECT', -1)).toBe('-ERR DB index is out of range\r\n');
    expect(server.run('SELECT', 'x')).toBe('-ERR value is not an integer or out of range\r\n');
    expect(server.run('SELECT', '99999999999')).toBe(
      '-ERR value is out of range, value must between -2147483648 and 2147483647\r\n',
    );
    expect(server.session.db).toBe(15);
  });

  it('the error for an unknown command names the command and its first arguments', () => {
    const server = new InProcess();
    expect(server.run('NOSUCH', 'a', 'b\r\n')).toBe(
      "-ERR unknown command 'NOSUCH', with args beginning with: 'a' 'b  ' \r\n",
    );
    expect(server.run('x'.repeat(200), 'y'.repeat(200), 'z')).toBe(
      `-ERR unknown command '${'x'.repeat(128)}', with args beginning with: '${'y'.repeat(128)}' \r\n`,
    );
    expect(server.run('CLIENT', 'NOSUCH')).toBe("-ERR unknown subcommand 'NOSUCH'. Try CLIENT HELP.\r\n");
    expect(server.run('CONFIG')).toBe("-ERR wrong number of arguments for 'config' command\r\n");
  });

  it('without a configured password, AUTH <password> fails and AUTH default accepts any password', () => {
    const server = new InProcess();
    expect(server.run('AUTH', 'x')).toMatch(/^-ERR AUTH <password> called without any password configured/);
    expect(server.run('AUTH', 'default', 'anything')).toBe('+OK\r\n');
    expect(server.run('AUTH', 'other', 'x')).toMatch(/^-WRONGPASS /);
    expect(server.run('AUTH', 'a', 'b', 'c')).toBe('-ERR syntax error\r\n');
  });

  it('with requirepass, commands get NOAUTH until AUTH gives the exact password, and again after RESET', () => {
    const server = new InProcess({ settings: { requirepass: 'secret' } });
    expect(server.run('PING')).toBe('-NOAUTH Authentication required.\r\n');
    for (const wrong of ['', 'secre', 'secrets', 'secretsecret', 'Secret']) {
      expect(server.run('AUTH', wrong)).toBe('-WRONGPASS invalid username-password pair or user is disabled.\r\n');
    }
    expect(server.run('AUTH', 'other', 'secret')).toMatch(/^-WRONGPASS/);
    expect(server.run('AUTH', 'secret')).toBe('+OK\r\n');
    expect(server.run('PING')).toBe('+PONG\r\n');
    expect(server.run('RESET')).toBe('+RESET\r\n');
    expect(server.run('PING')).toMatch(/^-NOAUTH/);
    expect(server.run('AUTH', 'default', 'secret')).toBe('+OK\r\n');
  });

  it('HELLO chooses the protocol', () => {
    const server = new InProcess();
    const tail = (id: number, proto = 2) =>
      `${bulk('id')}:${id}\r\n${bulk('mode')}${bulk('standalone')}${bulk('role')}${bulk('master')}${bulk('modules')}*${MODULES.length}\r\n` +
      MODULES.map(
        ({ name, version }) =>
          `${proto === 2 ? '*8' : '%4'}\r\n${bulk('name')}${bulk(name)}${bulk('ver')}:${version}\r\n${bulk('path')}${bulk('')}${bulk('args')}*0\r\n`,
      ).join('');
    const head = `${bulk('server')}${bulk('redis')}${bulk('version')}${bulk('7.4.0')}${bulk('proto')}`;
    const { id } = server.session;
    expect(server.run('HELLO')).toBe(`*14\r\n${head}:2\r\n${tail(id)}`);
    expect(server.run('HELLO', 3, 'SETNAME', 'zoe')).toBe(`%7\r\n${head}:3\r\n${tail(id, 3)}`);
    expect(server.session.name).toBe('zoe');
    expect(server.server.clients.read(server.session.record)).toMatchObject({ resp: 3, name: 'zoe' });
    expect(server.run('HELLO')).toMatch(/^%7/);
    expect(server.run('HELLO', 2)).toBe(`*14\r\n${head}:2\r\n${tail(id)}`);
    expect(server.run('HELLO', 4)).toBe('-NOPROTO unsupported protocol version\r\n');
    expect(server.run('HELLO', 'x')).toBe('-ERR Protocol version is not an integer or out of range\r\n');
    expect(server.run('HELLO', 3, 'WHAT')).toBe("-ERR Syntax error in HELLO option 'WHAT'\r\n");
    expect(server.run('HELLO', 3, 'SETNAME')).toBe("-ERR Syntax error in HELLO option 'SETNAME'\r\n");
    expect(server.run('HELLO', 3, 'SETNAME', 'a b')).toMatch(/^-ERR Client names cannot contain spaces/);
    expect(server.session.resp).toBe(2);
  });

  it('HELLO authenticates', () => {
    const server = new InProcess({ settings: { requirepass: 'secret' } });
    expect(server.run('HELLO', 3)).toMatch(/^-NOAUTH HELLO must be called with the client already authenticated/);
    expect(server.run('HELLO', 3, 'AUTH', 'default', 'no')).toMatch(/^-WRONGPASS/);
    expect(server.session.resp).toBe(2);
    expect(server.run('HELLO', 3, 'SETNAME', 'zoe', 'AUTH', 'default', 'secret')).toMatch(/^%7/);
    expect(server.session.name).toBe('zoe');
    expect(server.run('PING')).toBe('+PONG\r\n');
  });

  it('RESET restores the defaults of the connection, and QUIT closes it after the reply', () => {
    const server = new InProcess();
    server.run('HELLO', 3, 'SETNAME', 'zoe');
    server.run('SELECT', 3);
    server.run('CLIENT', 'NO-EVICT', 'ON');
    expect(server.run('RESET')).toBe('+RESET\r\n');
    const { session } = server;
    expect([session.db, session.resp, session.name, session.noEvict]).toEqual([0, 2, '', false]);
    expect(server.server.clients.read(session.record)).toMatchObject({ resp: 2, name: '', flags: 0 });
    expect(server.run('QUIT', 'now')).toBe('+OK\r\n');
    expect(server.runAs(server.connect(), 'CLIENT', 'LIST')).toMatch(/^id=1 .* flags=A /m);
    expect(session.closeAfterReply).toBe(true);
  });
});

describe('CLIENT', () => {
  it('ID returns the client id, and SETNAME and SETINFO store valid values and reject invalid ones', () => {
    const server = new InProcess();
    expect(server.run('CLIENT', 'ID')).toBe(`:${server.session.id}\r\n`);
    expect(server.run('CLIENT', 'GETNAME')).toBe('$-1\r\n');
    expect(server.run('CLIENT', 'SETNAME', 'zoe')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'GETNAME')).toBe(bulk('zoe'));
    expect(server.run('CLIENT', 'SETNAME', 'a\nb')).toMatch(/^-ERR Client names cannot/);
    expect(server.run('CLIENT', 'SETNAME', '')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'GETNAME')).toBe('$-1\r\n');
    expect(server.run('CLIENT', 'SETINFO', 'LIB-NAME', 'ioredis')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'SETINFO', 'lib-ver', '5.0')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'SETINFO', 'lib-ver', '5 0')).toBe(
      '-ERR lib-ver cannot contain spaces, newlines or special characters.\r\n',
    );
    expect(server.run('CLIENT', 'SETINFO', 'what', 'x')).toBe("-ERR Unrecognized option 'what'\r\n");
    expect([server.session.libName, server.session.libVersion]).toEqual(['ioredis', '5.0']);
  });

  it('INFO and LIST show connections as Redis does', () => {
    const server = new InProcess();
    const other = server.connect();
    server.run('HELLO', 3);
    server.run('CLIENT', 'SETINFO', 'LIB-NAME', 'lib');
    server.nowMs += 2500;
    const own = server.run('CLIENT', 'INFO');
    const line =
      `id=${server.session.id} addr=127.0.0.1:1 laddr=127.0.0.1:6379 fd=8 name= age=2 idle=0 flags=N db=0 sub=0 psub=0 ssub=0` +
      ' multi=-1 qbuf=26 qbuf-free=0 argv-mem=10 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=1114 events=r' +
      ' cmd=client|info user=default redir=-1 resp=3 lib-name=lib lib-ver= watch=0 tot-net-in=0 tot-net-out=0 tot-cmds=0\n';
    expect(own).toBe(`=${line.length + 4}\r\ntxt:${line}\r\n`);
    server.run('CLIENT', 'NO-TOUCH', 'on');
    server.run('HELLO', 2);
    const lines = server.run('CLIENT', 'LIST').split('\r\n')[1].trim().split('\n');
    expect(lines).toHaveLength(2);
    expect(lines[0]).toMatch(/ flags=T .* cmd=client\|list /);
    expect(lines[1]).toMatch(new RegExp(`^id=${other.id} .* cmd=NULL `));
    expect(server.run('CLIENT', 'LIST', 'ID', other.id, 999, other.id).match(/id=/g)).toHaveLength(2);
    expect(server.run('CLIENT', 'LIST', 'TYPE', 'normal').match(/id=/g)).toHaveLength(2);
    expect(server.run('CLIENT', 'LIST', 'TYPE', 'pubsub')).toBe('$0\r\n\r\n');
    expect(server.run('CLIENT', 'LIST', 'TYPE', 'odd')).toBe("-ERR Unknown client type 'odd'\r\n");
    expect(server.run('CLIENT', 'LIST', 'ID', 'x')).toBe('-ERR Invalid client ID\r\n');
    expect(server.run('CLIENT', 'LIST', 'ID')).toBe('-ERR syntax error\r\n');
  });

  it('REPLY OFF and SKIP suppress replies', () => {
    const server = new InProcess();
    expect(server.run('CLIENT', 'REPLY', 'OFF')).toBe('');
    expect(server.run('PING') + server.run('NOSUCH')).toBe('');
    expect(server.run('CLIENT', 'REPLY', 'SKIP')).toBe('');
    expect(server.run('PING')).toBe('');
    expect(server.run('CLIENT', 'REPLY', 'ON')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'REPLY', 'SKIP')).toBe('');
    expect(server.run('PING')).toBe('');
    expect(server.run('PING')).toBe('+PONG\r\n');
    expect(server.run('CLIENT', 'REPLY', 'MAYBE')).toBe('-ERR syntax error\r\n');
  });

  it('KILL <address> closes the connection with that address', () => {
    const server = new InProcess();
    expect(server.run('CLIENT', 'KILL', '1.2.3.4:5')).toBe('-ERR No such client\r\n');
    expect(server.run('CLIENT', 'KILL', '127.0.0.1:1')).toBe('+OK\r\n');
    expect(server.session.closeAfterReply).toBe(true);
  });

  it('KILL with filters marks the connections that match all filters', () => {
    const server = new InProcess();
    const other = server.connect();
    const { clients } = server.server;
    const kill = (...filter: (string | number)[]) => server.run('CLIENT', 'KILL', ...filter);
    server.nowMs += 10_000;
    expect(kill('ID', 99)).toBe(':0\r\n');
    expect(kill('TYPE', 'pubsub')).toBe(':0\r\n');
    expect(kill('MAXAGE', 11)).toBe(':0\r\n');
    expect(kill('ID', other.id, 'LADDR', 'elsewhere')).toBe(':0\r\n');
    expect(clients.killWanted(other.record)).toBe(false);
    expect(kill('ID', other.id, 'TYPE', 'normal', 'USER', 'default', 'MAXAGE', 10)).toBe(':1\r\n');
    expect(clients.killWanted(other.record)).toBe(true);
    expect(server.session.closeAfterReply).toBe(false);
    expect(kill('ADDR', '127.0.0.1:1', 'SKIPME', 'no')).toBe(':1\r\n');
    expect(server.session.closeAfterReply).toBe(true);
  });

  it('LIST accepts the filters of Valkey and their negations', () => {
    const server = new InProcess();
    const other = server.connect();
    server.run('CLIENT', 'SETNAME', 'zoe');
    server.run('CLIENT', 'SETINFO', 'LIB-NAME', 'lib');
    server.run('SELECT', 3);
    server.nowMs += 10_000;
    const list = (...filter: (string | number)[]) => {
      const ids = [...server.run('CLIENT', 'LIST', ...filter).matchAll(/^id=(\d+)/gm)].map(([, id]) => Number(id));
      return ids.map((id) => (id === other.id ? 'other' : 'own'));
    };
    expect(list('NAME', 'zoe')).toEqual(['own']);
    expect(list('NAME', '')).toEqual([]);
    expect(list('NOT-NAME', 'zoe')).toEqual(['other']);
    expect(list('DB', 3, 'LIB-NAME', 'lib', 'IP', '127.0.0.1', 'FLAGS', 'N')).toEqual(['own']);
    expect(list('SKIPME', 'yes')).toEqual(['other']);
    expect(list('NOT-ID', other.id, 999)).toEqual(['own']);
    expect(list('ID', other.id, server.session.id, 'NOT-DB', 3)).toEqual(['other']);
    expect(list('IDLE', 5)).toEqual(['other']);
    expect(list('MAXAGE', 10, 'TYPE', 'normal')).toHaveLength(2);
    expect(list('FLAGS', 'P')).toEqual([]);
    server.run('CLIENT', 'CAPA', 'redirect', 'unknown');
    expect(list('CAPA', 'r')).toEqual(['own']);
    expect(server.run('CLIENT', 'INFO')).toMatch(/ capa=r\n/);
    expect(server.run('CLIENT', 'LIST', 'FLAGS', 'Nz')).toMatch(/^-ERR Unknown flags found in .*: Nz/);
    expect(server.run('CLIENT', 'LIST', 'DB', 99)).toBe('-ERR DB number should be between 0 and 15\r\n');
    expect(server.run('CLIENT', 'LIST', 'NOT-IDLE', 5)).toBe('-ERR syntax error\r\n');
  });

  it('MAINT_NOTIFICATIONS is accepted, although no notifications are ever sent', () => {
    const server = new InProcess();
    const ask = (...words: string[]) => server.run('CLIENT', 'MAINT_NOTIFICATIONS', ...words);
    expect(ask('ON', 'moving-endpoint-type', 'external-ip')).toBe('+OK\r\n');
    expect(ask('OFF')).toBe('+OK\r\n');
    expect([ask('perhaps'), ask('ON', 'moving-endpoint-type', 'odd'), ask('ON', 'x')]).toEqual(
      Array(3).fill('-ERR syntax error\r\n'),
    );
  });

  it('KILL rejects bad filters', () => {
    const server = new InProcess();
    const kill = (...filter: (string | number)[]) => server.run('CLIENT', 'KILL', ...filter);
    expect(kill('ID', 0)).toBe('-ERR client-id should be greater than 0\r\n');
    expect(kill('ID', 'x')).toBe('-ERR client-id should be greater than 0\r\n');
    expect(kill('TYPE', 'odd')).toBe("-ERR Unknown client type 'odd'\r\n");
    expect(kill('USER', 'nobody')).toBe("-ERR No such user 'nobody'\r\n");
    expect(kill('SKIPME', 'maybe')).toBe('-ERR syntax error\r\n');
    expect(kill('ID', 1, 'ADDR')).toBe('-ERR syntax error\r\n');
    expect(server.run('CLIENT', 'KILL')).toBe("-ERR wrong number of arguments for 'client|kill' command\r\n");
  });

  it('TOUCH works under NO-TOUCH, also in scripts and transactions', () => {
    const server = new InProcess();
    const keys = ['plain', 'script', 'queued', 'read'];
    for (const key of keys) server.run('SET', key, 'v');
    server.run('CLIENT', 'NO-TOUCH', 'ON');
    server.nowMs += 10_000;
    server.run('TOUCH', 'plain');
    server.run('EVAL', "redis.call('TOUCH', 'script') redis.call('GET', 'read')", 0);
    for (const line of ['MULTI', 'TOUCH queued', 'GET read', 'EXEC']) server.run(...line.split(' '));
    expect(keys.map((key) => server.run('OBJECT', 'IDLETIME', key).trim())).toEqual([':0', ':0', ':0', ':10']);
  });

  it('NO-EVICT and NO-TOUCH set the flags of the client', () => {
    const server = new InProcess();
    expect(server.run('CLIENT', 'NO-EVICT', 'on')).toBe('+OK\r\n');
    expect(server.run('CLIENT', 'NO-TOUCH', 'ON')).toBe('+OK\r\n');
    expect(server.server.clients.read(server.session.record)?.flags).toBe(CLIENT_FLAG.noEvict | CLIENT_FLAG.noTouch);
    expect([server.session.noEvict, server.session.noTouch]).toEqual([true, true]);
    expect(server.run('CLIENT', 'NO-TOUCH', 'off')).toBe('+OK\r\n');
    expect(server.session.noTouch).toBe(false);
    expect(server.run('CLIENT', 'NO-EVICT', 'x')).toBe('-ERR syntax error\r\n');
    expect(server.run('CLIENT', 'HELP')).toMatch(/^\*\d+\r\n\+CLIENT <subcommand>/);
  });
});
