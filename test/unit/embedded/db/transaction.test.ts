/**
 * Tests `db.transaction()` on the server's thread. test/e2e/directory/library-contract.test.ts tests its contract in
 * every role. Set TRANSACTION_SEED to reproduce a run, and TRANSACTION_ROUNDS to lengthen it.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import type { Db, Transaction } from '../../../../src/embedded/db/db-api.ts';
import { createServer, startInThisThread } from '../../../../src/embedded/embedded-server.ts';
import { SharedClock } from '../../../../src/embedded/shared-clock.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { CommandGenerator } from '../../../e2e/fuzz/command-generator.ts';
import { collectPayloads } from '../../../e2e/fuzz/sample-keys.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { RespClient } from '../../../support/resp-client.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const ROUNDS = Number(process.env['TRANSACTION_ROUNDS'] ?? 150);
/** Disables the transaction timeout, which must not abort any transaction in these tests. */
const PATIENT = { timeout: Number.MAX_SAFE_INTEGER };
const ROLLBACK = new Error('rollback');
const withCode = (code: string) => expect.objectContaining({ code });
const digestOf = (db: Db): Promise<unknown> => db.async.call('DEBUG', 'DIGEST');

async function payloadsOf(port: number): ReturnType<typeof collectPayloads> {
  const client = await RespClient.connect(port, 3);
  return collectPayloads((words) => client.call(...words)).finally(() => client.close());
}

/** Runs a command. Error replies are expected, because the arguments are random. */
function tryCall(tx: Transaction, words: readonly string[]): void {
  try {
    tx.buffers.call(words.map((word) => Buffer.from(word, 'latin1')));
  } catch (error) {
    if (/^SKEIN_(SERVER|TRANSACTION)/.test(Object(error).code)) throw error;
  }
}

test('random commands leave no trace after a rollback, and reach replica and journal after a commit', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skein-transactions-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const options = { shards: 4, 'enable-debug-command': 'yes', 'repl-diskless-sync-delay': 0 } as const;
  const master = await startInThisThread({ ...options, dir, requirepass: false });
  onTestFinished(() => master.close());
  await using replica = await createServer({ ...options, replicaof: master.url, port: false });
  const { db } = master;
  // No key may expire between two digests.
  const nowMs = master.clock.now();
  for (const { clock } of [master, replica]) await clock.freeze().then(() => clock.set(nowMs));
  const choice = new SeededChoice(seedOf('TRANSACTION_SEED'));
  const generator = new CommandGenerator(choice, await payloadsOf(master.port));
  for (let round = 0; round < ROUNDS; round++) {
    generator.focus();
    const lines = Array.from({ length: choice.between(1, 30) }, () =>
      choice.chance(0.3) ? generator.sample() : [generator.line(generator.nextCommand())],
    ).flat();
    const run = (tx: Transaction): void => {
      for (const words of lines) tryCall(tx, words);
    };
    // The undo log and the copy-on-write of a rewrite capture the same changes.
    if (round % 20 === 10) await db.async.call('BGREWRITEAOF').catch(() => {});
    const before = [await digestOf(db), db.call('INFO', 'keysizes'), db.ftList()];
    const rollBack = (tx: Transaction): never => {
      run(tx);
      throw ROLLBACK;
    };
    expect(() => db.transaction(rollBack, PATIENT)).toThrow(ROLLBACK);
    expect([await digestOf(db), db.call('INFO', 'keysizes'), db.ftList()], lines.join('\n')).toEqual(before);
    db.transaction(run, PATIENT);
  }
  db.set('end', 1);
  await waitUntil('the replica', () => replica.db.exists('end') === 1);
  const digest = await digestOf(db);
  expect(await digestOf(replica.db)).toBe(digest);
  for (const { arena } of master['worker']!.start.shared.shards) checkMemory(arena);
  await master.close();
  // Keys do not expire during replay, and the frozen clock prevents them from expiring afterwards.
  const clock = new SharedClock();
  clock.write(nowMs, true, false);
  await using restarted = await startInThisThread({ ...options, dir, port: false }, { clock });
  expect(await digestOf(restarted.db)).toBe(digest);
});

test('during a transaction, a connection waits, and share() and flush() fail', async () => {
  await using server = await createServer({ port: false });
  const { db } = server;
  const client = server.connect();
  const [flushed, answered] = db.transaction((tx) => {
    client.write('INCR n\r\n');
    expect(() => server.share()).toThrow(withCode('SKEIN_INVALID_STATE'));
    expect(tx.incr('n')).toBe(1);
    return [server.flush(), once(client, 'data')];
  }, PATIENT);
  await expect(flushed).rejects.toEqual(withCode('SKEIN_INVALID_STATE'));
  expect(String(await answered)).toBe(':2\r\n');
});

test('a transaction that cannot begin throws before its function runs', async () => {
  await using server = await createServer({ port: false });
  const { db } = server;
  await db.async.call('CLIENT', 'PAUSE', 600_000, 'WRITE');
  expect(() => db.transaction(() => expect.unreachable())).toThrow(withCode('SKEIN_MUST_WAIT'));
  expect(db.multi().get('n').exec()).toEqual([null]);
  await db.async.call('CLIENT', 'UNPAUSE');
  expect(db.transaction((tx) => tx.incr('n'), PATIENT)).toBe(1);
});

test('a transaction that crosses maxmemory is rolled back', async () => {
  await using server = await createServer({ port: false, maxmemory: '8mb' });
  const { db } = server;
  const fill = (tx: Transaction): void => {
    for (let i = 0; i < 1000; i++) tx.set(`key:${i}`, 'x'.repeat(20_000));
  };
  expect(() => db.transaction(fill, PATIENT)).toThrow(withCode('OOM'));
  expect([db.dbsize(), db.set('k', 'v')]).toEqual([0, 'OK']);
});

test('an embedded replica reads from its copy, and refuses to write', async () => {
  await using master = await createServer({ 'repl-diskless-sync-delay': 0 });
  master.db.set('a', 1);
  await using replica = await createServer({ replicaof: master.url, port: false });
  const { db } = replica;
  expect(db.transaction((tx) => [tx.get('a'), tx.get('b')], PATIENT)).toEqual(['1', null]);
  for (const write of [(tx: Transaction) => tx.set('b', 1), (tx: Transaction) => tx.publish('news', 1)])
    expect(() => db.transaction<unknown>(write, PATIENT)).toThrow(withCode('READONLY'));
  expect(master.db.exists('b')).toBe(0);
});

test('a generator function is refused, because calling it runs nothing', async () => {
  await using server = await createServer({ port: false });
  function* body(): Generator<number> {
    yield server.db.incr('n');
  }
  expect(() => server.db.transaction(body)).toThrow('needs a synchronous function');
});
