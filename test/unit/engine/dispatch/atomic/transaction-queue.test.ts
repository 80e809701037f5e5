/** Tests how MULTI stores queued commands: their bytes in chunks, and the offsets of their arguments. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { systemMemory } from '../../../../../native-free-shm/available-memory.ts';
import { SHM_THRESHOLDS } from '../../../../../native-free-shm/thresholds.ts';
import { endTransaction, newTransaction, type Transaction } from '../../../../../src/engine/api/session/transaction.ts';
import { COMMANDS } from '../../../../../src/features/list.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { RequestReader } from '../../../../../src/resp/request-reader.ts';
import { seedOf } from '../../../../support/property-seed.ts';
import { WorkerRig } from '../worker-rig.ts';

const SET = COMMANDS.byName('set')!;

function frame(words: readonly string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

/** Reads a request as a connection does, into a buffer that the next request overwrites. */
class Reader {
  private readonly buf = Buffer.alloc(4 << 20);
  private readonly reader = new RequestReader();
  private readonly args = new Args();

  read(text: string): Args {
    this.reader.authenticated = true;
    this.buf.fill(0);
    this.buf.write(text, 7, 'latin1');
    expect(this.reader.read(this.buf, 7, 7 + text.length, this.args)).toBe(7 + text.length);
    return this.args;
  }
}

function queuedIn(transaction: Transaction): string[][] {
  const args = new Args(1);
  const all: string[][] = [];
  let at = 0;
  for (let i = 0; i < transaction.count; i++) {
    at = transaction.load(at, args);
    all.push(Array.from({ length: args.count }, (_, arg) => args.text(arg)));
    if (args.frameStart < 0) continue;
    expect(args.buf.toString('latin1', args.frameStart, args.frameEnd)).toBe(frame(all[i]));
  }
  return all;
}

test('commands of any length round-trip, including their RESP frames', () => {
  const seed = seedOf('QUEUE_SEED');
  let state = seed;
  const roll = (n: number): number => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * n);
  };
  const reader = new Reader();
  for (let round = 0; round < 20; round++) {
    const transaction = newTransaction();
    const commands: string[][] = [];
    let bytes = 0;
    for (let i = roll(60); i >= 0; i--) {
      const max = [8, 300, 5000, round === 0 ? 400_000 : 20_000][roll(4)];
      const words = Array.from({ length: 1 + roll(8) }, () => String.fromCharCode(97 + roll(26)).repeat(1 + roll(max)));
      // Inline requests are short and have no frame.
      const isInline = words.join(' ').length < 200 && roll(3) === 0;
      const text = isInline ? `${words.join('  ')}\r\n` : frame(words);
      const args = reader.read(text);
      transaction.queue(SET, args, SET.flagBits);
      commands.push(words);
      bytes += 64 + (isInline ? words.join('  ').length : text.length);
    }
    expect({ seed, queued: queuedIn(transaction), bytes: transaction.bytes }).toEqual({
      seed,
      queued: commands,
      bytes,
    });
    endTransaction(transaction);
  }
});

test('a reused transaction object is empty', () => {
  const first = newTransaction();
  first.queue(SET, Args.of('SET', 'k', 'v'), SET.flagBits);
  first.shards.add(3);
  first.aborted = true;
  endTransaction(first);
  const again = newTransaction();
  expect(again).toBe(first);
  expect([again.count, again.bytes, again.writes, again.aborted, again.shards.has(3)]).toEqual([
    0,
    0,
    false,
    false,
    false,
  ]);
});

test('two clients that queue alternately do not see each other’s commands', () => {
  const [worker] = new WorkerRig({ shards: 4 }).workers;
  const clients = [worker.connect(), worker.connect()];
  for (let round = 0; round < 3; round++) {
    for (const client of clients) worker.send(client, 'MULTI');
    for (let i = 0; i < 5; i++) {
      for (const [n, client] of clients.entries()) {
        expect(worker.send(client, 'APPEND', `${n}:${i}`, `${round}`)).toBe('+QUEUED\r\n');
      }
    }
    expect(worker.send(clients[0], round === 1 ? 'DISCARD' : 'EXEC')).not.toBe(null);
    worker.send(clients[1], 'EXEC');
  }
  const values = clients.map((client, n) => [0, 1, 2, 3, 4].map((i) => worker.send(client, 'GET', `${n}:${i}`)));
  expect(values).toEqual([Array(5).fill('$2\r\n02\r\n'), Array(5).fill('$3\r\n012\r\n')]);
});

test('the transaction of a client that disconnects during its own EXEC is not reused', () => {
  const [worker] = new WorkerRig({ shards: 2 }).workers;
  const [client, other] = [worker.connect(), worker.connect()];
  worker.send(client, 'MULTI');
  const { multi } = client.session;
  worker.send(client, 'SET', 'a', '1');
  client.session.isExecuting = true;
  client.session.leave();
  client.session.isExecuting = false;
  worker.send(other, 'MULTI');
  expect(other.session.multi).not.toBe(multi);
  expect(multi!.count).toBe(1);
});

test('EXEC allocates no argument list, because a command that gets none is refused when it is queued', () => {
  const [worker] = new WorkerRig({ shards: 2 }).workers;
  const client = worker.connect();
  const wide = ['RPUSH', 'list', ...new Array(100).fill('x')];
  for (const words of [['MULTI'], ['INCR', 'n'], wide]) worker.send(client, ...words);
  const { grow } = Args.prototype;
  const spy = vi.spyOn(Args.prototype, 'grow').mockImplementation(function (this: Args, count) {
    if (count > this.starts.length && client.session.multi !== null) throw new RangeError('allocation failed');
    grow.call(this, count);
  });
  onTestFinished(() => spy.mockRestore());
  expect(worker.send(client, 'EXEC')).toBe('*2\r\n:1\r\n:100\r\n');
});

test('a command of EXEC gets OOM if there is no memory to check the permissions of its keys', () => {
  const [worker] = new WorkerRig({ shards: 2 }).workers;
  const client = worker.connect();
  worker.send(client, 'ACL', 'SETUSER', 'app', 'on', 'nopass', '~app:*', '+@all');
  for (const line of ['AUTH app x', 'MULTI', 'INCR app:n', 'SORT app:list']) worker.send(client, ...line.split(' '));
  const { checkedBufferBytes } = SHM_THRESHOLDS;
  SHM_THRESHOLDS.checkedBufferBytes = 1;
  const spy = vi.spyOn(systemMemory, 'hasBuffers').mockReturnValue(false);
  onTestFinished(() => {
    SHM_THRESHOLDS.checkedBufferBytes = checkedBufferBytes;
    spy.mockRestore();
  });
  expect(worker.send(client, 'EXEC')).toMatch(/^\*2\r\n:1\r\n-OOM /);
});
