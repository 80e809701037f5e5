/** Tests per-database ACL permissions. test/compat/peer-files.test.ts compares the rules and decisions with Valkey. */
import { expect, test } from 'vitest';
import { sessionKey } from '../../../src/storage/keyspace/own-keys.ts';
import { InProcess } from './in-process.ts';

const DENIED = '-NOPERM No permissions to access database\r\n';
const OK = '+OK\r\n';

/**
 * Returns a server, and a function that runs commands (separated by "; ") as a user who has all permissions except as
 * restricted by `rules`.
 */
function userWith(...rules: string[]) {
  const server = new InProcess();
  expect(server.run('ACL', 'SETUSER', 'u', 'on', 'nopass', '~*', '&*', '+@all', ...rules)).toBe(OK);
  const session = server.connect();
  server.runAs(session, 'AUTH', 'u', 'x');
  const run = (lines: string): string[] => lines.split('; ').map((line) => server.runAs(session, ...line.split(' ')));
  return { server, session, run };
}

test('a user without access to database 0 can run only commands that access no data until it selects another', () => {
  const { run } = userWith('db=1,2');
  for (const line of ['GET a', 'KEYS *', 'DBSIZE', 'SCAN 0', 'FLUSHDB', 'WATCH a', 'EVAL return(1) 0', 'SELECT 0'])
    expect([line, ...run(line)]).toEqual([line, DENIED]);
  expect(run('PING; SELECT 99; SELECT 1; SET a 1; RESET; AUTH u x; GET a')).toEqual([
    ...['+PONG\r\n', '-ERR DB index is out of range\r\n', OK, OK],
    ...['+RESET\r\n', OK, DENIED],
  ]);
});

test('CLUSTER GETKEYSINSLOT and COUNTKEYSINSLOT are denied in a database that the user may not access', () => {
  const { run } = userWith('db=1');
  expect(run('CLUSTER GETKEYSINSLOT 1 1; CLUSTER COUNTKEYSINSLOT 1')).toEqual([DENIED, DENIED]);
  expect(run('SELECT 1; CLUSTER GETKEYSINSLOT 1 1')).not.toContain(DENIED);
});

test('MOVE, COPY, SWAPDB, FLUSHALL and FEED READ are denied if they access a forbidden database', () => {
  const { server, run } = userWith('db=1,2');
  server.run('SET', 'secret', 'x');
  expect(run('MOVE secret 1; COPY secret mine DB 1')).toEqual([DENIED, DENIED]);
  run('SELECT 1; SET a 1');
  const before = server.effects();
  const lines = ['MOVE a 0', 'COPY a b DB 0', 'COPY a b REPLACE DB 0', 'COPY a b DB 2 DB 0', 'COPY db 1 DB 0 REPLACE'];
  for (const line of [...lines, 'SWAPDB 0 1', 'SWAPDB 1 0', 'FLUSHALL', 'FEED READ $'])
    expect([line, ...run(line)]).toEqual([line, DENIED]);
  expect([before.length, server.effects().filter((effect) => !before.includes(effect))]).toEqual([2, []]);
  expect(run('COPY a b DB 2; MOVE a 2; SWAPDB 1 2; FLUSHDB')).toEqual([':1\r\n', ':1\r\n', OK, OK]);
});

test('a db= rule that lists every database allows FLUSHALL, and one that omits a database does not', () => {
  const all = Array.from({ length: 16 }, (_, db) => db);
  expect(userWith(`db=${all}`).run('FLUSHALL')).toEqual([OK]);
  expect(userWith(`db=${all.map((db) => db + 1)}`).run('FLUSHALL')).toEqual([DENIED]);
});

test('a user needs access to all databases to read the replies that CLIENT ONCE stores', () => {
  const { server, session, run } = userWith('db=15');
  run('SELECT 15');
  expect(server.runAs(session, 'EXISTS', sessionKey('name', 'default'))).toMatch(/^-NOPERM .* key/);
  expect(run('EXISTS other')).toEqual([':0\r\n']);
  const admin = server.connect();
  server.runAs(admin, 'SELECT', 15);
  expect(server.runAs(admin, 'MSET', sessionKey('name', 'default'), 'secret', 'plain', 'x')).toBe(OK);
  run(`RPUSH names ${sessionKey('name', 'default')} plain`);
  expect(run('SORT names BY nosort GET *')).toEqual(['*2\r\n$-1\r\n$1\r\nx\r\n']);
});

test('one selector must allow the command, its keys and its databases', () => {
  const { run } = userWith('db=0', '(~r:* +get +select +move db=1)');
  expect(run('SET r:a 1; MOVE r:a 1; SELECT 1; GET r:a')).toEqual([OK, DENIED, OK, '$-1\r\n']);
  expect(run('GET b; SET r:a 1').map((reply) => reply.slice(0, 7))).toEqual(['-NOPERM', '-NOPERM']);
});

test('ACL checks each command of a transaction against the database in which it will run', () => {
  const { run } = userWith('db=1', '(+select db=2)');
  expect(run('MULTI; SELECT 1; SELECT 99; INCR n; EXEC').at(-1)).toMatch(/^\*3\r\n\+OK\r\n-ERR DB index.*\r\n:1\r\n$/);
  expect(run('MULTI; SELECT 2; INCR n; EXEC').slice(2)).toEqual([
    expect.stringMatching(/^-NOPERM/),
    expect.stringMatching(/^-EXECABORT/),
  ]);
  expect(run('MULTI; INCR n; EXEC').at(-1)).toBe('*1\r\n:2\r\n');
});

test('if EXEC denies a SELECT, later commands are checked against the database that is still selected', () => {
  const { server, run } = userWith('db=1');
  run('MULTI; SELECT 1; SET a 1');
  server.run('ACL', 'SETUSER', 'u', '-select');
  expect(run('EXEC')[0]).toMatch(/^\*2\r\n-NOPERM.*\r\n-NOPERM.*no permission to access the database\r\n$/);
  expect(server.effects()).toEqual([]);
});

test('ACL checks the commands of a script against the database that the script has selected', () => {
  const { server, session } = userWith('db=0', '(+select db=2)');
  const script = (code: string): string => server.runAs(session, 'EVAL', code, 0);
  expect(script("return redis.pcall('select', 1)")).toBe(`-ERR ACL failure in script: ${DENIED.slice(8)}`);
  expect(script("redis.call('select', 2) return redis.pcall('get', 'a')")).toMatch(/^-ERR ACL failure in script/);
  expect(script("return redis.acl_check_cmd('get', 'a')")).toBe(':1\r\n');
  expect(script("redis.call('select', 2) return redis.acl_check_cmd('get', 'a')")).toBe('$-1\r\n');
});

test('denials are counted, and logged with the database number, or with the command if it names no database', () => {
  const { server, run } = userWith('db=1');
  run('get a; SELECT 7');
  expect(server.run('INFO', 'stats')).toContain('acl_access_denied_db:2\r\n');
  expect(server.run('ACL', 'LOG')).toMatch(
    /database\r\n.*object\r\n\$1\r\n7\r\n.*database\r\n.*object\r\n\$3\r\nget\r\n/s,
  );
});

test('ACL LIST and ACL GETUSER show no database rule for a user with access to all databases', () => {
  const { server } = userWith('db=1', 'alldbs');
  expect(server.run('ACL', 'LIST') + server.run('ACL', 'GETUSER', 'u')).not.toMatch(/dbs|db=|databases/);
});
