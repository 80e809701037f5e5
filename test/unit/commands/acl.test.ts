import { describe, expect, test } from 'vitest';
import { InProcess } from './in-process.ts';

/** Connects a client that is authenticated as a user with these rules. */
function asUser(server: InProcess, ...rules: string[]) {
  expect(server.run('ACL', 'SETUSER', 'u', 'on', 'nopass', ...rules)).toBe('+OK\r\n');
  const session = server.connect();
  expect(server.runAs(session, 'AUTH', 'u', 'x')).toBe('+OK\r\n');
  return { session, run: (...words: string[]) => server.runAs(session, ...words) };
}

describe('a restricted user', () => {
  test('is denied other commands, keys and channels, and the denials are counted and logged', () => {
    const server = new InProcess();
    const { run } = asUser(server, '~a*', '+@all', '-incr');
    expect(run('SET', 'a1', 'v')).toBe('+OK\r\n');
    expect(run('INCR', 'a2')).toBe("-NOPERM User u has no permissions to run the 'incr' command\r\n");
    expect(run('GET', 'b')).toBe('-NOPERM No permissions to access a key\r\n');
    expect(run('PUBLISH', 'b', 'x')).toBe('-NOPERM No permissions to access a channel\r\n');
    const stats = server.run('INFO', 'stats');
    expect(stats).toContain('acl_access_denied_cmd:1\r\nacl_access_denied_key:1\r\nacl_access_denied_channel:1');
    expect(server.run('ACL', 'LOG')).toMatch(
      /channel[\s\S]*\r\nb\r\n[\s\S]*key[\s\S]*\r\nb\r\n[\s\S]*command[\s\S]*\r\nincr\r\n/,
    );
    expect(server.run('ACL', 'LOG', 'RESET')).toBe('+OK\r\n');
    expect(server.run('ACL', 'LOG')).toBe('*0\r\n');
  });

  test('can be limited to one first argument of a command', () => {
    const { run } = asUser(new InProcess({ settings: { 'enable-debug-command': 'yes' } }), '+select|0', '+debug|jmap');
    expect(run('SELECT', '0')).toBe('+OK\r\n');
    expect(run('SELECT', '1')).toMatch(/^-NOPERM/);
    expect(run('DEBUG', 'SLEEP', '0')).toMatch(/^-NOPERM User u has no permissions to run the 'debug' command/);
  });

  test('is denied at EXEC when a permission was revoked after MULTI', () => {
    const server = new InProcess();
    const { run } = asUser(server, '~*', '+@all');
    for (const words of [['MULTI'], ['SET', 'a', '1'], ['INCR', 'a']]) run(...words);
    server.run('ACL', 'SETUSER', 'u', '-incr');
    expect(run('EXEC')).toMatch(/^\*2\r\n\+OK\r\n-NOPERM ACLs rules changed.*: no permission to execute the command/);
    expect(server.run('GET', 'a')).toBe('$1\r\n1\r\n');
  });

  test('has the same permissions in scripts', () => {
    const { run } = asUser(new InProcess(), '~a', '+@all');
    expect(run('EVAL', "return redis.call('set', 'a', 1)", '0')).toBe('+OK\r\n');
    expect(run('EVAL', "return redis.pcall('set', 'b', 1)", '0')).toBe(
      '-ERR ACL failure in script: No permissions to access a key\r\n',
    );
  });

  test('cannot read other keys through the BY and GET patterns of SORT', () => {
    const server = new InProcess();
    const { run } = asUser(server, '~list', '+@all');
    server.run('RPUSH', 'list', 'b', 'a');
    const denied = (option: string) => `-ERR ${option} option of SORT denied due to insufficient ACL permissions.\r\n`;
    expect(run('SORT', 'list', 'ALPHA')).toMatch(/^\*2/);
    expect(run('SORT', 'list', 'BY', 'nosort')).toMatch(/^\*2/);
    expect(run('SORT', 'list', 'BY', 'w*')).toBe(denied('BY'));
    expect(run('SORT', 'list', 'ALPHA', 'GET', 'x*')).toBe(denied('GET'));
    server.run('ACL', 'SETUSER', 'u', '%R~*');
    expect(run('SORT', 'list', 'BY', 'w*', 'ALPHA')).toMatch(/^\*2/);
  });

  test('needs read or write permission for each key, all within one selector', () => {
    const { run } = asUser(new InProcess(), '%R~r:*', '%W~w:*', '+get', '+set', '+copy', '(~x +del)');
    expect(run('COPY', 'r:1', 'w:1')).toBe(':0\r\n');
    expect(run('COPY', 'w:1', 'r:1')).toMatch(/^-NOPERM/);
    expect(run('SET', 'w:1', 'v')).toBe('+OK\r\n');
    expect(run('SET', 'w:1', 'v', 'GET')).toMatch(/^-NOPERM/);
    expect(run('DEL', 'x')).toBe(':0\r\n');
    expect(run('DEL', 'w:1')).toMatch(/^-NOPERM/);
  });
});

