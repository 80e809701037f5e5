/** Tests which journals a quantum's output waits for, and what the thread does meanwhile. */

import { describe, expect, test } from 'vitest';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { DurabilityRules } from '../../../../src/engine/api/rules/durability-rules.ts';
import { ReplyDependencies } from '../../../../src/engine/dispatch/reply/reply-dependencies.ts';
import { OPEN } from '../../../../src/env/files.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';
import { type HeldOutput, Outbox, type OutputSink } from '../../../../src/server/net/outbox.ts';
import { SYNCS_AFTER_READ, SyncPacing } from '../../../../src/server/net/sync-pacing.ts';
import { enterEpoch, leaveEpoch } from '../../../../src/storage/journal/epochs.ts';
import { Journal, publishTransaction } from '../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import {
  createJournalMemory,
  GLOBAL,
  type JournalMemory,
  JournalWords,
  openJournal,
  POLICY,
  type Policy,
  releaseWord,
} from '../../../../src/storage/journal/journal-memory.ts';
import { THRESHOLDS } from '../../../../src/thresholds.ts';
import { waitUntil } from '../../../support/wait-until.ts';
import { MemoryFiles } from '../../storage/journal/memory-files.ts';

class Sink implements OutputSink {
  /** The outbox passes the session only to a ReplyLedger, and these tests have none. */
  declare readonly session: OutputSink['session'];
  sent = '';
  owedBytes = 0;
  readonly heldOutputs: HeldOutput[] = [];
  closed = false;
  send(buf: Buffer, start: number, end: number): boolean {
    this.sent += buf.toString('latin1', start, end);
    return true;
  }
  released(): void {}
  close(): void {
    this.closed = true;
  }
}

/** One thread's outbox over journals of its own memory. */
class World {
  readonly memory: JournalMemory;
  readonly journals: Journal[];
  readonly reply = new ReplyWriter();
  readonly outbox: Outbox;
  readonly effects: ReplyDependencies;
  /** Whether the quanta write data. */
  wrote = true;
  /** The number of callbacks scheduled for the thread's next event loop turn. */
  turns = 0;
  /** Counts the checks for undrained bytes in journals that the quantum did not touch. */
  strangersAsked = 0;

  /** The positions that the journal thread was asked to sync. */
  readonly asked: number[] = [];
  /** One flag per shard, set if the quantum touched data that may have to be durable. */
  readonly waits: Uint8Array;

  /** A sync has failed. */
  syncFailed = false;
  readonly files = new MemoryFiles();

  /** Called when this thread performs the sync itself, instead of the journal thread. */
  syncHere: () => void = () => {};
  drainAllBlocking: () => void = () => {};

  constructor(shards: number, policy: Policy = POLICY.no, rules: DurabilityRules | null = null) {
    this.waits = new Uint8Array(shards);
    const { files } = this;
    this.memory = createJournalMemory(shards, { blockBytes: 256, chainBytes: 256 * 64 });
    for (let shard = 0; shard < shards; shard++) {
      const fd = files.open(`shard-${shard}`, OPEN.create);
      openJournal(this.memory, shard, { position: 0, fd, fileBytes: 0, salt: 7, policy });
    }
    this.journals = Array.from({ length: shards }, (_, shard) => new Journal(this.memory, shard, files));
    for (const journal of this.journals) this.watch(journal);
    this.effects = new ReplyDependencies(shards);
    this.outbox = new Outbox({
      scheduler: systemScheduler,
      reply: this.reply,
      dependencies: this.effects,
      ctx: { rules, refreshRules() {} },
      journals: this.journals,
      durability: {
        diskBroken: () => new JournalControl(this.memory).state !== 0 || this.syncFailed,
        syncFailed: () => this.syncFailed,
        isAlways: () => policy === POLICY.always,
        awaitDurable: (positions) => this.asked.push(...positions),
        syncHere: () => this.syncHere(),
        drainAllBlocking: () => this.drainAllBlocking(),
      },
      unsaved: () => Buffer.from('-UNSAVED\r\n'),
      transport: {
        flush() {},
        afterTurn: (run) => {
          this.turns++;
          setImmediate(run);
        },
      },
      pacing: new SyncPacing({ connections: () => 100, syncsAlone: () => false, uptimeMs: () => 0 }),
    });
  }

