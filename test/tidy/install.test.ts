/** Checks that `npm install` installs few packages. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WITH_OWN_PACKAGES } from '../support/own-packages.ts';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';

interface Locked {
  readonly os?: string[];
  readonly cpu?: string[];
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

test.each(WITH_OWN_PACKAGES)(
  "%s has no vitest of its own, which its tests would import instead of the runner's",
  (directory) => {
    expect(lockedIn(directory).map(([path]) => path)).not.toContain('node_modules/vitest');
  },
);
