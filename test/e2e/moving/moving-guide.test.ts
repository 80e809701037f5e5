/**
 * Runs the commands of docs/guide/moving.md verbatim, and checks what the page promises about migrating back to Redis
 * or Valkey.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { run } from '../../support/run-program.ts';
import { PROJECT_DIRECTORY, SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import {
  fillForMove,
  PEER_PROGRAMS,
  PEERS,
  type PeerKind,
  REDIS_7,
  REDIS_8,
  skein,
  stateOf,
  urlOf,
  VALKEY,
} from './moved-data.ts';

const SECTIONS = [
  'Look first',
  'Copy and compare',
  'Hand over',
  'Go back while Skein runs',
  'Export a stopped server',
  'Start Redis or Valkey',
] as const;
type Variables = Record<string, string>;

/** Each block of commands, with its heading. */
const BLOCKS = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/moving.md'), 'utf8')
  .split(/^## /m)
  .flatMap((text) =>
    [...text.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => [text.split('\n')[0], block] as const),
  );
const COMMANDS = new Map(BLOCKS);

const servers = new ServerGroup();
const group = new RaftGroup();
const home = mkdtempSync(join(tmpdir(), 'skein-moving-'));
writeFileSync(join(home, 'skein'), `#!/bin/sh\nexec "${SKEIN.program}" "${SKEIN.args[0]}" "$@"\n`, { mode: 0o755 });
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));
afterAll(() => rmSync(home, { recursive: true, force: true }));

/** Runs the commands of a section and returns their output. Throws the output if a command fails. */
async function follow(section: (typeof SECTIONS)[number], variables: Variables): Promise<string> {
  const env = { PATH: `${home}:${process.env['PATH']}`, ...variables };
  const { code, stdout, stderr } = await run('sh', ['-euc', COMMANDS.get(section)!], '', env);
  if (code !== 0) throw new Error(stdout + stderr);
  return stdout;
}

async function exportAndStart(DIR: string, { command, dialect }: PeerKind): Promise<ServerProcess> {
  const NEW_DIR = join(mkdtempSync(join(home, 'back-')), 'new');
  await follow('Export a stopped server', { DIR, NEW_DIR, KIND: dialect });
  const port = await freePort();
  // The shell ignores the options that ServerProcess adds.
  const args = ['-euc', `exec ${COMMANDS.get('Start Redis or Valkey')}`];
  const env = { SERVER: command.program, PORT: String(port), NEW_DIR };
  return servers.start({ command: { kind: 'stock', program: 'sh', args }, directory: NEW_DIR, port, env });
}

async function expectFence(directory: string): Promise<void> {
  for (const { command } of PEERS) {
    for (const appendonly of ['yes', 'no']) {
      const refused = servers.add(await ServerProcess.spawn({ command, directory, options: { appendonly } }));
      expect((await refused.exit()).code).toBe(1);
      expect(refused.log()).toMatch(/SKEIN: .* skein export/);
    }
  }
}

function contentsOf(directory: string): string[] {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name));
  // Ignore locks and sockets: the next owner of a directory removes those left by a killed process.
  return paths
    .filter((path) => !/\.(claim|ipc)$/.test(path))
    .map((path) => `${path} ${statSync(path).isFile() ? readFileSync(path, 'latin1') : ''}`);
}