  private watch(journal: Journal): void {
    const undrained = journal.undrained.bind(journal);
    journal.undrained = () => {
      if (!this.effects.touched.subarray(0, this.effects.touchedCount).includes(journal.shard)) this.strangersAsked++;
      return undrained();
    };
  }

  write(shard: number): void {
    this.stage(shard);
    this.journals[shard].publish();
  }

  stage(shard: number): void {
    this.journals[shard].begin(1);
    this.journals[shard].command(0, 1);
    this.journals[shard].argText('X');
  }

  touch(...shards: number[]): void {
    for (const shard of shards) {
      this.effects.mark(shard);
      this.effects.waits[shard] = this.waits[shard];
    }
    this.effects.wrote = this.wrote;
  }

  /** Ends a quantum that touched these shards and replies with `text`. */
  dependencies(sink: Sink, text: string, ...shards: number[]): void {
    const start = this.reply.pos;
    this.reply.simple(text);
    this.touch(...shards);
    this.outbox.endQuantum(sink, start);
  }

  /** Like `quantum`, but for a client that has been waiting since an earlier event loop turn. */
  lateQuantum(sink: Sink, text: string, ...shards: number[]): void {
    const start = this.reply.pos;
    this.reply.simple(text);
    this.touch(...shards);
    this.outbox.endQuantum(sink, start, true);
  }
}

test('only the touched journals are checked, and their flush writes the whole epoch', async () => {
  const world = new World(4);
  const [one, other] = [new Sink(), new Sink()];
  world.write(1);
  world.write(3);
  world.dependencies(one, 'reads 0', 0);
  await waitUntil('the turn of the loop ends', () => one.sent === '+reads 0\r\n');
  expect([world.strangersAsked, world.journals[1].written()]).toEqual([0, 0]);
  world.dependencies(other, 'wrote 1', 1);
  expect(other.sent).toBe('');
  expect(other.owedBytes).toBe('+wrote 1\r\n'.length);
  await waitUntil('the journal is written', () => other.sent === '+wrote 1\r\n');
  expect(other.owedBytes).toBe(0);
  expect(world.journals[1].written()).toBe(world.journals[1].head());
  expect(world.journals[3].written()).toBe(world.journals[3].head());
});

test('if a transaction is not yet in all its files, all its parts are written first', async () => {
  const world = new World(4);
  const sink = new Sink();
  for (const shard of [0, 2]) world.stage(shard);
  publishTransaction([world.journals[0], world.journals[2]]);
  world.dependencies(sink, 'saw part 2', 2);
  expect(sink.sent).toBe('');
  await waitUntil('the other part is written', () => sink.sent !== '');
  expect(world.journals[0].written()).toBe(world.journals[0].head());
  world.strangersAsked = 0;
  world.dependencies(sink, 'again', 2);
  await waitUntil('the turn of the loop ends', () => sink.sent === '+saw part 2\r\n+again\r\n');
  expect(world.strangersAsked).toBe(0);
});

test('a sync on this thread is deferred for a few turns while more outputs arrive', async () => {
  const world = new World(1, POLICY.always);
  const sink = new Sink();
  const words = new JournalWords(world.memory, 0);
  const syncs: number[] = [];
  world.syncHere = () => {
    syncs.push(world.turns);
    words.resetDurable(world.journals[0].head());
  };
  const quanta: string[] = [];
  for (let turn = 0; turn < 6; turn++) {
    world.write(0);
    world.dependencies(sink, `${turn}`, 0);
    quanta.push(`+${turn}\r\n`);
    await new Promise(setImmediate);
  }
  await waitUntil('all have left', () => sink.sent === quanta.join(''));
  // Each sync covers the outputs of three event loop turns.
  expect(syncs.length).toBe(2);
  world.write(0);
  world.dependencies(sink, 'alone', 0);
  const turn = world.turns;
  await waitUntil('it has left', () => sink.sent.endsWith('alone\r\n'));
  // The sync waited for one more event loop turn, in which no output arrived.
  expect(syncs[2]).toBe(turn + 1);
  expect(sink.heldOutputs.length).toBe(0);
});

