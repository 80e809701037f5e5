/**
 * Checks that while fsync is stalled, the server holds every reply that reveals an unsynced change, and sends all other
 * replies (rule "replies wait for their keys").
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { PATIENT_SENDERS } from '../clients/patient-senders.ts';
import { describeSkein } from './data-files.ts';
import { HELD_SYNCS } from './held-syncs.ts';

const directory = mkdtempSync(join(tmpdir(), 'skein-held-'));
const HOLD = join(directory, 'hold');

/**
 * A test scenario. A line is a list of commands separated by semicolons, and each `held` line is sent by its own
 * client. The hash tags {a} and {b} map to different shards.
 */
interface Story {
  /** This line completes before syncs are held back. */
  readonly before?: string;
  /**
   * Lines whose replies must be held until the sync, sent in this order. In a line with `|`, the first part runs before
   * syncs are stalled and the second part after all other held lines.
   */
  readonly held: readonly string[];
  /** After sending each held line, the test waits until INFO stats contains this string. */
  readonly info?: string;
  readonly free?: readonly string[];
}

const DATA = 'FLUSHALL; MSET {a}k 1 {b}k 1 {a}other 1 {b}other 1; RPUSH {a}names k';
const OTHERS = ['GET {a}other', 'MGET {a}other {b}other'];
const READS = "EVAL return(redis.call('GET',ARGV[1])) 0";

const STORIES = {
  write: {
    held: ['SET {a}k 2', 'GET {a}k', 'SETNX {a}k 3', 'MGET {b}other {a}k', `${READS} {a}k`, 'MULTI; GET {a}k; EXEC'],
    free: [...OTHERS, 'SETNX {a}other 2', `${READS} {a}other`, 'MULTI; GET {a}other; EXEC'],
  },
  pipeline: { held: ['SET {a}x 2; SET {a}k 2', 'GET {a}k; GET {a}other'], free: ['GET {a}other; GET {a}other'] },
  unnamedKeys: { held: ['SET {a}k 2', 'DBSIZE', 'KEYS *', 'RANDOMKEY', 'SORT {a}names BY nosort GET {a}*'] },
  scan: { held: ['DEL {a}k {b}k', 'SCAN 0', 'EXISTS {b}k'], free: OTHERS },
  thrownError: { held: ['DEL {a}k', 'TS.ALTER {a}k', 'CMS.INFO {a}k'], free: [...OTHERS, 'CMS.INFO {a}other'] },
  rename: { held: ['RENAME {a}k {b}x', 'GET {a}k', 'GET {b}x'], free: OTHERS },
  move: { held: ['MOVE {a}k 1', 'GET {a}k', 'SELECT 1; GET {a}k'], free: OTHERS },
  flush: { held: ['MULTI; FLUSHALL; SET {a}x 1; EXEC', 'GET {a}k', 'GET {b}k'] },
  swap: { held: ['SWAPDB 0 1', 'GET {a}k'] },
  script: { held: ["EVAL redis.call('MSET','{a}k',2,'{b}k',2) 0", 'GET {a}k', 'GET {b}k'], free: OTHERS },
  watch: { held: ['WATCH {a}k | MULTI; EXEC', 'SET {a}k 2'] },
  once: { held: ['CLIENT ONCE s 1; INCR {a}k', 'PING; CLIENT ONCE s 1; INCR {a}k'], free: OTHERS },
  snapshot: { held: ['SET {a}k 2', 'CLIENT SNAPSHOT ON; GET {a}k', 'OBJECT VERSION {a}k'], free: OTHERS },
  conflict: { held: ['CLIENT SNAPSHOT ON | MULTI; SET {a}k 3; EXEC', 'SET {a}k 2'] },
  served: { held: ['BLMOVE {a}x {b}x LEFT LEFT 0', 'RPUSH {a}x e', 'LLEN {b}x'], free: OTHERS },
  timeout: { held: ['DEL {a}names', 'BLPOP {a}names 0.001'] },
  reload: { before: 'DEBUG RELOAD', held: ['SET {a}k 2', 'GET {a}k'], free: OTHERS },
} satisfies Record<string, Story>;

/**
 * Scenario that switches from `appendfsync no` to `always`. The writes of DATA are then neither synced nor recorded in
 * the change tables.
 */
const NEW_POLICY: Story = { held: ['CONFIG SET appendfsync always; GET {a}k', 'GET {b}k'] };

