/**
 * Locates or builds the dashboard's files. In the library bundle, build-library.ts replaces this module with one that
 * contains the files inline.
 */
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { PageFile } from './page-build.ts';

/** Returns the files with these names. Rejects if the page can neither be found nor built. */
export async function pageSource(names: readonly string[]): Promise<PageFile[]> {
  return builtFiles(names) ?? buildFromSources();
}

/** Returns the files that build.ts has put into the package, or null if the server runs from source. */
function builtFiles(names: readonly string[]): PageFile[] | null {
  const pathOf = (name: string) => fileURLToPath(new URL(`../../dashboard/${name}`, import.meta.url));
  if (!existsSync(pathOf('dashboard.js'))) return null;
  return names.map((name) => ({ name, text: readFileSync(pathOf(name), 'utf8') }));
}

async function buildFromSources(): Promise<PageFile[]> {
  // The module URL is computed at run time, so that bundling the server does not pull in the bundler (rolldown).
  const { href } = new URL('page-build.ts', import.meta.url);
  const { buildPage } = (await import(href)) as typeof import('./page-build.ts');
  return buildPage();
}
