/**
 * Runs snapshots, journal rewrites, journal switches, reloads, flushes and shutdowns concurrently and in random order,
 * under writes and on a disk with random failures, then kill -9. Nothing acknowledged may be lost, two-key commands
 * stay atomic, and a restart keeps the digest. Once the disk recovers, nothing may hang, and no file may be left open
 * or left behind.
 *
 *   CRASH_ROUNDS=50 npx vitest run test/e2e/crash/upkeep-storm      longer
 */

import { readdirSync, readlinkSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { COMMIT_LOG } from '../../../src/storage/files/data-set.ts';
import { type Plant, planted, WITH_HUNTS } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil, within } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { describeSkein } from './data-files.ts';
import { CHANGING, FailingCalls, SYNCS } from './failing-calls.ts';
import { recordFaults } from './fault-tally.ts';
import { WriteLoad } from './write-load.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 1);
const SEED = seedOf('CRASH_SEED');
const SHARDS = 2;
const WRITERS = 3;
const OPERATORS = 3;
/** The number of commands that each operator runs in a storm. */
const OPERATIONS = 25;
const SETTLE_MS = 30_000;
/** A planted fault may cause a hang, so this shorter timeout detects it sooner. */
const PLANTED_SETTLE_MS = 6000;
/**
 * One in this many file system calls fails. High rates hit the first steps of an operation, and low rates reach the
 * last ones.
 */
const ONE_IN = [4, 12, 40];

type Commands = readonly (readonly (string | number)[])[];

/** These commands may run at any time. Some are rejected while another one runs or the disk fails. */
const UPKEEP: Commands = [
  ['BGREWRITEAOF'],
  ['BGREWRITEAOF'],
  ['BGSAVE'],
  ['BGSAVE', 'SCHEDULE'],
  ['SAVE'],
  ['DEBUG', 'RELOAD'],
  ['CONFIG', 'SET', 'rdb-key-save-delay', 200],
  ['CONFIG', 'SET', 'rdb-key-save-delay', 0],
  ['CONFIG', 'SET', 'appendfsync', 'always'],
  ['CONFIG', 'SET', 'appendfsync', 'everysec'],
  ['CONFIG', 'SET', 'auto-aof-rewrite-percentage', 1],
  ['CONFIG', 'SET', 'auto-aof-rewrite-percentage', 0],
  ['SELECT', 9],
  ['FLUSHDB'],
  ['RPUSH', 'list', ...Array.from({ length: 200 }, (_, n) => `element ${n}`)],
  ['ZADD', 'zset', ...Array.from({ length: 200 }, (_, n) => [n, `member ${n}`]).flat()],
];
/** Nothing is durable while the journal is off, so these run only if it is switched on again before the next kill. */
const SWITCHING: Commands = [
  ['CONFIG', 'SET', 'appendonly', 'no'],
  ['CONFIG', 'SET', 'appendonly', 'yes'],
];
const EVERYTHING: Commands = [...UPKEEP, ...SWITCHING];
const REWRITES: Commands = [['BGREWRITEAOF']];
const RELOADS: Commands = [['DEBUG', 'RELOAD'], ['BGREWRITEAOF'], ...SWITCHING];
/** Maximum number of rounds for detecting an injected fault. The run stops at the first failure. */
const HUNT_ROUNDS = 30;
const SIGNS =
  /every operator has its answers|the server is well|waited \d+ ms for|acknowledged|expected|ECONNREFUSED|connection closed/;

const servers = new ServerGroup();
let failing: FailingCalls | null = null;
let settleMs = SETTLE_MS;
afterEach(async () => {
  await servers.removeAll();
  failing?.remove();
  failing = null;
});

/** Runs random admin commands on one client until it has run enough or the server is gone. */
async function operate(client: RespClient, roll: (limit: number) => number, commands: Commands): Promise<void> {
  try {
    // Flushes and extra data go to a database that is not checked.
    await client.call('SELECT', 9);
    for (let n = 0; n < OPERATIONS; n++) await client.call(...commands[roll(commands.length)]);
    client.close();
  } catch (error) {
    if (!(error instanceof ConnectionLost)) throw error;
  }
}

/** Runs OPERATORS admin clients concurrently, each sending random commands from `commands`. */
async function storm(server: ServerProcess, roll: (limit: number) => number, commands: Commands): Promise<void> {
  const clients = await Promise.all(Array.from({ length: OPERATORS }, () => server.connect()));
  const done = Promise.all(clients.map((client) => operate(client, dice(1 + roll(1 << 30)), commands)));
  await within('every operator has its answers', done, settleMs);
}

const info = async (client: RespClient): Promise<string> => String(await client.call('INFO', 'persistence'));