/**
 * Scenario for `cross-shard ring`. Each pipeline has a run for both shards, and waits only because of {a}. Consecutive
 * clients are on different workers, so one of each pair sends the run of {a} to its owner.
 */
const RUNS: Story = {
  held: ['SET {a}k 2; GET {b}other', 'GET {b}other; SET {a}k 3', 'GET {a}k; GET {b}other', 'GET {b}other; GET {a}k'],
  free: ['GET {a}other; GET {b}other'],
};

const commandsOf = (line: string): string[][] => line.split('; ').map((command) => command.split(' '));

/** A client that sends one line. */
class Sender {
  isAnswered = false;
  answers: Promise<unknown> = Promise.resolve();
  readonly client: RespClient;
  private readonly id: unknown;

  constructor(client: RespClient, id: unknown) {
    this.client = client;
    this.id = id;
  }

  /** Returns when the server has run the line, or has blocked it without a timeout. */
  async send(line: string, admin: RespClient): Promise<void> {
    const commands = commandsOf(`${line}; ECHO end`);
    this.answers = this.client.pipeline(commands).then(
      () => (this.isAnswered = true),
      () => {},
    );
    await waitUntil(`${line} has run`, async () => {
      const state = String(await admin.must('CLIENT', 'LIST', 'ID', String(this.id)));
      return state.includes(line.startsWith('BLMOVE') ? ' flags=b ' : ' cmd=echo ');
    });
  }
}

/** Returns the held lines that got their replies before the sync. */
async function earlyReplies(server: ServerProcess, { before, held, info, free = [] }: Story): Promise<string[]> {
  const admin = await server.connect();
  for (const command of commandsOf(before ? `${DATA}; ${before}` : DATA)) await admin.must(...command);
  const senders = new Map<string, Sender>();
  for (const line of held) {
    const client = await server.connect();
    senders.set(line, new Sender(client, await client.must('CLIENT', 'ID')));
    if (line.includes('|')) await client.pipeline(commandsOf(line.split(' | ')[0]));
  }
  writeFileSync(HOLD, '');
  for (const [line, sender] of senders) {
    if (line.includes('|')) continue;
    await sender.send(line, admin);
    if (info) await waitUntil(info, async () => String(await admin.must('INFO', 'stats')).includes(info));
  }
  for (const [line, sender] of senders) if (line.includes('|')) await sender.send(line.split(' | ')[1], admin);
  for (const line of free) await admin.pipeline(commandsOf(line));
  await passReplies(server);
  const early = held.filter((line) => senders.get(line)!.isAnswered);
  rmSync(HOLD);
  for (const sender of senders.values()) {
    await sender.answers;
    expect(sender.isAnswered).toBe(true);
    sender.client.close();
  }
  admin.close();
  return early;
}

/**
 * Makes round trips on several new connections to flush out replies that are not held. A worker sends its staged
 * replies before the replies to later commands.
 */
async function passReplies(server: ServerProcess): Promise<void> {
  const clients = await Promise.all([1, 2, 3, 4].map(() => server.connect()));
  for (const client of clients) await client.must('PING');
  for (const client of clients) client.close();
}

