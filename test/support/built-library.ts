/**
 * The library as users get it. Its build replaces some modules, so tests of the sources alone do not show that it
 * works.
 */
import { createRequire } from 'node:module';
import { bundleLibrary } from '../../build/cached-build.ts';

/** Returns what `require('skein-server')` gives. */
export async function builtLibrary(): Promise<typeof import('../../src/embedded/package-entry.ts')> {
  return createRequire(import.meta.url)(await bundleLibrary());
}

/** Vitest calls this before the first test, so that files which run side by side do not each build it. */
export async function setup(): Promise<void> {
  await bundleLibrary();
}
