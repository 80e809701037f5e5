/** Checks what a program that exits without `close()` learns about the final fsync of its AOF. */
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { newDirectory } from './surroundings.ts';

/** Closes the descriptors of the AOF files, so that the next fsync fails with EBADF. */
const BREAK_FILES = `
  for (const fd of fs.readdirSync('/proc/self/fd').map((name) => '/proc/self/fd/' + name))
    if (fs.existsSync(fd) && fs.readlinkSync(fd).endsWith('.aof')) fs.closeSync(Number(path.basename(fd)));`;

/** Runs a program that writes a key without an fsync, runs `beforeExit`, and exits. Returns its standard error. */
async function errorOutput(dir: string, ownThread: boolean, beforeExit: string): Promise<string> {
  const options = { dir, ownThread, port: false, appendfsync: 'no' };
  const code = `require(${JSON.stringify(await bundleLibrary())}).createServer(${JSON.stringify(options)})
    .then(({ db }) => { db.set('k', 'v'); ${beforeExit}; process.exit(); })`;
  return (await promisify(execFile)(process.execPath, ['--no-warnings', '-e', code])).stderr;
}

describe.runIf(process.platform === 'linux').each([false, true])('with ownThread: %s', (ownThread) => {
  test('a failed final fsync is reported on standard error, and the sockets are still removed', async () => {
    const dir = newDirectory();
    // On its own thread, the directory watch can find the closed descriptor first, and reports the file as removed.
    const cause = ownThread ? '(bad file descriptor|no such file or directory)' : 'bad file descriptor';
    expect(await errorOutput(dir, ownThread, BREAK_FILES)).toMatch(
      new RegExp(`^Skein: The AOF could not be written completely before exiting \\(.+\\): ${cause}\\n$`, 'i'),
    );
    expect(readdirSync(dir, { withFileTypes: true }).filter((entry) => entry.isSocket())).toEqual([]);
  });

  test('a successful final fsync prints nothing', async () => {
    expect(await errorOutput(newDirectory(), ownThread, '')).toBe('');
  });
});
