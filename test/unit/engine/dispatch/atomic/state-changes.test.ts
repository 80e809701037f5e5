/** A change of the server's state does not stop a script or an EXEC halfway (rule "admitted as a whole"). */
import { describe, expect, test, vi } from 'vitest';
import { STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { WorkerRig } from '../worker-rig.ts';

const DEBIT = "redis.call('DECRBY', 'a', 10)";
const CREDIT = "redis.call('INCRBY', 'b', 10)";
const TRANSFER = `${DEBIT} for i = 1, 1e6 do end ${CREDIT}`;
const BOTH = '*2\r\n$3\r\n-10\r\n$2\r\n10\r\n';
const inExec = (...commands: string[][]): string[][] => [['MULTI'], ...commands, ['EXEC']];

const FORMS: Record<string, string[][]> = {
  'a script': [['EVAL', TRANSFER, '0']],
  'a function': [
    ['FUNCTION', 'LOAD', `#!lua name=bank\nredis.register_function('transfer', function() ${TRANSFER} end)`],
    ['FCALL', 'transfer', '0'],
  ],
  'an EXEC of commands': inExec(['DECRBY', 'a', '10'], ['INCRBY', 'b', '10']),
  'an EXEC of scripts': inExec(['EVAL', DEBIT, '0'], ['EVAL', CREDIT, '0']),
  'an EXEC with a script that has flags': inExec(['DECRBY', 'a', '10'], ['EVAL', `#!lua\n${CREDIT}`, '0']),
};

function setUp() {
  const [worker, other] = new WorkerRig({ workers: 2 }).workers;
  const client = worker.connect();
  const send = (...words: string[]) => worker.send(client, ...words);
  const balances = () => other.send(other.connect(), 'MGET', 'a', 'b');
  /** Adds `bits` to the state that the worker sees once `a` has been written. */
  const changeAfterDebit = (bits: number): void => {
    const { access } = worker;
    const before = access.stateBits();
    vi.spyOn(access, 'stateBits').mockImplementation(() => before | (access.spaces[0].count(0) > 0 ? bits : 0));
  };
  return { worker, other, send, balances, changeAfterDebit };
}

describe.each(Object.keys(FORMS))('%s', (form) => {
  test('completes even if the server enters a state that rejects writes after its first write', () => {
    for (const name of ['diskBroken', 'readOnly', 'fewReplicas', 'stale', 'loading', 'shuttingDown'] as const) {
      const { send, balances, changeAfterDebit } = setUp();
      changeAfterDebit(STATE[name]);
      for (const words of FORMS[form]) send(...words);
      expect(balances(), name).toBe(BOTH);
    }
  });

  test('writes nothing if the disk is already full', () => {
    const { send, balances, changeAfterDebit } = setUp();
    changeAfterDebit(STATE.diskBroken);
    for (const words of FORMS[form]) send(...words);
    expect(FORMS[form].map((words) => send(...words)).at(-1)).toMatch(/MISCONF|EXECABORT/);
    expect(balances()).toBe(BOTH);
  });
});

test('a slow script keeps the permissions with which it started', () => {
  const { worker, other, send, balances } = setUp();
  send('ACL', 'SETUSER', 'teller', 'on', 'nopass', '~*', '+@all');
  send('AUTH', 'teller', 'any');
  worker.dispatcher.scripts.whileRunning = vi.fn().mockImplementationOnce(() => {
    other.send(other.connect(), 'ACL', 'SETUSER', 'teller', '-incrby');
    worker.server.users.sync();
  });
  send('EVAL', TRANSFER, '0');
  expect(balances()).toBe(BOTH);
  expect(send('EVAL', CREDIT, '0')).toContain('ACL failure');
});
