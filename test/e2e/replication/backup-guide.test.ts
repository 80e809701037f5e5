/** Runs the commands of docs/guide/backup.md verbatim, and checks what the page promises. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { run } from '../../support/run-program.ts';
import { PROJECT_DIRECTORY, SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';
import { fileBytes, flipBit, lastIncrement } from '../crash/data-files.ts';
import { DistantLink } from './distant-link.ts';

const SECTIONS = [
  'Back up over the network',
  'Back up on the server',
  'Restore into an empty directory',
  'Start the server',
  'Find damage',
  'Restore over a damaged data set',
  'A replica in another region',
  'Wait for the replica',
  'Promote the replica',
] as const;
type Section = (typeof SECTIONS)[number];
type Variables = Record<string, string | number>;

/** Each block of commands, with its heading. */
const BLOCKS = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/backup.md'), 'utf8')
  .split(/^## /m)
  .flatMap((text) =>
    [...text.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => [text.split('\n')[0], block] as const),
  );
const COMMANDS = new Map(BLOCKS);

const KEYS = 20_000;
/** These keys are in four different shards. */
const COUNTERS = ['a', 'b', 'c', 'd'];
const DELAY_MS = 100;
const LIBRARY = "#!lua name=kept\nredis.register_function('seven', function() return 7 end)";

const servers = new ServerGroup();
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skein-backup-'));
  writeFileSync(join(directory, 'skein'), `#!/bin/sh\nexec "${SKEIN.program}" "${SKEIN.args[0]}" "$@"\n`, {
    mode: 0o755,
  });
});
afterEach(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true, force: true });
});

function environment(variables: Variables): Record<string, string> {
  return {
    PATH: `${directory}:${process.env['PATH']}`,
    BACKUP: join(directory, 'backup.rdb'),
    HOST: '127.0.0.1',
    FAR_HOST: '127.0.0.1',
    ...Object.fromEntries(Object.entries(variables).map(([name, value]) => [name, String(value)])),
  };
}

/** Runs the commands of a section and returns their output. Throws the output if a command fails. */
async function follow(section: Section, variables: Variables): Promise<string> {
  const { code, stdout, stderr } = await run('sh', ['-euc', COMMANDS.get(section)!], '', environment(variables));
  if (code !== 0) throw new Error(stdout + stderr);
  return stdout;
}

async function startIn(dir: string): Promise<ServerProcess> {
  const port = await freePort();
  // The shell ignores the options that ServerProcess adds.
  const args = ['-euc', `exec ${COMMANDS.get('Start the server')}`];
  const env = environment({ DIR: dir, PORT: port });
  return servers.start({ command: { kind: 'skein', program: 'sh', args }, directory: dir, port, env });
}

async function filledServer(): Promise<ServerProcess> {
  const options = {
    appendonly: 'yes',
    'repl-diskless-sync-delay': 0,
    'repl-backlog-size': '64mb',
    workers: 2,
    shards: 4,
  };
  const server = await servers.start({ command: SKEIN, options });
  const client = await server.connect();
  await client.must('FUNCTION', 'LOAD', LIBRARY);
  await client.must('HSETEX', 'hash', 'PXAT', 4e12, 'FIELDS', 1, 'field', 'value');
  await client.must('SELECT', 1);
  await client.must('EVAL', `for i = 1, ${KEYS} do redis.call('SET', i, i, 'PXAT', '4000000000000') end`, 0);
  return server;
}

/** Sends numbered transactions across all shards until the server exits. */
class Writer {
  acknowledged = 0;

  constructor(client: RespClient) {
    this.write(client).catch((error) => {
      if (!(error instanceof ConnectionLost)) throw error;
    });
  }

  private async write(client: RespClient): Promise<void> {
    for (let n = 1; ; n++) {
      await client.pipeline([['MULTI'], ...COUNTERS.map((key) => ['INCR', key]), ['SET', 'last', n], ['EXEC']]);
      this.acknowledged = n;
      if (n % 5 === 0) await pauseFor(1);
    }
  }

  /** Waits for some more transactions. Returns the number of the last. */
  async progress(): Promise<number> {
    const before = this.acknowledged;
    await waitUntil('more writes', () => this.acknowledged > before + 20);
    return this.acknowledged;
  }
}

/** Checks that the server has the initial data and the complete transactions 1 to n. Returns n. */
async function transactionsIn(server: ServerProcess): Promise<number> {
  const client = await server.connect();
  const [last, ...counts] = (await client.must('MGET', 'last', ...COUNTERS)) as string[];
  expect(counts).toEqual(COUNTERS.map(() => last));
  expect(await client.must('HPEXPIRETIME', 'hash', 'FIELDS', 1, 'field')).toEqual([4e12]);
  const replies = await client.pipeline([
    ['SELECT', 1],
    ['DBSIZE'],
    ['PEXPIRETIME', KEYS],
    ['FUNCTION', 'LIST', 'WITHCODE'],
  ]);
  expect(replies).toEqual(['OK', KEYS, 4e12, [expect.arrayContaining([LIBRARY])]]);
  client.close();
  return Number(last);
}

