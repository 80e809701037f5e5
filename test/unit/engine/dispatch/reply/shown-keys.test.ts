/**
 * Tests which journal position a reply depends on. The model is independent of command semantics: it compares the
 * contents of all keys after each step, and records the journal head for the keys that changed.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ShardMaintenance } from '../../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { OPEN } from '../../../../../src/env/files.ts';
import { Journal } from '../../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../../src/storage/journal/journal-control.ts';
import { createJournalMemory, openJournal, POLICY } from '../../../../../src/storage/journal/journal-memory.ts';
import { payloadOf } from '../../../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { DURABILITY_RULES, setRulesText } from '../../../../../src/storage/shard/rules-text.ts';
import { THRESHOLDS } from '../../../../../src/thresholds.ts';
import { COMMANDS_OF_FAMILIES } from '../../../../e2e/differential/command-arbitraries.ts';
import { seedOf } from '../../../../support/property-seed.ts';
import { MemoryFiles } from '../../../storage/journal/memory-files.ts';
import { runPipeline } from '../pipeline/pipelines.ts';
import { sendPipeline, useRings } from '../rings/ring-rig.ts';
import { WorkerRig } from '../worker-rig.ts';

const SHARDS = 2;
const SEED = seedOf('SHOWN_SEED');
const STEPS = Number(process.env['SHOWN_STEPS'] ?? 1000);

class World {
  readonly memory = createJournalMemory(SHARDS, { chainBytes: 2 ** 28 });
  private readonly files = new MemoryFiles();
  readonly journals = this.newJournals();
  readonly rig = new WorkerRig({ workers: 2, shards: SHARDS, journals: () => this.newJournals() });
  readonly worker = this.rig.workers[0];
  readonly client = this.worker.connect();
  readonly maintenance = new ShardMaintenance({
    executor: this.worker.executor,
    headers: this.worker.access.headers,
    process: this.worker.access.process,
    owns: () => true,
    isAbandoned: () => false,
    uptimeMs: () => 0,
  });

  constructor(isOn = true) {
    for (let shard = 0; shard < SHARDS; shard++) {
      const fd = this.files.open(`shard-${shard}`, OPEN.create);
      openJournal(this.memory, shard, { position: 2 ** 32 - 500, fd, fileBytes: 0, salt: 7, policy: POLICY.always });
    }
    for (const { executor } of this.rig.workers) executor.ctx.keyChanges.isOn = isOn;
  }

  private newJournals(): Journal[] {
    return Array.from({ length: SHARDS }, (_, shard) => new Journal(this.memory, shard, this.files));
  }

  /**
   * Sends a command, and returns for each shard the journal position that the reply depends on. A command that blocks
   * is made to time out.
   */
  send(...words: readonly string[]): number[] {
    const { worker, client, rig } = this;
    if (worker.send(client, ...words) === null) rig.poll();
    if (client.session.blocked !== null) {
      worker.blocked.endNow(client.session.blocked);
      rig.poll();
    }
    return client.shown.map((position, shard) => Math.min(position, this.journals[shard].head()));
  }

  /** Works like `send` for a pipeline that runs in batches. */
  sendPipeline(commands: string[][]): number[] {
    const { worker } = this;
    // Stop the clock, because a command that seems slow ends its batch.
    this.rig.uptimeMs = () => 1;
    expect(runPipeline(worker, this.client.session, commands)).toBe(commands.length);
    const positions = worker.shown().map((position, shard) => Math.min(position, this.journals[shard].head()));
    worker.takeTouched();
    worker.reply.rewind(0);
    return positions;
  }

  shardOf(name: string): number {
    return this.worker.executor.ctx.shardOfKey(Buffer.from(name, 'latin1'), 0, name.length);
  }

  /** Returns the expiry time and value of the key in each database, without running a command. */
  contentOf(name: string): string {
    const key = Buffer.from(name, 'latin1');
    const ks = this.worker.access.spaces[this.shardOf(name)];
    const contents = [0, 1].map((db) => {
      const h = ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
      if (h === 0) return '';
      const { buf, pos } = payloadOf(ks, h, false);
      return `${ks.expiryOf(h)} ${buf.toString('latin1', 0, pos)}`;
    });
    return contents.join('|');
  }
}

const command = fc.oneof(...COMMANDS_OF_FAMILIES);
const step = fc.record({ words: command, more: command, choice: fc.noBias(fc.nat(39)) });

/** `choice` decides what happens before the command, and how it runs. */
function runStep(world: World, words: readonly string[], more: readonly string[], choice: number): number[] {
  const { rig, worker } = world;
  worker.executor.ctx.keyChanges.isOn = choice !== 1;
  new JournalControl(world.memory).setPolicy(0, choice === 2 ? POLICY.no : POLICY.always);
  if (choice === 3 || choice === 4) rig.nowMs += 10 ** 7;
  if (choice === 4) world.maintenance.tick(rig.nowMs);
  if (choice === 5) world.send('SWAPDB', '0', '1');
  if (choice < 28) return world.send(...words);
  if (choice < 34) return world.send('EVAL', 'return redis.pcall(unpack(ARGV))', '0', ...words);
  for (const queued of [['MULTI'], words, more]) world.send(...queued);
  return world.send('EXEC');
}