test('no journal is checked when journaling is off', async () => {
  const world = new World(4, POLICY.none);
  const sink = new Sink();
  world.dependencies(sink, 'done', 0, 1, 2, 3);
  await waitUntil('the turn of the loop ends', () => sink.sent === '+done\r\n');
  expect(world.strangersAsked).toBe(0);
});

test('without journaling, the outputs of one turn are sent together and in order', async () => {
  const world = new World(2, POLICY.none);
  const sinks = [new Sink(), new Sink()];
  for (let i = 0; i < 3; i++) for (const sink of sinks) world.dependencies(sink, `part ${i}`, 0);
  expect(sinks.map((sink) => sink.sent)).toEqual(['', '']);
  await waitUntil('the turn of the loop ends', () => sinks[1].sent !== '');
  for (const sink of sinks) expect(sink.sent).toBe('+part 0\r\n+part 1\r\n+part 2\r\n');
  expect(world.turns).toBe(1);
});

test('clients waiting since an earlier turn get their replies first, and each connection keeps its order', async () => {
  const world = new World(2, POLICY.no);
  const order: string[] = [];
  class Noted extends Sink {
    override send(buf: Buffer, start: number, end: number): boolean {
      order.push(buf.toString('latin1', start + 1, end - 2));
      return super.send(buf, start, end);
    }
  }
  const [pusher, waiter] = [new Noted(), new Noted()];
  world.write(0);
  world.dependencies(pusher, 'pushed', 0);
  world.lateQuantum(waiter, 'popped', 0);
  world.dependencies(waiter, 'next of the waiter', 0);
  world.lateQuantum(pusher, 'late, but behind what it is owed', 0);
  world.lateQuantum(waiter, 'popped again', 0);
  expect(order).toEqual([]);
  await waitUntil('the turn of the loop ends', () => order.length === 5);
  expect(order[0]).toBe('popped');
  expect(pusher.sent).toBe('+pushed\r\n+late, but behind what it is owed\r\n');
  expect(waiter.sent).toBe('+popped\r\n+next of the waiter\r\n+popped again\r\n');
  expect([pusher, waiter].map(({ owedBytes }) => owedBytes)).toEqual([0, 0]);
  expect(world.journals[0].written()).toBe(world.journals[0].head());
});

test('pushes caused by a quantum are sent before its output and after earlier outputs', async () => {
  const world = new World(2, POLICY.none);
  const order: string[] = [];
  class Noted extends Sink {
    override send(buf: Buffer, start: number, end: number): boolean {
      order.push(buf.toString('latin1', start + 1, end - 2).slice(0, 10));
      return true;
    }
  }
  const [reader, writer] = [new Noted(), new Noted()];
  world.dependencies(reader, 'read', 0);
  for (const reply of ['written', 'w'.repeat(200_000)]) {
    const start = world.reply.pos;
    world.reply.simple(reply);
    const flush = () => {
      for (const push of ['push', 'p'.repeat(150_000)]) world.dependencies(reader, push);
    };
    world.outbox.endQuantum(writer, start, false, { flush });
  }
  await waitUntil('the turn of the loop ends', () => order.length === 7);
  const pushes = ['push', 'p'.repeat(10)];
  expect(order).toEqual(['read', ...pushes, 'written', ...pushes, 'w'.repeat(10)]);
  const start = world.reply.pos;
  let flushed = 0;
  world.outbox.endQuantum(writer, start, false, { flush: () => flushed++ });
  expect(flushed).toBe(1);
});

test('long outputs, or many bytes in total, are sent before the end of the turn', () => {
  const world = new World(1, POLICY.none);
  const sinks = Array.from({ length: 7 }, () => new Sink());
  world.dependencies(sinks[0], 'x'.repeat(40_000), 0);
  expect(sinks[0].sent.length).toBe(40_003);
  for (const sink of sinks) world.dependencies(sink, 'y'.repeat(25_000), 0);
  expect(sinks[0].sent).toMatch(/\+y+\r\n$/);
  expect(sinks[4].sent.length).toBe(25_003);
  expect(sinks[6].sent).toBe('');
});

