/**
 * Checks that an exception in a command that has changed no data becomes an error reply, and that overlong arguments
 * produce clear errors.
 */
import { afterEach, expect, test, vi } from 'vitest';
import { withHandlers } from '../../../../../src/engine/api/command.ts';
import type { SessionHandler } from '../../../../../src/engine/api/command-spec.ts';
import { ServerEndedError } from '../../../../../src/env/host.ts';
import { Args, MAX_TEXT_BYTES } from '../../../../../src/resp/args.ts';
import { underAllLatches } from '../../../../../src/server/threads/all-latches.ts';
import { WorkerRig } from '../worker-rig.ts';

const TOO_LONG = `-ERR argument is too long: only values can have more than ${MAX_TEXT_BYTES} bytes\r\n`;
const LONG = Buffer.alloc(MAX_TEXT_BYTES + 1, 'x');

function connect() {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const client = worker.connect();
  const send = (...words: (string | number | Buffer)[]) => worker.send(client, ...words);
  /** Makes ECHO run `fail` after it has written half a reply. */
  const breakEcho = (fail: () => void) =>
    vi
      .spyOn(withHandlers(worker.server.commands.byName('echo')!) as { session: SessionHandler }, 'session')
      .mockImplementation((_session, _args, reply) => {
        reply.array(2);
        fail();
      });
  return { rig, worker, client, send, breakEcho };
}

function bug(): never {
  throw new Error('a bug');
}

afterEach(() => vi.restoreAllMocks());

test('an exception in a keyless command becomes its reply: alone, in EXEC and in a script', () => {
  const { worker, send, breakEcho } = connect();
  const log = vi.spyOn(worker.server.control, 'log');
  breakEcho(bug);
  const error = '-ERR internal error in echo: a bug\r\n';
  expect(send('ECHO', 'a')).toBe(error);
  expect(log).toHaveBeenCalledWith(expect.stringContaining('Internal error in echo: Error: a bug'));
  for (const words of [['MULTI'], ['INCR', 'n'], ['ECHO', 'a'], ['INCR', 'n']]) send(...words);
  expect(send('EXEC')).toBe(`*3\r\n:1\r\n${error}:2\r\n`);
  expect(send('EVAL', "redis.call('INCR', 'n') return redis.pcall('ECHO', 'a')", 0)).toBe(error);
  expect(send('GET', 'n')).toBe('$1\r\n3\r\n');
});

test('a refused allocation is logged as one line without a stack', () => {
  const { worker, send, breakEcho } = connect();
  const log = vi.spyOn(worker.server.control, 'log');
  breakEcho(() => {
    throw new RangeError('Array buffer allocation failed');
  });
  expect(send('ECHO', 'a')).toMatch(/^-OOM /);
  expect(log.mock.calls).toEqual([['Out of memory in echo: the system refused an allocation']]);
});

test('an exception in the permission check becomes an error reply, and aborts the transaction', () => {
  const { worker, client, send } = connect();
  worker.server.users.set('default', ['-del']);
  send('MULTI');
  vi.spyOn(client.session.user, 'selectors', 'get').mockImplementationOnce(bug);
  expect(send('SET', 'a', '1')).toBe('-ERR internal error in set: a bug\r\n');
  expect(send('EXEC')).toMatch(/^-EXECABORT/);
});

test('an exception while EXEC finds the shards of a command is the reply of that command', () => {
  const { worker, send } = connect();
  for (const words of [['MULTI'], ['INCR', 'a'], ['INCR', 'b']]) send(...words);
  vi.spyOn(worker.executor.router, 'route').mockImplementationOnce(bug);
  expect(send('EXEC')).toBe('*2\r\n-ERR internal error in incr: a bug\r\n:1\r\n');
});

test('an exception closes a client that is waiting for another thread, because its reply may still arrive', () => {
  const { client, send, breakEcho } = connect();
  const close = vi.spyOn(client.session.peer!, 'close');
  breakEcho(() => {
    client.session.park();
    bug();
  });
  expect(send('ECHO', 'a')).toBeNull();
  expect(close).toHaveBeenCalled();
});

test('an exception under latches or after a change, and ServerEndedError, are rethrown', () => {
  const ended = connect();
  ended.breakEcho(() => {
    throw new ServerEndedError('ended');
  });
  expect(() => ended.send('ECHO', 'a')).toThrow('ended');

  const changed = connect();
  vi.spyOn(changed.worker.dispatcher.replies, 'finish').mockImplementation(bug);
  expect(() => changed.send('SET', 'a', '1')).toThrow('a bug');

  const latched = connect();
  latched.breakEcho(() => underAllLatches(latched.worker.access, bug));
  expect(() => latched.send('ECHO', 'a')).toThrow('a bug');
});

test('a long argument is rejected as a name and accepted as a value', () => {
  const { send } = connect();
  expect(send('HELLO', 3, LONG)).toBe(TOO_LONG);
  expect(send('AUTH', LONG, 'password')).toBe(TOO_LONG);
  expect(send('ACL', 'GETUSER', LONG)).toBe(TOO_LONG);
  expect(send('EXPIRE', 'a', 1, LONG)).toBe(TOO_LONG);
  expect(send('SET', 'a', LONG)).toBe('+OK\r\n');
});

test('a very long function name, script SHA or SCAN cursor gets the normal error reply inside EXEC', () => {
  const { send } = connect();
  send('MULTI');
  for (const name of ['FCALL', 'EVALSHA']) expect(send(name, LONG, 0)).toBe('+QUEUED\r\n');
  send('SCAN', LONG);
  expect(send('EXEC')).toMatch(/^\*3\r\n-ERR Function not found\r\n-NOSCRIPT.*\r\n-ERR invalid cursor/);
});

test('permission checks, ACL LOG and the slow log handle long arguments', () => {
  const { rig, worker, send } = connect();
  rig.settings.change(() => new Map([['slowlog-log-slower-than', 0]]));
  expect(send('CONFIG', 'SET', LONG, 'x')).toBe(TOO_LONG);
  send('MULTI');
  send('CONFIG', 'SET', LONG, 'x');
  expect(send('EXEC')).toBe(`*1\r\n${TOO_LONG}`);
  worker.server.users.set('default', ['resetkeys', '~a', '-select', '+select|0']);
  expect(send('SELECT', LONG)).toMatch(/^-NOPERM .* 'select' command/);
  expect(send('GET', LONG)).toBe('-NOPERM No permissions to access a key\r\n');
  expect(worker.server.aclLog.newest(1)[0].object).toBe('x'.repeat(512));
});

test('Args.replaced keeps a long argument intact', () => {
  const copy = Args.of('a', 'b', LONG.toString('latin1')).replaced(1, 'new');
  expect([copy.text(0), copy.text(1), copy.bytes(2).equals(LONG)]).toEqual(['a', 'new', true]);
});