describeWith(['redis-cli'], 'docs/guide/backup.md', () => {
  test('every command block is covered by these tests', () => {
    expect(BLOCKS.map(([heading]) => heading)).toEqual(SECTIONS);
  });

  test.each([SECTIONS[0], SECTIONS[1]])('%s: a backup under load can be restored', async (section) => {
    const server = await filledServer();
    const writer = new Writer(await server.connect());
    const before = await writer.progress();
    await follow(section, { PORT: server.port, DIR: server.directory });
    const after = await writer.progress();
    await server.kill();
    const DIR = join(directory, 'new');
    await follow('Restore into an empty directory', { DIR });
    const restored = await startIn(DIR);
    const found = await transactionsIn(restored);
    expect(found).toBeGreaterThanOrEqual(before);
    expect(found).toBeLessThan(after);
    await restored.kill();
    // Restart without the RDB file, to check that the new AOF contains all the data.
    rmSync(join(DIR, 'dump.rdb'));
    expect(await transactionsIn(await startIn(DIR))).toBe(found);
  });

  test('a backup replaces a damaged data set, and a damaged backup is rejected without changes', async () => {
    const server = await filledServer();
    const DIR = server.directory;
    const before = await new Writer(await server.connect()).progress();
    await follow('Back up on the server', { PORT: server.port, DIR });
    server.signal('SIGTERM');
    await server.exit(30_000);
    await follow('Find damage', { DIR });
    const journal = lastIncrement(DIR, 1);
    flipBit(journal, fileBytes(journal) >> 1);
    await expect(follow('Find damage', { DIR })).rejects.toThrow(/Not all files are valid/);
    await expect(startIn(DIR)).rejects.toThrow(/shard-1/);

    const BACKUP = join(directory, 'torn.rdb');
    writeFileSync(BACKUP, readFileSync(join(directory, 'backup.rdb')).subarray(0, -100));
    const files = readdirSync(DIR);
    await expect(follow('Restore over a damaged data set', { DIR, BACKUP })).rejects.toThrow(/Not all files are valid/);
    expect(readdirSync(DIR)).toEqual(files);

    await follow('Restore over a damaged data set', { DIR });
    expect(await transactionsIn(await startIn(DIR))).toBeGreaterThanOrEqual(before);
    const aside = readdirSync(DIR).find((name) => name.startsWith('damaged-'))!;
    expect(fileBytes(lastIncrement(join(DIR, aside), 1))).toBeGreaterThan(0);
  });

  test('a remote replica resyncs partially, and keeps the writes that WAIT confirmed when promoted', async () => {
    const master = await filledServer();
    const far = await servers.start({ command: SKEIN, options: { appendonly: 'yes', workers: 2 } });
    const link = new DistantLink();
    onTestFinished(() => link.close());
    const writer = new Writer(await master.connect());
    const catchUp = async (): Promise<void> => {
      const written = await writer.progress();
      await waitUntil('the replica has caught up', async () => (await transactionsIn(far)) >= written, 30_000, 20);
    };
    await follow('A replica in another region', { PORT: await link.open(master.port, DELAY_MS), FAR_PORT: far.port });
    await catchUp();
    link.cut();
    await catchUp();
    expect(await (await master.connect()).must('INFO', 'stats')).toMatch(/sync_full:1\r\nsync_partial_ok:1\r/);
    await follow('Back up on the server', { PORT: far.port, DIR: far.directory });

    const confirmed = writer.acknowledged;
    const begunMs = Date.now();
    const isConfirmed = async () => (await follow('Wait for the replica', { PORT: master.port })) === 'OK\n1\n';
    await waitUntil('WAIT has confirmed the write', isConfirmed, 30_000);
    link.isSilent = true;
    expect(Date.now() - begunMs).toBeGreaterThanOrEqual(2 * DELAY_MS);
    // The master does not wait for the replica, so these writes are lost when it is killed.
    const acknowledged = await writer.progress();
    await master.kill();
    await follow('Promote the replica', { FAR_PORT: far.port });
    const kept = await transactionsIn(far);
    expect(kept).toBeGreaterThanOrEqual(confirmed);
    expect(kept).toBeLessThan(acknowledged);
    expect(await (await far.connect()).must('SET', 'order:17', 'sent', 'GET')).toBe('paid');
  });
});
