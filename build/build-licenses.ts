/**
 * Collects the licences of the libraries whose code is bundled into dist/. Each licence requires its text to accompany
 * every copy.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BuiltFile } from './build.ts';

const PROJECT = join(import.meta.dirname, '..');
/** Libraries that are bundled into the dashboard page but are not runtime dependencies of the package. */
const IN_THE_PAGE = ['preact', '@preact/signals', '@preact/signals-core', 'uplot'];

function packageJson(directory: string): { version: string; license: string; dependencies: Record<string, string> } {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
}

function noticeOf(name: string): string {
  const directory = join(PROJECT, 'node_modules', name);
  const { version, license } = packageJson(directory);
  const files = readdirSync(directory).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (files.length === 0) throw new Error(`${name} has no licence file`);
  const texts = files.map((file) => readFileSync(join(directory, file), 'utf8').trim());
  return `==== ${name} ${version} (${license})\n\n${texts.join('\n\n')}\n`;
}

/** Returns THIRD-PARTY-LICENSES.txt. It covers all dependencies, because the library bundle contains copies of them. */
export function licenses(): BuiltFile {
  const names = [...Object.keys(packageJson(PROJECT).dependencies), ...IN_THE_PAGE].sort();
  return { name: 'THIRD-PARTY-LICENSES.txt', text: names.map(noticeOf).join('\n') };
}
