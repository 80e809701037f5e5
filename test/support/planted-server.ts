/**
 * Start options for a server with planted faults: parts of its sources are replaced before it loads them (plant.ts).
 */
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT_DIRECTORY, SKEIN, SKEIN_FROM_SOURCE } from './server-command.ts';
import type { StartOptions } from './server-process.ts';

/**
 * A planted fault (a source mutation). It replaces `text`, which must occur exactly once in the source file, with
 * `replacement`.
 */
export interface Plant {
  /** The path is relative to the project directory. */
  readonly file: string;
  readonly text: string;
  readonly replacement: string;
}

/** Returns code that busy-waits, to widen a race window enough to be hit within seconds. */
export function busy(microseconds: number): string {
  return `{ const until = performance.now() + ${microseconds / 1000}; while (performance.now() < until); }`;
}

/**
 * True if the slow planted-fault tests should run. Some planted faults appear only after many crashes. These tests
 * verify the checkers rather than the server, so only `npm run test:long -- plants` runs them.
 */
export const WITH_HUNTS = process.env['HUNTS'] === '1';

// Planted servers have their own compile cache. Entries are validated against the source, so sharing would be safe, but
// planted code should not fill the real server's cache.
export const PLANTED_CODE_CACHE = join(tmpdir(), 'skein-planted-code');

/** Removes the assertions that SKEIN_ASSERT_LATCHES does not control. */
const NO_ASSERTIONS: readonly Plant[] = [
  { file: 'src/features/raft/core/core-assertions.ts', text: 'if (!holds)', replacement: 'if (false)' },
  { file: 'src/storage/journal/journal-memory.ts', text: 'this.assertAdvance(index, position);', replacement: '' },
];

function replaced(source: string, { file, text, replacement }: Plant): string {
  const parts = source.split(text);
  // Fail if the text does not occur exactly once. Otherwise a fault that was never planted would look like a fault that
  // the tests missed.
  if (parts.length !== 2) throw new Error(`plant: ${file} has ${parts.length - 1} times the text: ${text}`);
  return parts.join(replacement);
}

/**
 * Returns the planted module as JavaScript. Otherwise every server thread would load the TypeScript compiler, which is
 * slow.
 */
function plantedModule(file: string, plants: readonly Plant[]): [string, string] {
  const source = readFileSync(join(PROJECT_DIRECTORY, file), 'utf8');
  return [`SKEIN_PLANTED ${file}`, stripTypeScriptTypes(plants.reduce(replaced, source))];
}

/**
 * Returns start options for Skein with these plants, regardless of SERVER_UNDER_TEST. Without plants, the options
 * select the bundle, which starts faster.
 */
export function planted(plants: readonly Plant[], env: Readonly<Record<string, string>> = {}) {
  if (plants.length === 0) return { command: SKEIN, nodeOptions: [], env } satisfies StartOptions;
  // Disable the assertions unless `env` enables them, so that a planted fault reaches the checker that is under test.
  const all = env['SKEIN_ASSERT_LATCHES'] === 'yes' ? plants : [...plants, ...NO_ASSERTIONS];
  const modules = Map.groupBy(all, ({ file }) => file);
  const texts = Object.fromEntries([...modules].map(([file, here]) => plantedModule(file, here)));
  return {
    command: SKEIN_FROM_SOURCE,
    nodeOptions: ['--import', new URL('plant.ts', import.meta.url).href],
    env: { SKEIN_ASSERT_LATCHES: 'no', ...env, ...texts, NODE_COMPILE_CACHE: PLANTED_CODE_CACHE },
  } satisfies StartOptions;
}