/** Waits until the journal is on and a rewrite and a snapshot succeed, after the disk has recovered. */
async function settle(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  await client.must('CONFIG', 'SET', 'rdb-key-save-delay', 0);
  await client.must('CONFIG', 'SET', 'auto-aof-rewrite-percentage', 0);
  const answers = async (...command: (string | number)[]) =>
    String(await client.call(...command)).match(/^(OK|Background)/);
  await waitUntil(
    'the journal is on',
    async () =>
      (await answers('CONFIG', 'SET', 'appendonly', 'yes')) !== null && /aof_enabled:1/.test(await info(client)),
    settleMs,
  );
  await waitUntil('writes are taken', async () => (await client.call('SET', 'settled', '1')) === 'OK', settleMs);
  await waitUntil(
    'nothing is under way',
    async () => /bgsave_in_progress:0[\s\S]*rewrite_in_progress:0\r\naof_rewrite_scheduled:0/.test(await info(client)),
    settleMs,
  );
  // INFO does not show a scheduled save, which could otherwise begin while `expectTidy` lists the open files.
  await waitUntil(
    'no save is scheduled',
    async () => (await client.call('BGSAVE', 'CANCEL')) instanceof ReplyError,
    settleMs,
  );
  await waitUntil('a rewrite begins', async () => (await answers('BGREWRITEAOF')) !== null, settleMs);
  await waitUntil(
    'it succeeds',
    async () => /rewrite_in_progress:0[\s\S]*aof_last_bgrewrite_status:ok/.test(await info(client)),
    settleMs,
  );
  await waitUntil('a snapshot succeeds', async () => (await answers('SAVE')) !== null, settleMs);
  await client.must('DEBUG', 'CHECK');
  client.close();
}

/**
 * Checks that only journals are open, and that the directories hold only the snapshot and the files in the manifests.
 */
async function expectTidy(server: ServerProcess): Promise<void> {
  const home = join(server.directory, 'appendonlydir');
  // The partial snapshot of a killed server stays, as in Redis.
  const others = new RegExp(`^(?:dump|temp-(?!${server.pid}\\.)\\d+)\\.rdb$`);
  const isLock = (name: string): boolean => name.startsWith('.skein-');
  const names = (): string[] => readdirSync(server.directory).filter((name) => !others.test(name) && !isLock(name));
  expect(names()).toEqual(['appendonlydir']);
  // The locks of the AOF, the snapshot and the ownership, and the socket for joined processes.
  expect(readdirSync(server.directory).filter(isLock)).toHaveLength(4);
  const always = readdirSync(home).filter((name) => name !== COMMIT_LOG);
  expect(always.sort()).toEqual(['.gitignore', 'appendonly.aof.manifest', 'shard-0', 'shard-1', 'skein.manifest']);
  for (let shard = 0; shard < SHARDS; shard++) expect(readdirSync(join(home, `shard-${shard}`))).toHaveLength(3);
  const open = readdirSync(`/proc/${server.pid}/fd`).map((fd) => targetOf(`/proc/${server.pid}/fd/${fd}`));
  const files = open.filter((path) => path.startsWith(`${server.directory}/`));
  expect(files.filter((path) => !path.includes(COMMIT_LOG))).toHaveLength(SHARDS);
  // The commit log of the previous data set is closed within a tick, and always before the next commit log is opened.
  expect(open.filter((path) => path.includes(COMMIT_LOG)).length).toBeLessThanOrEqual(1);
}

function targetOf(link: string): string {
  try {
    return readlinkSync(link);
  } catch {
    return ''; // The descriptor was closed in the meantime.
  }
}

async function digest(server: ServerProcess): Promise<unknown> {
  const client = await server.connect();
  const found = await client.must('DEBUG', 'DIGEST');
  client.close();
  return found;
}

/** Repeats storms, disk errors, kills, restarts and checks on one data set. */
async function weather(
  rounds: number,
  seed: number,
  plants: readonly Plant[] = [],
  upkeep = EVERYTHING,
): Promise<void> {
  const roll = dice(seed);
  settleMs = plants.length > 0 ? PLANTED_SETTLE_MS : SETTLE_MS;
  failing = new FailingCalls();
  const start = (): StartOptions => ({
    ...planted([...failing!.plants, ...plants], failing!.env),
    options: {
      appendonly: 'yes',
      appendfsync: roll(2) === 0 ? 'always' : 'everysec',
      save: '',
      'enable-debug-command': 'yes',
    },
    skeinOptions: { workers: 1 + roll(2), shards: SHARDS },
  });
  let server = await servers.start(start());
  const load = new WriteLoad(WRITERS, seed);
  const restart = async (): Promise<void> => {
    failing!.end();
    const { options, skeinOptions } = start();
    server = servers.add(await server.restart({ options, skeinOptions }));
    await load.check(server);
  };
  for (let round = 0; round < rounds; round++) {
    // First, all operations run on a failing disk. Then the disk recovers, and so must the server.
    await load.begin(server);
    // Reloads that fail early would never overlap, so they run without disk errors.
    if (upkeep !== RELOADS) failing.begin(ONE_IN[roll(ONE_IN.length)], CHANGING);
    await storm(server, roll, upkeep);
    failing.end();
    // A waitUntil that is stuck on a missing reply never reaches its own timeout.
    await within('the server is well', settle(server), 2 * settleMs);
    await load.end();
    const before = await digest(server);
    await expectTidy(server);
    await server.kill();
    recordFaults('kills after a storm of upkeep');
    await restart();
    expect(await digest(server)).toBe(before);
    // Second, the server is killed amid operations that keep the journal on. Sometimes syncs fail too, which stops all
    // writes.
    await load.begin(server);
    const victim = server;
    const stormed = storm(victim, roll, UPKEEP);
    const min = load.acknowledged + 1 + roll(300);
    failing.begin(ONE_IN[roll(ONE_IN.length)], roll(3) === 0 ? [...CHANGING, ...SYNCS] : CHANGING);
    // A client that waits for a reply when a sync fails never gets it.
    const isEnough = (): boolean => load.acknowledged >= min || victim.log().includes('cannot be written');
    await Promise.race([stormed, waitUntil('writes, or a refusal', isEnough, settleMs)]);
    victim.signal('SIGKILL');
    recordFaults('kills amid a storm of upkeep');
    await Promise.all([stormed, load.end(), victim.exit()]);
    recordFaults('calls of the file system that fail', failing.takeCount());
    await restart();
  }
}

