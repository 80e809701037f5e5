/** The append-only files of a server's data set, for tests that damage them. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe } from 'vitest';
import { COMMIT_LOG } from '../../../src/storage/files/data-set.ts';
import { PASS_MAGIC } from '../../../src/storage/journal/flush-log.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** `describe` for tests that only make sense with Skein's files. */
export const describeSkein = describe.skipIf(serverUnderTest().kind === 'stock');

/** Returns the path of a shard's newest incremental AOF file, to which the server appends. */
export function lastIncrement(directory: string, shard: number): string {
  return increments(directory, shard)[0];
}

/** Returns the paths of a shard's incremental AOF files, newest first. */
export function increments(directory: string, shard: number): string[] {
  const shardDirectory = join(directory, 'appendonlydir', `shard-${shard}`);
  const names = readdirSync(shardDirectory).filter((name) => name.endsWith('.incr.aof'));
  const sequence = (name: string) => Number(/\.(\d+)\.incr\.aof$/.exec(name)?.[1]);
  return names.sort((a, b) => sequence(b) - sequence(a)).map((name) => join(shardDirectory, name));
}

/**
 * Writes to several shards until the server uses the flush log, which a short load would not make it create. Leaves no
 * key behind.
 */
export async function untilFlushLog(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  const path = join(server.directory, 'appendonlydir', COMMIT_LOG);
  const keys = [...'abcdefgh'].map((name) => `warm:${name}`);
  await waitUntil('the flush log', async () => {
    for (let i = 0; i < 200; i++) await client.must('MSET', ...keys.flatMap((key) => [key, i]));
    return existsSync(path) && readFileSync(path).indexOf(PASS_MAGIC) === 0;
  });
  await client.must('DEL', ...keys);
  client.close();
}

export const fileBytes = (path: string): number => statSync(path).size;

/** Returns the offsets at which the batches of a journal file begin. */
export function batchStarts(path: string): number[] {
  return Array.from(readFileSync(path, 'latin1').matchAll(/#SKEIN \d+ \d+ \d+ \d+ /g), ({ index }) => index);
}

export function cutFile(path: string, bytes: number): void {
  truncateSync(path, bytes);
}

/** Changes one bit. */
export function flipBit(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset] ^= 0x10;
  writeFileSync(path, bytes);
}

export function zeroBytes(path: string, from: number, to: number): void {
  const bytes = readFileSync(path);
  bytes.fill(0, from, to);
  writeFileSync(path, bytes);
}

/** Returns whether this process may mount. If not, it warns that the tests that need it are skipped. */
export function canMount(): boolean {
  if (serverUnderTest().kind === 'stock') return false;
  const directory = mkdtempSync(join(tmpdir(), 'skein-mount-'));
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', directory]).status === 0;
  if (mounted) spawnSync('umount', [directory]);
  rmSync(directory, { recursive: true, force: true });
  if (!mounted) process.stderr.write('no full disk, no read-only one: this machine lets us mount nothing\n');
  return mounted;
}

/** Limits the file size of the process, so that larger writes fail as on a full disk. */
export function limitFiles(server: { pid: number }, bytes: number | 'unlimited'): void {
  execFileSync('prlimit', ['--pid', String(server.pid), `--fsize=${bytes}:unlimited`]);
}