test(`no read shows a position before the last change of its key (SHOWN_SEED=${SEED} SHOWN_STEPS=${STEPS})`, async () => {
  const world = new World();
  const model = new Map<string, { content: string; position: number }>();
  const seen = { changes: 0, beforeHead: 0 };
  for (const { words, more, choice } of await fc.sample(step, { seed: SEED, numRuns: STEPS })) {
    const named = new Set([...words.slice(1), ...more.slice(1)]);
    for (const key of named) if (!model.has(key)) model.set(key, { content: world.contentOf(key), position: 0 });
    const before = world.journals.map((journal) => journal.head());
    runStep(world, words, more, choice);
    world.worker.executor.ctx.keyChanges.isOn = true;
    for (const [key, known] of model) {
      const shard = world.shardOf(key);
      const content = world.contentOf(key);
      const hasChanged = content !== known.content && world.journals[shard].head() > before[shard];
      // A step can have several operations, and a position marks the end of an operation.
      if (hasChanged) known.position = before[shard] + 1;
      if (hasChanged) seen.changes++;
      if (known.position === 0) model.delete(key);
      else if (hasChanged || named.has(key)) {
        const shown = world.send('TYPE', key)[shard];
        if (shown < known.position) throw new Error(`${key} is shown too early after ${words} and ${more} (${choice})`);
        if (shown < world.journals[shard].head()) seen.beforeHead++;
        known.content = world.contentOf(key);
      } else known.content = content;
    }
    for (const journal of world.journals) journal.drain();
  }
  expect(Math.min(seen.changes, seen.beforeHead)).toBeGreaterThan(STEPS / 10);
});

test('expiry advances the journal position of only the expired key, whether maintenance or a read deletes it', () => {
  const world = new World();
  const [kept, read, unread] = [0, 1, 2].map((n) => world.rig.keyOf(0, n));
  const written = world.send('SET', kept, 'v');
  for (const key of [read, unread]) world.send('SET', key, 'v', 'PX', '1');
  world.rig.nowMs += 2;
  const removed = world.send('GET', read);
  expect(removed[0]).toBe(world.journals[0].head());
  world.maintenance.tick(world.rig.nowMs);
  const head = world.journals[0].head();
  expect(head).toBeGreaterThan(removed[0]);
  expect([kept, read, unread].map((key) => world.send('GET', key))).toEqual([written, removed, [head, 0]]);
});

test.each([THRESHOLDS.namedKeys, THRESHOLDS.namedKeys + 2])(
  'reads report the journal position of an MSET of %i keys',
  (count) => {
    const world = new World();
    const keys = Array.from({ length: count }, (_, n) => `{t}${n}`);
    const written = world.send('MSET', ...keys.flatMap((key) => [key, 'v']));
    expect([world.send('GET', keys[0]), world.send('GET', keys[count - 1])]).toEqual([written, written]);
  },
);

test('a sorted batch advances the journal position of exactly the keys that it changes', () => {
  const world = new World();
  const keys = [1, 0].flatMap((shard) => [0, 1, 2].map((n) => world.rig.keyOf(shard, n)));
  const [first, read, last, ...inShard0] = keys;
  const before = world.send('MSET', ...keys.flatMap((key) => [key, 'old']));
  const written = world.sendPipeline([
    ['SET', first, 'new'],
    ['GET', inShard0[0]],
    ['GET', read],
    ['DEL', last],
  ]);
  const head = world.journals[1].head();
  expect(head).toBeGreaterThan(before[1]);
  expect(written).toEqual([before[0], head]);
  expect([first, read, last].map((key) => world.send('GET', key)[1])).toEqual([head, before[1], head]);
});

test('the replies of a sorted batch wait only for the shards of keys whose durability rule is always', () => {
  const world = new World();
  const [relaxed, durable] = [0, 1].map((shard) => world.rig.keyOf(shard));
  setRulesText(world.worker.access.process, DURABILITY_RULES, `${relaxed} everysec`);
  const written = world.sendPipeline([durable, relaxed].map((key) => ['SET', key, 'v']));
  expect(written).toEqual([0, world.journals[1].head()]);
});

test('a run that the owner executes reports the journal position of its keys', () => {
  const world = new World();
  const { rig, worker, client } = world;
  const [early, late] = [0, 1].map((n) => rig.keyOf(1, n));
  const { forwarded } = useRings(rig);
  const shownBy = (line: string): number[] => {
    sendPipeline(worker, client, line);
    return client.shown.map((position, shard) => Math.min(position, world.journals[shard].head()));
  };
  const written = [early, late].map((key) => shownBy(`SET ${key} 1; SET ${key} 2`));
  expect(written[1]).toEqual([0, world.journals[1].head()]);
  expect(written[0][1]).toBeLessThan(written[1][1]);
  expect([early, late].map((key) => shownBy(`GET ${key}; GET ${key}`))).toEqual(written);
  expect([early, late].map((key) => world.send('GET', key))).toEqual(written);
  expect(forwarded()).toBe(8);
});

test('the change tables are not written while replies never wait for the journal', () => {
  const world = new World(false);
  world.send('MSET', 'a', '1', 'b', '2');
  world.send('FLUSHALL');
  expect(new Float64Array(world.memory.changes).every((word) => word === 0)).toBe(true);
});