test('this thread sleeps while another one writes the journal, and then continues', async () => {
  const world = new World(1);
  const sink = new Sink();
  const { i32 } = new JournalWords(world.memory, 0);
  world.write(0);
  expect(Atomics.compareExchange(i32, GLOBAL.flush, 0, 1)).toBe(0);
  world.dependencies(sink, 'wrote', 0);
  for (let i = 0; i < 200; i++) await new Promise(setImmediate);
  expect(sink.sent).toBe('');
  expect(world.turns).toBeLessThan(5);
  releaseWord(i32, GLOBAL.flush);
  await waitUntil('the output', () => sink.sent === '+wrote\r\n');
  expect(world.turns).toBeLessThan(5);
});

test('a client that keeps sending does not delay a reply forever while another thread is always in a quantum', async () => {
  const world = new World(1);
  const [single, bulk] = [new Sink(), new Sink()];
  const { i32 } = world.journals[0];
  let epoch = enterEpoch(i32);
  const beginNextQuantum = (): void => {
    leaveEpoch(i32, epoch);
    epoch = enterEpoch(i32);
  };
  world.drainAllBlocking = () => {
    while (!world.journals[0].drain()) beginNextQuantum();
  };
  world.write(0);
  world.dependencies(single, 'wrote', 0);
  await waitUntil('the reply is sent', () => {
    beginNextQuantum();
    world.write(0);
    world.dependencies(bulk, 'more', 0);
    return single.sent !== '';
  });
  leaveEpoch(i32, epoch);
});

test('a quantum that touched a key with an `always` rule requests a sync and is held until its shard is durable', async () => {
  const world = new World(2, POLICY.no, new DurabilityRules('a always'));
  const [holds, free] = [new Sink(), new Sink()];
  world.write(0);
  world.write(1);
  world.dependencies(free, 'touched another key', 0);
  world.waits[1] = 1;
  world.dependencies(holds, 'touched a', 1);
  world.waits[1] = 0;
  await waitUntil('the other one is answered', () => free.sent !== '');
  expect(holds.sent).toBe('');
  expect(holds.heldOutputs.length).toBe(1);
  expect(world.asked).toEqual([1, world.journals[1].head()]);
  const words = new JournalWords(world.memory, 1);
  words.storePosition(words.durable, world.journals[1].head());
  world.outbox.release();
  expect(holds.sent).toBe('+touched a\r\n');
});

test('after a failed sync, clients waiting for a sync are disconnected, but not those waiting for a write', async () => {
  const world = new World(2, POLICY.no, new DurabilityRules('a always'));
  const [early, free, late] = [new Sink(), new Sink(), new Sink()];
  world.write(0);
  world.write(1);
  world.waits[1] = 1;
  world.dependencies(early, 'touched a', 1);
  await waitUntil('it is held', () => early.heldOutputs.length === 1);
  world.outbox.release();
  expect(early.closed).toBe(false);
  world.syncFailed = true;
  world.outbox.release();
  expect([early.closed, early.sent, early.owedBytes, early.heldOutputs]).toEqual([true, '', 0, []]);
  world.dependencies(late, 'touched a', 1);
  world.waits[1] = 0;
  world.dependencies(free, 'touched another key', 0);
  await waitUntil('it is told, too', () => late.closed);
  expect([late.sent, free.sent, free.closed]).toEqual(['', '+touched another key\r\n', false]);
});

