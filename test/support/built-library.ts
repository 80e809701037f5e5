/**
 * Loads the library as it is shipped. The build replaces some modules, so tests of the sources alone do not show that
 * the shipped library works.
 */
import { createRequire } from 'node:module';
import { bundleLibrary } from '../../build/cached-build.ts';

/** Returns what `require('skein-server')` gives. */
export async function builtLibrary(): Promise<typeof import('../../src/embedded/package-entry.ts')> {
  return createRequire(import.meta.url)(await bundleLibrary());
}

/**
 * Vitest global setup. Builds the library before the first test, so that concurrent test files do not each build it.
 */
export async function setup(): Promise<void> {
  await bundleLibrary();
}
