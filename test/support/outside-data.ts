/**
 * Locates external test data: files and recorded replies from other projects. The data is not in the repository, and
 * docs/internals/tests.md lists its sources.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { PROJECT_DIRECTORY } from './server-command.ts';

const HOME = resolve(PROJECT_DIRECTORY, process.env['SKEIN_TEST_DATA'] ?? '../shared/data');

/**
 * The title of a test that is skipped because the data is missing contains this string. CI counts any other skipped
 * test as failed.
 */
export const WITHOUT_DATA = 'skipped, because the outside data are missing';

export interface OutsideData {
  readonly directory: string;
  readonly isThere: boolean;
  /** A suffix for the title of a test that needs the data. Empty if the data is available. */
  readonly note: string;
}

export function outsideData(name: 'foreign-files' | 'json' | 'module-answers' | 'search-answers'): OutsideData {
  const directory = join(HOME, name);
  const isThere = existsSync(directory);
  // Also print the reason, because vitest's default reporter does not show the titles of skipped tests.
  if (!isThere) console.log(`Some tests are ${WITHOUT_DATA}: ${directory}. See docs/internals/tests.md.`);
  return { directory, isThere, note: isThere ? '' : ` (${WITHOUT_DATA}: ${directory})` };
}