describe('a full disk', () => {
  /** Ends a quantum of one read-only command that replies with `text`. */
  function read(world: World, sink: Sink, text: string, shard: number): void {
    world.wrote = false;
    world.dependencies(sink, text, shard);
    world.wrote = true;
  }

  /** Ends a pipeline with these replies. Each OK stands for a write to shard 0. */
  function pipeline(world: World, sink: Sink, ...texts: string[]): void {
    const start = world.reply.pos;
    for (const text of texts) {
      if (text === 'OK') {
        world.write(0);
        world.effects.written.add(world.reply.pos);
      }
      world.reply.simple(text);
    }
    world.touch(0);
    world.outbox.endQuantum(sink, start);
  }

  test.each([['no'], ['always']] as const)(
    'unsaved writes get an error, and reads get their replies: %s',
    async (policy) => {
      const world = new World(2, POLICY[policy]);
      const [writer, reader] = [new Sink(), new Sink()];
      world.files.capacity = 0;
      pipeline(world, writer, 'a', 'OK', 'b', 'OK', 'OK', 'c');
      read(world, reader, 'read', 0);
      await waitUntil('both are answered', () => writer.sent !== '' && reader.sent !== '');
      expect(reader.sent).toBe('+read\r\n');
      expect(writer.sent).toBe('+a\r\n-UNSAVED\r\n+b\r\n-UNSAVED\r\n-UNSAVED\r\n+c\r\n');
      expect([writer.owedBytes, writer.heldOutputs.length, writer.closed]).toEqual([0, 0, false]);
      read(world, reader, 'again', 0);
      await waitUntil('later reads, too', () => reader.sent.endsWith('+again\r\n'));
    },
  );

  test('when another thread hits the full disk, replies that wait for a sync are sent as soon as this thread wakes', async () => {
    const world = new World(2, POLICY.always);
    const [writer, reader] = [new Sink(), new Sink()];
    pipeline(world, writer, 'a', 'OK');
    read(world, reader, 'read', 0);
    await waitUntil('both wait', () => writer.heldOutputs.length + reader.heldOutputs.length === 2);
    world.files.capacity = 0;
    world.write(1);
    expect(world.journals[1].drain()).toBe(false);
    world.outbox.release();
    expect([writer.sent, reader.sent]).toEqual(['+a\r\n-UNSAVED\r\n', '+read\r\n']);
  });

  test('after a failed sync under `always`, writers are disconnected and readers get replies', async () => {
    const world = new World(1, POLICY.always);
    const [writer, reader] = [new Sink(), new Sink()];
    world.syncFailed = true;
    pipeline(world, writer, 'OK');
    read(world, reader, 'read', 0);
    await waitUntil('both know', () => writer.closed && reader.sent !== '');
    expect([writer.sent, reader.sent, reader.closed]).toEqual(['', '+read\r\n', false]);
  });
});

describe('readers under `always`', () => {
  function setUp() {
    const world = new World(1, POLICY.always);
    const words = new JournalWords(world.memory, 0);
    const sync = (to: number): void => words.resetDurable(to);
    const answer = async (sink: Sink, shown: number): Promise<void> => {
      const start = world.reply.pos;
      world.reply.simple('x');
      world.effects.touch(0, shown);
      world.outbox.endQuantum(sink, start);
      await waitUntil('the output is sent or held', () => world.reply.pos === 0, undefined, 0);
    };
    const write = (sink: Sink): Promise<void> => {
      world.write(0);
      return answer(sink, world.journals[0].head());
    };
    return { world, sync, answer, write, reader: new Sink(), writer: new Sink() };
  }

  test('a reply waits for the journal position of the data that it read, not for the head', async () => {
    const { world, sync, answer, write, reader, writer } = setUp();
    world.write(0);
    const shown = world.journals[0].head();
    await write(writer);
    sync(shown - 1);
    await answer(reader, shown);
    expect(reader.sent).toBe('');
    sync(shown);
    world.outbox.release();
    expect([reader.sent, writer.sent]).toEqual(['+x\r\n', '']);
  });

  test('a worker leaves syncs to the journal thread while another client reads', async () => {
    const { world, sync, answer, write, reader, writer } = setUp();
    world.syncHere = () => sync(world.journals[0].head());
    await answer(reader, 0);
    for (let n = 0; n < SYNCS_AFTER_READ; n++) {
      world.outbox.release();
      await write(writer);
    }
    expect(world.journals[0].durable()).toBe(0);
    await write(writer);
    expect(world.journals[0].durable()).toBe(world.journals[0].head());
  });

  test('a worker runs the sync itself for a client that alternates reads and writes', async () => {
    const { world, sync, answer, write, writer } = setUp();
    world.syncHere = () => sync(world.journals[0].head());
    await answer(writer, 0);
    await write(writer);
    expect(writer.sent).toBe('+x\r\n+x\r\n');
  });
});

