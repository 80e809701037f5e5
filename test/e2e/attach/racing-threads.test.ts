/** Checks that the combined history of attached threads and socket clients is linearizable. */
import { afterAll, afterEach, expect, test } from 'vitest';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { dice, groupCommand, longValueCommand, type Race, singleKeyCommand } from '../checkers/concurrent-clients.ts';
import { expectLinearizable, History } from '../checkers/history.ts';
import type { StringOperation } from '../checkers/string-model.ts';
import { endThreads, removeThreadFile, TestThread } from './test-thread.ts';

const ROUNDS = Number(process.env['THREAD_RACE_ROUNDS'] ?? 2);
const SEED = seedOf('THREAD_RACE_SEED');
const KEYS = ['a', 'b', 'c'];
const THREADS = 3;
const SOCKETS = 2;

afterEach(endThreads);
afterAll(removeThreadFile);

/**
 * Runs the commands and returns their history, with times in milliseconds since `originMs`. Each read is issued three
 * times, because reads are much faster than writes.
 */
function record(db: Db, client: number, commands: Command[], originMs: number) {
  const now = (): number => performance.now() + (performance.timeOrigin - originMs);
  return commands
    .flatMap((input) => (/^M?GET$/.test(String(input[0])) ? [input, input, input] : [input]))
    .map((input) => {
      const callMs = now();
      try {
        const output = db.call(input);
        return { client, callMs, returnMs: now(), input, output };
      } catch (error) {
        return { client, callMs, returnMs: now(), input, errorText: (error as Error).message };
      }
    });
}

const KINDS: [name: string, commands: number, make: () => Race['command'], groupOf?: () => string][] = [
  ['single keys', 300, () => singleKeyCommand(KEYS)],
  ['keys of several shards', 150, () => groupCommand(KEYS), () => 'all'],
  ['long values', 25, () => longValueCommand(KEYS, 150_000)],
];

test.each([false, true])('calls of threads and sockets are linearizable, with ownThread: %s', async (ownThread) => {
  await using server = await createServer({ shards: 4, ownThread });
  const threads = Array.from({ length: THREADS }, () => new TestThread(server.share()));
  await Promise.all(threads.map((thread) => thread.run((db) => db.dbsize())));
  const sockets = await Promise.all(Array.from({ length: SOCKETS }, () => RespClient.connect(server.port)));
  for (let round = 0; round < ROUNDS; round++)
    for (const [name, count, make, groupOf] of KINDS) {
      await server.flush();
      const roll = dice(SEED + round);
      const next = make();
      const commandsOf = (client: number): Command[] => Array.from({ length: count }, () => next(roll, client));
      const history = new History();
      const [recorded] = await Promise.all([
        Promise.all(threads.map((one, i) => one.run(record, SOCKETS + i, commandsOf(i), performance.timeOrigin))),
        ...sockets.map(async (socket, i) => {
          for (const command of commandsOf(i)) await history.run(i, socket, [command]);
        }),
      ]);
      const ofThreads = recorded
        .flat()
        .map(({ errorText, ...op }) => (errorText === undefined ? op : { ...op, output: new ReplyError(errorText) }));
      const operations = [...history.operations, ...(ofThreads as StringOperation[])];
      expect(() => expectLinearizable(operations, groupOf), `${name}, seed ${SEED + round}`).not.toThrow();
    }
  for (const socket of sockets) socket.close();
});

/**
 * Runs `times` transactions that each read `a` and `b` and transfer 1 from `a` to `b`. Returns the distinct sums `a +
 * b` that were observed.
 */
function transfer(db: Db, times: number): number[] {
  const move = (): number =>
    db.transaction(
      (tx) => {
        const [a, b] = [Number(tx.get('a')), Number(tx.get('b'))];
        tx.set('a', a - 1);
        tx.set('b', b + 1);
        return a + b;
      },
      { timeout: 120_000 },
    );
  return [...new Set(Array.from({ length: times }, move))];
}

test('a thread that is terminated in a transaction is rolled back at once', async () => {
  await using server = await createServer({ ownThread: true, port: false });
  const thread = new TestThread(server.share());
  const hasWritten = new Int32Array(new SharedArrayBuffer(4));
  const hang = (db: Db, flag: Int32Array): void =>
    db.transaction(
      (tx) => {
        Atomics.store(flag, 0, tx.incr('n'));
        Atomics.wait(flag, 0, 1);
      },
      { timeout: 3_600_000 },
    );
  const ended = expect(thread.run(hang, hasWritten)).rejects.toThrow('has ended');
  await waitUntil('the write', () => Atomics.load(hasWritten, 0) === 1);
  await thread.worker.terminate();
  await ended;
  expect(server.db.get('n')).toBe(null);
});

test('transactions of several threads on the same keys lose no change', async () => {
  await using server = await createServer({ shards: 4, ownThread: true, port: false });
  const threads = Array.from({ length: THREADS }, () => new TestThread(server.share()));
  await Promise.all(threads.map((thread) => thread.run((db) => db.dbsize())));
  const others = threads.map((thread) => thread.run(transfer, 500));
  expect([transfer(server.db, 500), ...(await Promise.all(others))].flat()).toEqual([0, 0, 0, 0]);
  expect(server.db.mget('a', 'b')).toEqual(['-2000', '2000']);
});
