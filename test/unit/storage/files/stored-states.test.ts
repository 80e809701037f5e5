/**
 * Checks that every state that commands can produce is unchanged after saving and loading, copying, and journal replay.
 * Random commands create the states. Each snapshot is loaded immediately, so a snapshot that cannot be loaded fails the
 * test. For a longer run with different commands:
 *
 *   PROPERTY_SEED=random STORED_STATE_RUNS=5000 npx vitest run test/unit/storage/files/stored-states.test.ts
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Words } from '../../../e2e/differential/arbitrary-parts.ts';
import { EMPTIED_NODE, LIMITS, type Limits, stateCommands } from '../../../e2e/differential/state-arbitraries.ts';
import { InProcess } from '../../commands/in-process.ts';
import { keyInShard, shardOf } from '../../commands/seed-keys.ts';
import {
  call,
  LEFT_OUT_OF_JOURNALS,
  LEFT_OUT_OF_SNAPSHOTS,
  load,
  must,
  recordsOf,
  replay,
  save,
  stateOf,
  stateOfKey,
} from './stored-state.ts';

const RUNS = Number(process.env['STORED_STATE_RUNS'] ?? 80);
const SHARDS = 2;
const OTHER_SHARDS = 3;
const MAX_COMMANDS = 40;
const DATABASES = 3;

const servers = new Map<string, InProcess>();

/** Returns an empty server whose clock matches the others. Servers are reused by name. */
function empty(name: string, shards: number, limits: Limits): InProcess {
  let server = servers.get(name);
  if (server === undefined) {
    const options = { shards, databases: DATABASES, replays: name === 'replayed' };
    server = new InProcess({ ...options, settings: { 'enable-debug-command': 'yes' } });
    servers.set(name, server);
  }
  server.nowMs = Math.max(...[...servers.values()].map(({ nowMs }) => nowMs));
  must(server, 'SELECT', 0);
  must(server, 'FLUSHALL');
  must(server, 'CONFIG', 'SET', ...limits);
  server.records();
  return server;
}

/** Runs the commands; now and then some milliseconds pass. */
function play(server: InProcess, commands: readonly Words[]): void {
  commands.forEach((words, i) => {
    if (i % 5 === 4) server.nowMs += 3;
    expect(server.run(...words), words.join(' ')).not.toMatch(/internal error/);
  });
  must(server, 'SELECT', 0);
}

/**
 * Asserts that DUMP with RESTORE, COPY and RENAME preserve every key in database 0, both within the key's shard and
 * across shards.
 */
function expectCopied(server: InProcess, other: InProcess): void {
  for (const key of must(server, 'KEYS', '*') as string[]) {
    const state = stateOfKey(server, key);
    const expiry = Math.max(Number(must(server, 'PEXPIRETIME', key)), 0);
    const payload = Buffer.from(must(server, 'DUMP', key) as string, 'latin1');
    must(other, 'RESTORE', key, expiry, payload, 'ABSTTL');
    expect(stateOfKey(other, key), 'RESTORE').toBe(state);

    const shard = shardOf(server, key);
    const near = keyInShard(server, shard, 'near');
    const far = keyInShard(server, (shard + 1) % SHARDS, 'far');
    expect([call(server, 'COPY', key, near), call(server, 'COPY', key, far)]).toEqual([1, 1]);
    expect([stateOfKey(server, near), stateOfKey(server, far)], 'COPY').toEqual([state, state]);
    must(server, 'RENAME', far, near);
    expect(stateOfKey(server, near), 'RENAME').toBe(state);
    must(server, 'DEL', near);
  }
}

const limits = fc.constantFrom(...LIMITS);
/** Generates commands, the size limits under which they run, and the limits under which their result is loaded. */
const run = fc.tuple(stateCommands(MAX_COMMANDS, { newerCommands: true, newerStates: true }), limits, limits);

test('every state that commands can reach survives saving, journalling and copying', {
  timeout: 3_600_000,
}, async () => {
  const property = fc.property(run, ([commands, before, after]) => {
    const server = empty('first', SHARDS, before);
    play(server, commands);
    const state = stateOf(server, LEFT_OUT_OF_SNAPSHOTS);

    const loaded = empty('loaded', OTHER_SHARDS, after);
    load(loaded, save(server));
    expect(stateOf(loaded, LEFT_OUT_OF_SNAPSHOTS), 'a snapshot').toEqual(state);

    const journalled = stateOf(server, LEFT_OUT_OF_JOURNALS);
    for (const [name, records] of [
      ['the journal of the commands', server.records()],
      ['a journal of what is there', recordsOf(server)],
    ] as const) {
      const replayed = empty('replayed', SHARDS, after);
      replay(replayed, records);
      expect(stateOf(replayed, LEFT_OUT_OF_JOURNALS), name).toEqual(journalled);
      expect(replayed.run('DEBUG', 'CHECK')).toBe('+OK\r\n');
    }

    expectCopied(server, empty('restored', OTHER_SHARDS, after));
    // The loaded data must also behave like the original under further commands.
    must(server, 'CONFIG', 'SET', ...after);
    for (const one of [server, loaded]) play(one, commands);
    expect(stateOf(loaded), 'a snapshot, after more commands').toEqual(stateOf(server));
    for (const one of [server, loaded]) expect(one.run('DEBUG', 'CHECK')).toBe('+OK\r\n');
  });
  await fc.assert(property, { numRuns: RUNS, examples: LIMITS.map((some) => [[EMPTIED_NODE, some, some]]) });
});

test('a snapshot keeps the active times of consumers that have polled in vain, or never received an entry', () => {
  const server = empty('first', SHARDS, LIMITS[0]);
  must(server, 'XADD', 's', '1-1', 'f', 'v');
  for (const group of ['g', 'h']) must(server, 'XGROUP', 'CREATE', 's', group, 0);
  for (const [group, consumer] of ['ga', 'ga', 'gb', 'ha', 'hb']) {
    must(server, 'XREADGROUP', 'GROUP', group, consumer, 'STREAMS', 's', '>');
    server.nowMs += 1000;
  }
  const loaded = empty('loaded', OTHER_SHARDS, LIMITS[0]);
  load(loaded, save(server));
  const inactive = (group: string) =>
    (must(loaded, 'XINFO', 'CONSUMERS', 's', group) as unknown[][]).map((fields) => fields.at(-1));
  expect([...inactive('g'), ...inactive('h')]).toEqual([5000, -1, 2000, -1]);
});

test('idle times of replayed keys and consumers count from the time of loading', () => {
  const server = empty('first', SHARDS, LIMITS[0]);
  play(server, EMPTIED_NODE);
  must(server, 'XGROUP', 'CREATE', 'x:1', 'g', 0);
  must(server, 'XGROUP', 'CREATECONSUMER', 'x:1', 'g', 'alice');
  const replayed = new InProcess({ shards: SHARDS, replays: true });
  replay(replayed, server.records());
  replayed.nowMs += 7000;
  expect(must(replayed, 'OBJECT', 'IDLETIME', 'x:1')).toBe(7);
  expect(must(replayed, 'XINFO', 'CONSUMERS', 'x:1', 'g')).toEqual([expect.arrayContaining(['idle', 7000])]);
});
