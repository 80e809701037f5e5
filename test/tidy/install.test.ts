/** Checks that `npm install` installs few packages, and works with every Node.js from 20.0 on. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WITH_OWN_PACKAGES } from '../support/own-packages.ts';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';

interface Locked {
  readonly os?: string[];
  readonly cpu?: string[];
  readonly libc?: string[];
  readonly engines?: object;
}

function lockedIn(directory: string): [path: string, locked: Locked][] {
  return Object.entries(
    JSON.parse(readFileSync(join(PROJECT_DIRECTORY, directory, 'package-lock.json'), 'utf8')).packages,
  );
}

test('npm install adds at most 300 packages: move test-only and benchmark-only ones to their own package.json', () => {
  const isForLinux = ({ os = ['linux'], cpu = ['x64'] }: Locked) => os.includes('linux') && cpu.includes('x64');
  expect(lockedIn('.').filter(([, locked]) => isForLinux(locked)).length).toBeLessThanOrEqual(300);
});

// npm silently skips an optional package whose `engines` field excludes the Node.js that runs npm, although the bundler
// will run on the Node.js that is being installed. The npm of Node.js 20.0 also fails to detect glibc on any system.
// Updating rolldown adds both fields to the lock file again.
test("the lock file has no `engines` for rolldown's binaries, and no `libc` for those for glibc: delete these fields", () => {
  const binaries = lockedIn('.').filter(([path]) => path.includes('@rolldown/binding-'));
  expect(binaries.length).toBeGreaterThan(5);
  const leftOut = binaries.filter(([, { engines, libc }]) => engines !== undefined || libc?.includes('glibc'));
  expect(leftOut.map(([path]) => path)).toEqual([]);
});

test('the lock file of knip has no `libc` for glibc either', () => {
  const leftOut = lockedIn('test/knip').filter(([, { libc }]) => libc?.includes('glibc'));
  expect(leftOut.map(([path]) => path)).toEqual([]);
});

test.each(WITH_OWN_PACKAGES)(
  "%s has no vitest of its own, which its tests would import instead of the runner's",
  (directory) => {
    expect(lockedIn(directory).map(([path]) => path)).not.toContain('node_modules/vitest');
  },
);
