import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { expandPattern } from '../../../../src/server/main/start-options.ts';

test('an include pattern matches as in a shell, and a failed lookup is not an empty directory', () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-include-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, 'd'));
  for (const name of ['a.conf', '.hidden.conf', 'b.txt', 'd/c.conf']) writeFileSync(join(directory, name), '');
  const matches = (pattern: string) => expandPattern(join(directory, pattern)).map((path) => relative(directory, path));
  const nested = [join('d', 'c.conf')];
  expect(['*.conf', '*/c.conf', '?/[bc].*', 'none/*'].map(matches)).toEqual([['a.conf'], nested, nested, []]);
  symlinkSync('loop', join(directory, 'loop'));
  expect(() => matches('loop/*.conf')).toThrow(/can't list the config files.*ELOOP/);
});
