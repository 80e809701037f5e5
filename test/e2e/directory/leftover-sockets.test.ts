/** Checks that a program leaves no Unix sockets in its data directory, because `fs.cp` fails on sockets. */
import { readdirSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Opener } from './opener.ts';
import { newDirectory } from './surroundings.ts';

/** A long timeout, so that a loaded test machine is not mistaken for a blocked owner. */
const PATIENT = { ownerTimeout: 120_000 };
const TRANSACTION = "db.transaction((tx) => tx.incr('n'), { timeout: 120000 })";

const socketsIn = (dir: string): string[] =>
  readdirSync(dir, { withFileTypes: true })
    .filter((entry) => entry.isSocket())
    .map(({ name }) => name);

/** Runs a transaction from another process, which makes the owner open its gateway socket. */
async function useGateway(dir: string): Promise<void> {
  const joiner = await Opener.open({ dir, ...PATIENT });
  await joiner.run(TRANSACTION);
  await joiner.kill();
}

/**
 * Runs the code `end`, which terminates the owner. Then checks that no socket is left, and returns the value of `n` in
 * a copy of the directory.
 */
async function countInCopy(owner: Opener, dir: string, end: string): Promise<unknown> {
  owner.child.send(end);
  await owner.exited;
  expect(socketsIn(dir)).toEqual([]);
  const copy = join(newDirectory(), 'copy');
  await cp(dir, copy, { recursive: true });
  return (await Opener.open({ dir: copy })).run("db.get('n')");
}

const OWNERS: Record<string, (dir: string) => Promise<Opener>> = {
  'the owner': (dir) => Opener.open({ dir }),
  ownThread: (dir) => Opener.open({ dir, ownThread: true }),
  async 'a process that took over'(dir) {
    const [first, second] = [await Opener.open({ dir }), await Opener.open({ dir, ...PATIENT })];
    await first.kill();
    await second.run('db.dbsize()');
    return second;
  },
};

describe.runIf(process.platform !== 'win32')('no socket is left', () => {
  describe.each(Object.keys(OWNERS))('by %s', (role) => {
    test.each([
      ['close()', "server.close().then(() => process.kill(process.pid, 'SIGKILL'))"],
      ['process.exit()', 'process.exit()'],
      ['an uncaught exception', "process.stderr.write = () => {}; setImmediate(() => { throw 'expected'; })"],
    ])('after %s', async (_, end) => {
      const dir = newDirectory();
      const owner = await OWNERS[role](dir);
      await useGateway(dir);
      expect(await countInCopy(owner, dir, end)).toBe('1');
    });
  });

  test("after the program's own listeners for 'exit', which can still write", async () => {
    const dir = newDirectory();
    const owner = await Opener.open({ dir });
    await owner.run("void process.on('exit', () => db.incr('n'))");
    expect(await countInCopy(owner, dir, 'process.exit()')).toBe('1');
  });

  test('after process.exit() inside a transaction, and the transaction is not committed', async () => {
    const dir = newDirectory();
    const end = "db.transaction((tx) => tx.incr('n') && process.exit())";
    expect(await countInCopy(await Opener.open({ dir }), dir, end)).toBe(null);
  });

  test('of a killed owner, once the next one has closed', async () => {
    const dir = newDirectory();
    const owner = await Opener.open({ dir });
    await useGateway(dir);
    await owner.kill();
    await (await Opener.open({ dir })).run('server.close()');
    expect(socketsIn(dir)).toEqual([]);
  });
});