test.each([
  ['SELECT 2;SET a b', 'db=2 .* cmd=set '],
  ['PING;GET b', 'cmd=get '],
  ['MULTI;CONFIG GET x', 'cmd=config\\|get '],
  ['PING;AUTH nobody x', 'cmd=auth '],
  ["PING;EVAL redis.call('get','b') 0", 'cmd=eval '],
  ['MULTI;ACL SETUSER u -get;GET a;EXEC', 'cmd=exec '],
])('ACL LOG shows the client state at the time of the denied command: %s', (lines, expected) => {
  const server = new InProcess();
  const { run } = asUser(server, '~a', '+@all', '-set', '-config');
  for (const line of lines.split(';')) run(...line.split(' '));
  expect(server.run('ACL', 'LOG')).toMatch(RegExp(expected));
});

test('clients must authenticate as another user if the default user is disabled', () => {
  const server = new InProcess();
  server.run('ACL', 'SETUSER', 'u', 'on', '>x', '~*', '&*', '+@all');
  server.run('ACL', 'SETUSER', 'default', 'off');
  const session = server.connect();
  expect(server.runAs(session, 'GET', 'a')).toBe('-NOAUTH Authentication required.\r\n');
  expect(server.runAs(session, 'HELLO', '2', 'AUTH', 'u', 'wrong')).toMatch(/^-WRONGPASS/);
  expect(server.runAs(session, 'HELLO', '2', 'AUTH', 'u', 'x')).toMatch(/^\*/);
  expect(server.runAs(session, 'ACL', 'WHOAMI')).toBe('$1\r\nu\r\n');
  expect(server.runAs(session, 'GET', 'a')).toBe('$-1\r\n');
  expect(server.run('INFO', 'stats')).toContain('acl_access_denied_auth:1');
});

test('the slow log redacts ACL rules and passwords', () => {
  const server = new InProcess({ settings: { 'slowlog-log-slower-than': '0' } });
  server.run('ACL', 'SETUSER', 'u', '>secret');
  server.run('ACL', 'SETUSER', 'u', '<secret2');
  server.run('ACL', 'DRYRUN', 'u', 'AUTH', 'secret');
  expect(server.run('SLOWLOG', 'GET')).toMatch(/SETUSER/);
  expect(server.run('SLOWLOG', 'GET')).not.toContain('secret');
});

test('redis.acl_check_cmd tells a script whether its user may run a command', () => {
  const { run } = asUser(new InProcess(), '~a*', '+@scripting', '+set');
  const ask = (command: string) => run('EVAL', `return redis.acl_check_cmd(${command})`, '0');
  expect([ask("'set', 'a', '1'"), ask("'set', 'b', '1'"), ask("'get', 'a'")]).toEqual([':1\r\n', '$-1\r\n', '$-1\r\n']);
  expect(ask("'nonsense'")).toContain('Invalid command passed to redis.acl_check_cmd()');
});