const servers = new ServerGroup();
afterEach(async () => {
  rmSync(HOLD, { force: true });
  await servers.removeAll();
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** The hash seeds are fixed, so that no two keys of the stories collide by chance. */
const FIXED_HASHES: Plant = {
  file: 'src/server/main/process-memory.ts',
  text: '[random.uint32() | 0, random.uint32() | 0]',
  replacement: '[1, 2]',
};

function start(skeinOptions: Options, plants: readonly Plant[] = []): Promise<ServerProcess> {
  return servers.start({
    options: { save: '', appendonly: 'yes', appendfsync: 'always', 'enable-debug-command': 'yes' },
    skeinOptions: { workers: 2, shards: 2, ...skeinOptions },
    ...planted([HELD_SYNCS, FIXED_HASHES, ...plants], { SKEIN_HOLD: HOLD }),
  });
}

async function expectStories(server: ServerProcess): Promise<void> {
  for (const story of Object.values(STORIES)) expect(await earlyReplies(server, story)).toEqual([]);
}

describeSkein('while syncs are held back', () => {
  test('a reply waits only for the fsync of its own keys', async () => {
    await expectStories(await start({}));
  });

  test('a reply from the owner of a shard waits for the fsync of its keys, also under a durability rule', async () => {
    const server = await start({ 'cross-shard': 'ring' }, [PATIENT_SENDERS]);
    const admin = await server.connect();
    expect(await earlyReplies(server, RUNS)).toEqual([]);
    await admin.must('CONFIG', 'SET', 'appendfsync', 'no', 'durability-rule', '*k always');
    expect(await earlyReplies(server, RUNS)).toEqual([]);
    expect(await infoNumber(admin, 'forwarded_commands')).toBeGreaterThanOrEqual(RUNS.held.length);
  });

  test('replies also wait under an appendfsync policy or a durability rule that is set at run time', async () => {
    const server = await start({});
    const admin = await server.connect();
    await admin.must('CONFIG', 'SET', 'appendfsync', 'no');
    expect(await earlyReplies(server, NEW_POLICY)).toEqual([]);
    expect(await earlyReplies(server, STORIES.write)).toEqual([]);
    await admin.must('CONFIG', 'SET', 'appendfsync', 'no', 'durability-rule', '* always');
    await expectStories(server);
    await admin.must('CONFIG', 'SET', 'durability-rule', '*k always');
    expect(await earlyReplies(server, STORIES.unnamedKeys)).toEqual([]);
  });

  test('a read of an evicted key waits until the eviction is durable', async () => {
    const before = 'EXPIRE {a}k 1000; CONFIG SET maxmemory-policy volatile-ttl';
    const held = ['CONFIG SET maxmemory 1; SET {a}x 1; DBSIZE', 'GET {a}k'];
    // SET evicts for only half a millisecond and leaves the rest to background eviction. The scenario waits for the
    // eviction, because until then GET correctly returns the key without waiting.
    const story = { before, held, info: 'evicted_keys:1\r', free: OTHERS };
    expect(await earlyReplies(await start({}), story)).toEqual([]);
  });

  test('planted faults are detected: each one releases a reply too early', async () => {
    const server = await start({ workers: 1 }, [
      {
        file: 'src/engine/dispatch/reply/shown-keys.ts',
        text: 'if (hasChanged) changes.addAll(ctx.commandShards.ids[i]);',
        replacement: '',
      },
      {
        file: 'src/engine/dispatch/reply/shown-keys.ts',
        text: 'this.dependencies.mark(ctx.commandShards.ids[i], HEAD);',
        replacement: '',
      },
      {
        file: 'src/engine/dispatch/atomic/transactions.ts',
        text: 'if (broken) for (',
        replacement: 'if (false) for (',
      },
      {
        file: 'src/engine/dispatch/waiting/blocked-clients.ts',
        text: '{ shard } of blocked.requests)',
        replacement: '{ shard } of [])',
      },
      {
        file: 'src/storage/journal/change-table.ts',
        text: 'this.words[FLOOR] : head;',
        replacement: 'this.words[FLOOR] : 0;',
      },
    ]);
    expect(await earlyReplies(server, STORIES.write)).toEqual([]);
    expect(await earlyReplies(server, STORIES.flush)).toEqual(['GET {a}k']);
    expect(await earlyReplies(server, STORIES.scan)).toEqual(['SCAN 0']);
    expect(await earlyReplies(server, STORIES.watch)).toEqual(['WATCH {a}k | MULTI; EXEC']);
    expect(await earlyReplies(server, STORIES.timeout)).toEqual(['BLPOP {a}names 0.001']);
    await (await server.connect()).must('CONFIG', 'SET', 'appendfsync', 'no');
    expect(await earlyReplies(server, NEW_POLICY)).toContain('GET {b}k');
  });
});

const SEED = seedOf('CRASH_SEED');

describeSkein(`while workers and the journal thread sync in turn (CRASH_SEED=${SEED})`, () => {
  test('every reply is sent, even if no later command wakes its worker', async () => {
    const roll = dice(SEED);
    const options = { appendonly: 'yes', appendfsync: 'always' };
    const server = await servers.start({ ...planted([]), options, skeinOptions: { workers: 2, shards: 2 } });
    const clients = await Promise.all([1, 2, 3, 4, 5].map(() => server.connect()));
    const burst = async (client: RespClient): Promise<void> => {
      for (let n = 0; n < 3; n++) await client.must(['GET', 'INCR'][roll(2)], `k${roll(1000)}`);
    };
    for (let n = 0; n < 200; n++) await within(`burst ${n}`, Promise.all(clients.map(burst)), TIMEOUT_MS);
  });
});