test.each([
  [1, true, 0],
  [4, true, 3],
  [50, true, 8],
  [50, false, 2],
])(
  'with %i connections and syncsAlone %s, a sync is deferred for %i turns that each add an output',
  (connections, alone, turns) => {
    const pacing = new SyncPacing({ connections: () => connections, syncsAlone: () => alone, uptimeMs: () => 0 });
    let waited = 0;
    while (pacing.gathersMore(waited + 1)) waited++;
    expect(waited).toBe(turns);
  },
);

test.each([
  ['a crowd that sends again', 20, 0.04, 26],
  ['a crowd that has gone quiet', 20, 0.2, 1],
  ['a crowd, until it has doubled', 5, 0.04, 10],
  ['no single client', 1, 0.04, 1],
])('an expensive group commit collects the expected number of outputs: %s', (_, lastOutputs, gapMs, expected) => {
  let nowMs = 0;
  const pacing = new SyncPacing({ connections: () => 100, syncsAlone: () => false, uptimeMs: () => nowMs });
  while (pacing.gathersMore(lastOutputs));
  const outputsAt = (turn: number): number => 1 + Math.floor(turn / Math.round(gapMs * 128));
  let turn = 0;
  while (pacing.gathersMore(outputsAt(turn), 0.06)) nowMs = ++turn / 128;
  expect(outputsAt(turn)).toBe(expected);
});

test('large outputs are sent within the turn, after their journal is written', () => {
  const world = new World(1);
  const [first, second] = [new Sink(), new Sink()];
  const half = 'x'.repeat(THRESHOLDS.undrainedOutputBytes / 2);
  world.write(0);
  world.dependencies(first, half, 0);
  expect(world.outbox.limitDelay(false, 10)).toBe(false);
  world.dependencies(second, half, 0);
  expect(first.sent).toBe('');
  expect(world.outbox.limitDelay(false, 10)).toBe(true);
  expect([first.sent, second.sent].map(({ length }) => length)).toEqual([half.length + 3, half.length + 3]);
  expect(world.journals[0].undrained()).toBe(false);
});

test('a large output that a socket still holds does not make later ones leave early', () => {
  const world = new World(1);
  const sink = new Sink();
  world.reply.simple('x'.repeat(THRESHOLDS.undrainedOutputBytes + 1));
  world.reply.takeOver();
  expect(world.reply.pos).toBeGreaterThan(THRESHOLDS.undrainedOutputBytes);
  world.write(0);
  world.dependencies(sink, 'short', 0);
  expect([world.outbox.limitDelay(false, 10), sink.sent]).toEqual([false, '']);
});

describe('the reply to a single command', () => {
  /** Stages a single command's reply at the uptime 10 ms, and returns its client. */
  function stageSingle(world: World): Sink {
    const sink = new Sink();
    world.write(0);
    world.dependencies(sink, 'single', 0);
    world.outbox.limitDelay(false, 10);
    return sink;
  }

  test('is sent, after its journal is written, once pipelines of the same turn have delayed it for a millisecond', () => {
    const world = new World(1);
    const sink = stageSingle(world);
    expect(world.outbox.limitDelay(true, 10.9)).toBe(false);
    world.outbox.limitDelay(false, 12);
    expect(sink.sent).toBe('');
    expect(world.outbox.limitDelay(true, 12)).toBe(true);
    expect([sink.sent, world.journals[0].undrained()]).toEqual(['+single\r\n', false]);
  });

  test('is not sent early if it waits for an fsync', () => {
    const world = new World(1, POLICY.always);
    const sink = stageSingle(world);
    world.outbox.limitDelay(true, 12);
    expect([sink.sent, sink.heldOutputs]).toEqual(['', []]);
  });
});
