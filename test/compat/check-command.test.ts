/** `skein check` detects damage in files of Skein and of Redis, and truncates torn writes when allowed to. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { cutFile, fileBytes, flipBit, lastIncrement } from '../e2e/crash/data-files.ts';
import { describeWith } from '../support/describe-with.ts';
import { SKEIN, STOCK } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';
import { fill } from './sample-values.ts';

function check(args: readonly string[], input = ''): { status: number | null; text: string } {
  const { status, stdout, stderr } = spawnSync(SKEIN.program, [...SKEIN.args, 'check', ...args], {
    input,
    encoding: 'utf8',
  });
  return { status, text: stdout + stderr };
}

describeWith(['redis-server'], 'skein check', () => {
  const servers = new ServerGroup();
  const home = mkdtempSync(join(tmpdir(), 'skein-check-'));
  const own = join(home, 'skein');
  const stock = join(home, 'redis');

  beforeAll(async () => {
    for (const [command, directory] of [
      [SKEIN, own],
      [STOCK, stock],
    ] as const) {
      const skeinOptions = { workers: 2, shards: 2 };
      const server = await servers.start({ command, options: { appendonly: 'yes' }, skeinOptions });
      await fill(server);
      const client = await server.connect();
      await client.must('BGREWRITEAOF');
      await waitUntil('the rewrite', async () =>
        /aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0/.test(String(await client.call('INFO', 'persistence'))),
      );
      for (let i = 0; i < 20; i++) await client.must('SET', `later ${i}`, i);
      await client.must('SAVE');
      await server.kill();
      cpSync(server.directory, directory, { recursive: true });
    }
  });
  afterAll(async () => {
    await servers.removeAll();
    rmSync(home, { recursive: true, force: true });
  });

  const manifestOf = (directory: string): string =>
    join(directory, 'appendonlydir', directory === own ? 'skein.manifest' : 'appendonly.aof.manifest');
  const incrementOf = (directory: string): string => {
    if (directory === own) return lastIncrement(directory, 1);
    const names = readdirSync(join(directory, 'appendonlydir'));
    return join(directory, 'appendonlydir', String(names.find((name) => name.endsWith('.incr.aof'))));
  };

  test("accepts a server's directory, and rejects a directory without data", () => {
    for (const directory of [own, stock]) {
      const { status, text } = check([directory]);
      expect(status, text).toBe(0);
      for (const file of [join(directory, 'dump.rdb'), incrementOf(directory)]) expect(text).toContain(file);
    }
    expect(check([home])).toEqual({ status: 1, text: expect.stringContaining('no manifest and no RDB file') });
  });

  test('intact files are valid', () => {
    for (const directory of [own, stock]) {
      const { status, text } = check([manifestOf(directory), join(directory, 'dump.rdb')]);
      expect(text).toMatch(/keys: 4[0-9], with an expiry time: 1, databases: 2/);
      expect(text).toMatch(/All files are valid\n$/);
      expect(status).toBe(0);
      const whole = check([join(directory, 'appendonlydir')]);
      expect(whole).toEqual(check([manifestOf(directory)]));
      expect(whole.status).toBe(0);
    }
    expect(check([home]).status).toBe(1);
  });

  test.each([['skein'], ['redis']])('a torn write is reported, and truncated after confirmation: %s', (name) => {
    const directory = join(home, name);
    const path = incrementOf(directory);
    const before = readFileSync(path);
    appendFileSync(path, '*3\r\n$3\r\nSET\r\n$1');
    const torn = fileBytes(path);
    const { status, text } = check([manifestOf(directory)]);
    expect(text).toContain(`${path}\n`);
    expect(text).toMatch(/NOT VALID: byte \d+: \d+ bytes are a torn write\n {2}--fix truncates it to \d+ bytes/);
    expect(status).toBe(1);
    expect(check(['--fix', manifestOf(directory)], 'n\n').status).toBe(1);
    expect(fileBytes(path)).toBe(torn);
    const fixed = check(['--fix', manifestOf(directory)], 'y\n');
    expect(fixed.text).toMatch(/Successfully truncated to \d+ bytes/);
    expect(fixed.status).toBe(0);
    expect(readFileSync(path).equals(before)).toBe(true);
    cutFile(path, before.length - 1);
    expect(check(['--fix', '--yes', path]).status).toBe(0);
    expect(check([manifestOf(directory)]).status).toBe(0);
    writeFileSync(path, before);
  });

  test('damage is reported with its offset, and never truncated', () => {
    const path = incrementOf(own);
    flipBit(path, Math.floor(fileBytes(path) / 2));
    const damaged = readFileSync(path);
    const { status, text } = check(['--fix', '--yes', manifestOf(own)]);
    expect(text).toMatch(
      /NOT VALID: byte \d+: the checksum of a batch is wrong|NOT VALID: byte \d+: there is no batch/,
    );
    expect(status).toBe(1);
    expect(readFileSync(path).equals(damaged)).toBe(true);
    for (const directory of [own, stock]) {
      const snapshot = join(directory, 'dump.rdb');
      flipBit(snapshot, Math.floor(fileBytes(snapshot) / 2));
      expect(check([snapshot]).status).toBe(1);
    }
    flipBit(manifestOf(own), 3);
    expect(check([manifestOf(own)]).text).toMatch(/NOT VALID: byte 0: it is not a manifest/);
  });

  test('files that are not data files, and wrong arguments, are errors', () => {
    const other = join(home, 'other');
    writeFileSync(other, 'hello\n');
    expect(check([other])).toMatchObject({ status: 1 });
    expect(check([join(home, 'none')]).text).toMatch(/ENOENT/);
    expect(check([]).text).toMatch(/^Usage: skein check/);
    expect(check(['--other', other]).status).toBe(1);
  });
});
