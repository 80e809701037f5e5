/**
 * Files and recorded answers of other projects. They are not in the repository: docs/internals/tests.md says where they
 * come from.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { PROJECT_DIRECTORY } from './server-command.ts';

const HOME = resolve(PROJECT_DIRECTORY, process.env['SKEIN_TEST_DATA'] ?? '../shared/data');

/** The title of a test that is skipped for lack of data has these words. CI accepts no other skipped test. */
export const WITHOUT_DATA = 'skipped, because the outside data are missing';

export interface OutsideData {
  readonly directory: string;
  readonly isThere: boolean;
  /** The end of the title of a test that needs the data. It is empty if they are there. */
  readonly note: string;
}

export function outsideData(name: 'foreign-files' | 'json' | 'module-answers' | 'search-answers'): OutsideData {
  const directory = join(HOME, name);
  const isThere = existsSync(directory);
  // The usual report of vitest shows no titles.
  if (!isThere) console.log(`Some tests are ${WITHOUT_DATA}: ${directory}. See docs/internals/tests.md.`);
  return { directory, isThere, note: isThere ? '' : ` (${WITHOUT_DATA}: ${directory})` };
}
