/** The committed files that `npm run generate` writes match the tables of settings and commands. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { GENERATED_FILES } from '../../build/generate/generated-files.ts';

/**
 * Removes what the formatter changes: white space, trailing separators, the leading bar of a union and parentheses.
 * `npm run lint` checks the layout. Each comment starts a new line, which keeps the diff of a failure readable.
 */
function withoutLayout(source: string): string {
  return source
    .replace(/\s/g, '')
    .replace(/[,;](?=[)\]}])|(?<=[=:(<,])\||[()]/g, '')
    .replaceAll('/**', '\n/**');
}

test.each(Object.entries(GENERATED_FILES))('%s is up to date', (path, generate) => {
  const normalize = (text: string): string => (path.endsWith('.ts') ? withoutLayout(text) : text);
  const committed = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
  expect(normalize(committed), 'run `npm run generate`').toBe(normalize(generate()));
});