describeWith(PEER_PROGRAMS, 'docs/guide/moving.md', () => {
  test('every command block is covered by these tests', () => {
    expect(BLOCKS.map(([heading]) => heading)).toEqual(SECTIONS);
  });

  test('its commands move the data from a running Redis to Skein and back', async () => {
    const [redis, own] = await Promise.all([
      servers.start({ command: REDIS_8.command }),
      servers.start({ command: SKEIN, options: { workers: 1 } }),
    ]);
    const urls = { REDIS: urlOf(redis), SKEIN: urlOf(own) };
    await fillForMove(redis, 100, true);
    expect(await follow('Look first', urls)).toContain('No obstacles found');
    expect(await ask(own, 'DBSIZE')).toBe(0);
    expect(await follow('Copy and compare', urls)).toContain('All are equal');
    await ask(redis, 'XNACK', 'stream', 'group', 'FAIL', 'IDS', 1, '3-0');
    await follow('Hand over', urls);
    expect(await stateOf(own, true)).toEqual(await stateOf(redis, true));
    expect(await ask(redis, 'INFO', 'stats')).toContain('sync_full:1\r');
    expect(await ask(own, 'SET', 'written in Skein', 1)).toBe('OK');
    await follow('Go back while Skein runs', urls);
    expect(await stateOf(redis, true)).toEqual(await stateOf(own, true));
    expect(await ask(redis, 'INCR', 'written in Skein')).toBe(2);
  });

  test('Redis and Valkey refuse a directory that Skein has taken over, but load its export', async () => {
    const redis = await servers.start({
      command: REDIS_7.command,
      options: { appendonly: 'yes', appendfsync: 'always' },
    });
    const { directory } = redis;
    await ask(redis, 'SET', 'of that day', 1);
    await redis.kill();
    const own = await servers.start({
      command: SKEIN,
      directory,
      options: { appendonly: 'yes', workers: 1, shards: 3 },
    });
    await fillForMove(own, 100, true);
    const [state, plainState] = [await stateOf(own, true), await stateOf(own, false)];
    await expect(exportAndStart(directory, VALKEY)).rejects.toThrow('is in use by a server');
    await own.kill();
    await expectFence(directory);

    const files = contentsOf(directory);
    for (const peer of [REDIS_8, VALKEY])
      expect(await stateOf(await exportAndStart(directory, peer), true)).toEqual(state);
    const old = mkdtempSync(join(home, 'old-'));
    const args = ['export', '--dir', directory, '--for', 'redis-7', '--rdb', join(old, 'dump.rdb')];
    expect(await skein(...args)).toEqual({
      code: 1,
      text: expect.stringMatching(/"timed" in database 0.*--accept-losses/),
    });
    expect(readdirSync(old)).toEqual([]);
    expect(await skein(...args, '--accept-losses')).toEqual({ code: 0, text: expect.stringContaining('"timed"') });
    expect(await stateOf(await servers.start({ command: REDIS_7.command, directory: old }), false)).toEqual(plainState);
    expect(contentsOf(directory)).toEqual(files);

    const manifest = join(directory, 'appendonlydir/appendonly.aof.manifest');
    writeFileSync(manifest, readFileSync(manifest, 'latin1').replace(/^SKEIN:.*\n/, ''));
    const asBefore = await servers.start({ command: REDIS_7.command, directory, options: { appendonly: 'yes' } });
    expect(await ask(asBefore, 'KEYS', '*')).toEqual(['of that day']);
  });

  test('no peer starts in the directory of a Raft member, and its export has the data', async () => {
    const [member] = await group.start(1);
    await fillForMove(member, 100, true);
    const state = await stateOf(member, true);
    await member.kill();
    await expectFence(member.directory);
    expect(await stateOf(await exportAndStart(member.directory, VALKEY), true)).toEqual(state);
  });

  test('the export does not guess between append-only files and a snapshot, and overwrites no file', async () => {
    const own = await servers.start({ command: SKEIN, options: { appendonly: 'yes', workers: 1 } });
    await (await own.connect()).pipeline([
      ['SET', 'a', 1],
      ['CONFIG', 'SET', 'appendonly', 'no'],
      ['SET', 'b', 2],
      ['SAVE'],
    ]);
    await own.kill();
    const file = join(home, 'chosen.rdb');
    const args = ['export', '--dir', own.directory, '--for', 'redis-8', '--rdb', file];
    expect((await skein(...args)).text).toContain('--appendonly yes or no');
    expect((await skein(...args, '--appendonly', 'no')).text).toMatch(/Wrote 2 keys.*\n.*Later writes are not in it/);
    expect(await skein(...args, '--appendonly', 'yes')).toEqual({
      code: 1,
      text: `${file} exists. --replace overwrites it.\n`,
    });
    const link = join(home, 'link');
    symlinkSync(own.directory, link);
    const ontoData = await skein(...args.slice(0, -1), join(link, 'dump.rdb'), '--appendonly', 'yes', '--replace');
    expect(ontoData).toEqual({ code: 1, text: expect.stringContaining('belongs to the data of the server') });
  });
});
