/** The documents name only files, headings and npm scripts that exist. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path/posix';
import { expect, test } from 'vitest';
import { anchorOf } from '../../docs/.vitepress/links.ts';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import { projectFiles } from './house-rules.ts';

const exists = (...path: string[]): boolean => existsSync(join(PROJECT_DIRECTORY, ...path));
const read = (path: string): string => readFileSync(join(PROJECT_DIRECTORY, path), 'utf8');
const find = (pattern: string): string[] => projectFiles(PROJECT_DIRECTORY, pattern);
const DOCUMENTS = [...find('*.md'), ...find('{bench,docs,src,workers,native-free-shm,test}/**/*.md')];

/** Returns "document: text" for each match of `pattern` whose first capture group `isRight` rejects. */
function wrong(pattern: RegExp, isRight: (text: string, document: string) => boolean): string[] {
  return DOCUMENTS.flatMap((document) =>
    Array.from(read(document).matchAll(pattern), ([, text]) => text)
      .filter((text) => !isRight(text, document))
      .map((text) => `${document}: ${text}`),
  );
}

test('links point to existing files', () => {
  expect(wrong(/\]\(([\w./-]+)(?:#[^)]*)?\)/g, (path, document) => exists(dirname(document), path))).toEqual([]);
});

test('links point to existing headings', () => {
  const anchors = (path: string): string[] =>
    Array.from(read(path).matchAll(/^#+ (.*)/gm), ([, heading]) => anchorOf(heading));
  const isRight = (link: string, document: string): boolean => {
    const [path, anchor] = link.split('#');
    return anchors(path === '' ? document : join(dirname(document), path)).includes(anchor);
  };
  expect(wrong(/\]\(((?:[\w./-]+\.md)?#[^)]*)\)/g, isRight)).toEqual([]);
});

test('docs/README.md, from which the site gets its navigation, lists every page', () => {
  const listed = Array.from(read('docs/README.md').matchAll(/^\| \[.+?\]\((.+?)\)/gm), ([, path]) =>
    join('docs', path),
  );
  expect(find('docs/*/**/*.md').filter((page) => !listed.includes(page))).toEqual([]);
});

test('no link points to a source, which the package does not have: name its path instead', () => {
  expect(wrong(/\]\(([\w./-]+\.(?:tsx?|sh))\)/g, () => false)).toEqual([]);
});

test('the pages of the package link only to files of the package: name any other by its path', () => {
  const { files } = JSON.parse(read('package.json')) as { files: string[] };
  const shipped = new Set(files.flatMap((pattern) => find(join('.', pattern))));
  expect(shipped).toContain('README.md');
  const isRight = (path: string, document: string): boolean =>
    !shipped.has(document) || shipped.has(join(dirname(document), path));
  expect(wrong(/\]\(([\w./-]+)(?:#[^)]*)?\)/g, isRight)).toEqual([]);
});

test('the source paths that the documents name exist', () => {
  expect(
    wrong(/(?<![\w./-])((?:src|test|bench|workers|docs)\/[\w./-]+\.(?:ts|sh|md))\b/g, (path) => exists(path)),
  ).toEqual([]);
});

test('the npm scripts in the documents exist, and there are at most 16 scripts', () => {
  const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
  expect(Object.keys(scripts).length).toBeLessThanOrEqual(16);
  expect(wrong(/npm run ([\w:-]+)/g, (name) => name in scripts)).toEqual([]);
});
