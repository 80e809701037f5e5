/**
 * Checks that a cached build was made from exactly the sources that its cache key identifies. shipped-package.test.ts
 * checks the same through `skein` in a clone.
 */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { cachedBuild } from '../../../build/cached-build.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';

test('a build is repeated if a source changes during it, even if the change is reverted', async () => {
  const sources = mkdtempSync(join(tmpdir(), 'skein-sources-'));
  onTestFinished(() => rmSync(sources, { recursive: true }));
  const source = join(sources, 'source');
  const text = randomUUID();
  writeFileSync(source, text);
  utimesSync(source, 1, 1);
  symlinkSync('nowhere', join(sources, 'dangling'));
  let builds = 0;
  const build = () =>
    cachedBuild('sample', [`${relative(PROJECT_DIRECTORY, sources)}/*`], (making) => {
      const isDisturbed = builds++ === 0;
      if (isDisturbed) writeFileSync(source, 'an edit');
      writeFileSync(join(making, 'output'), readFileSync(source));
      if (isDisturbed) writeFileSync(source, text);
    });
  const directory = await build();
  onTestFinished(() => rmSync(directory, { recursive: true }));
  expect(readFileSync(join(directory, 'output'), 'utf8')).toBe(text);
  expect([await build(), builds]).toEqual([directory, 2]);
});