describeSkein(`persistence operations in random order (seed ${SEED})`, () => {
  test('with disk failures and kills, no write is lost and no operation hangs', async () => {
    await weather(ROUNDS, SEED);
  });

  test('with the journal off, a rewrite that fails after moving the old files leaves no stray files', async () => {
    const text = '  const names = [...incoming].filter(';
    const failOnce = `if (!files.exists(parent + '/failed')) {
      files.makeDirectory(parent + '/failed');
      throw Object.assign(new Error('EIO: planted'), { code: 'EIO', syscall: 'fsync' });
    }`;
    const server = await servers.start({
      ...planted([{ file: 'src/storage/files/data-set.ts', text, replacement: failOnce + text }]),
      options: { appendonly: 'yes', save: '', 'enable-debug-command': 'yes' },
      skeinOptions: { shards: SHARDS },
    });
    const client = await server.connect();
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await client.call('BGREWRITEAOF');
    await waitUntil('the rewrite has failed', async () => /aof_last_bgrewrite_status:err/.test(await info(client)));
    await settle(server);
    rmdirSync(join(server.directory, 'failed'));
    await expectTidy(server);
  });

  test('the next rewrite removes a replaced data set whose removal has failed', async () => {
    const text = '    // The last sync of the move may have failed.';
    const failOnce = `if (!files.exists(location.parent + '/failed')) {
      files.makeDirectory(location.parent + '/failed');
      throw Object.assign(new Error('EIO: planted'), { code: 'EIO', syscall: 'fsync' });
    }`;
    const server = await servers.start({
      ...planted([{ file: 'src/storage/files/data-set.ts', text, replacement: failOnce + text }]),
      options: { appendonly: 'yes', save: '', 'enable-debug-command': 'yes' },
      skeinOptions: { shards: SHARDS },
    });
    const client = await server.connect();
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await settle(server);
    rmdirSync(join(server.directory, 'failed'));
    await expectTidy(server);
  });

  if (!WITH_HUNTS) return;
  describe('a planted fault is detected', () => {
    test.each<[string, Commands, ...Plant[]]>([
      [
        'a failed rotation does not release the group commit lock',
        REWRITES,
        // These extra calls make a failure at the relevant point more likely.
        {
          file: 'src/storage/files/journal-file.ts',
          text: 'writeAllParts(files, fd, [line], 0);\n  return',
          replacement:
            'for (let n = 0; n < 20; n++) files.truncate(fd, 0); writeAllParts(files, fd, [line], 0);\n  return',
        },
        {
          file: 'src/storage/journal/journal-control.ts',
          text: 'if (rotated === 0) {\n        releaseWord(this.i32, GLOBAL.round);',
          replacement: 'if (rotated === 0) {',
        },
      ],
      [
        'files stay open after a failure',
        EVERYTHING,
        { file: 'src/env/files.ts', text: 'try {\n    files.close(fd);', replacement: 'try {' },
      ],
      [
        'old files are not removed after a rewrite',
        EVERYTHING,
        {
          file: 'src/storage/files/data-set.ts',
          text: 'isObsolete(name) ?',
          replacement: 'false ?',
        },
      ],
      [
        'the owner of the files excludes nobody',
        RELOADS,
        {
          file: 'src/server/persistence/data-files.ts',
          text: 'this.current = state;',
          replacement: '',
        },
      ],
    ])('%s', async (_, upkeep, ...plants) => {
      const found = await weather(HUNT_ROUNDS, SEED, plants, upkeep).then(() => '', String);
      // The failure must come from the storm's checks, not from a server that did not start.
      expect(found).toMatch(SIGNS);
    });
  });
});
