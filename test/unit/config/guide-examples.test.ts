/** Every configuration and every server command line in the user documents is accepted by the parser. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import '../../../src/features/list.ts';
import { loadSettings } from '../../../src/config/settings-parser.ts';
import { settingByName } from '../../../src/config/settings-table.ts';
import { splitWords } from '../../../src/config/settings-words.ts';

const root = join(import.meta.dirname, '../../..');
const blocks = globSync(['README.md', 'docs/guide/*.md'], { cwd: root }).flatMap((page) =>
  [...readFileSync(join(root, page), 'utf8').matchAll(/^ *```(\w*).*\r?\n([\s\S]*?)^ *```/gm)].map(
    ([, language, text]) => ({ page, language, text }),
  ),
);

/** Loads the settings. `config` is the standard input, and every other file contains a password. */
function load(args: string[], config = '') {
  return loadSettings(args, {
    readFile: (path) => Buffer.from(path.endsWith('.conf') ? '' : 'secret'),
    readStdin: () => Buffer.from(config),
    listFiles: () => [],
    directory: (path) => path,
    cwd: root,
  });
}

const directivesOf = (text: string) => text.match(/(?<=^ *)[a-z][\w-]*/gm) ?? [];
/** A block is a configuration if its first word outside a comment is the name of a setting. */
const configurations = blocks.filter(
  ({ language, text }) => !/^(js|ts|sh|yaml)$/.test(language) && settingByName(/^ *([^#\s]\S*)/m.exec(text)?.[1] ?? ''),
);
const commandLines = blocks.flatMap(({ page, text }) =>
  [...text.replace(/\\\r?\n/g, ' ').matchAll(/^ *(?:npx )?skein ((?:--|\S+\.conf)[^#&|;\r\n]*)/gm)]
    .map(([, line]) => ({ page, line }))
    .filter(({ line }) => !/^--(help|version)|\$/.test(line)),
);

test('the examples are found', () => {
  expect(configurations.length).toBeGreaterThanOrEqual(7);
  expect(commandLines.length).toBeGreaterThanOrEqual(5);
});

test.each(configurations)('the configuration %# in $page', ({ text }) => {
  const { mentioned, values } = load(['-'], text);
  expect([...mentioned]).toEqual([...new Set(directivesOf(text))]);
  for (const name of mentioned) expect(String(values.get(name))).not.toContain('#');
});

test.each(commandLines)('skein $line in $page', ({ line }) => {
  expect(load(splitWords(line)!).withoutEffect).toEqual([]);
});
