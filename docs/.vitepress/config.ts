/**
 * The site of the documents: `npm run docs` writes it into docs/.vitepress/dist.
 *
 * Every Markdown file of the project is a page, at the path that it has in the repository and in the package. So the
 * same relative links work in all three, also those that leave docs/.
 */
import { cpSync, globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type DefaultTheme, defineConfig, type MarkdownRenderer, type Plugin } from 'vitepress';
import { anchorOf, deadLinks } from './links.ts';

const PROJECT = join(import.meta.dirname, '../..');
/** The files beside the pages that documents link to. */
const ATTACHMENTS = ['skein.conf', 'bench/results/*.{svg,webp}'];
/** The search finds only the pages for users, so that "snapshot" does not lead to a README of the sources. */
const SEARCHED = /^(README|SECURITY|docs\/(guide|reference)\/.*)\.md$/;

// VitePress bundles this file with all that it imports. A computed path keeps the server out of that bundle.
const { REFERENCES }: typeof import('./references.ts') = await import(
  pathToFileURL(join(import.meta.dirname, 'references.ts')).href
);

/** A README is the first page of its directory, as it is in a repository. */
const asIndex = (path: string): string => path.replace(/(^|\/)README\.md(?=$|#)/, '$1index.md');

/** Returns the headings and the tables of docs/README.md, which is the only list of pages. */
function sidebar(): DefaultTheme.SidebarItem[] {
  const sections = readFileSync(join(PROJECT, 'docs/README.md'), 'utf8').split(/^## /m).slice(1);
  return sections.map((section) => {
    const [text] = section.split('\n');
    const items = Array.from(section.matchAll(/^\| \[(.+?)\]\((.+?)\)/gm), ([, title, path]) => ({
      text: title,
      link: asIndex(posix.join('/docs', path)),
    }));
    return { text, items, collapsed: text === 'Internals' };
  });
}

/**
 * Replaces each `<!-- reference: name -->` with its text, and drops the other comments, which would show without HTML.
 */
function withReferences(source: string): string {
  return source.replace(/^<!-- (?:reference: (.*)|.*) -->$/gm, (comment, name?: string) => {
    if (name === undefined) return '';
    if (!(name in REFERENCES)) throw new Error(`there is no such reference: ${comment}`);
    return REFERENCES[name]();
  });
}

function adaptMarkdown(markdown: MarkdownRenderer): void {
  markdown.core.ruler.before('block', 'references', (state) => {
    state.src = withReferences(state.src);
  });
  markdown.core.ruler.push('readme-links', ({ tokens }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      const target = token.attrGet('href');
      if (target !== null && !URL.canParse(target)) token.attrSet('href', asIndex(target));
    }
  });
}

/** Each page imports Vue, which the pages outside of docs/ would not find. */
const VUE_FOR_ALL_PAGES: Plugin = {
  name: 'vue for all pages',
  enforce: 'pre',
  resolveId(id, _, { ssr }) {
    if (!/^vue(\/|$)/.test(id)) return null;
    // The code that renders the pages runs in docs/, and imports it there.
    return ssr ? { id, external: true } : this.resolve(id, join(PROJECT, 'docs/README.md'));
  },
};

export default defineConfig({
  title: 'Skein',
  description: 'A Redis server in TypeScript',
  srcDir: '..',
  cacheDir: join(PROJECT, 'node_modules/.cache/vitepress'),
  vite: { plugins: [VUE_FOR_ALL_PAGES] },
  rewrites: asIndex,
  // The pages must look the same in a repository, which knows none of VitePress's additions to Markdown.
  markdown: {
    html: false,
    attrs: false,
    emoji: false,
    component: false,
    anchor: { slugify: anchorOf },
    config: adaptMarkdown,
  },
  // Without this the browser asks for /favicon.ico.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  themeConfig: {
    nav: [
      { text: 'Start', link: '/docs/guide/start' },
      { text: 'Commands', link: '/docs/reference/commands' },
      { text: 'Settings', link: '/docs/reference/settings' },
      { text: 'All pages', link: '/docs/' },
    ],
    sidebar: sidebar(),
    search: {
      provider: 'local',
      options: {
        _render: (source, env, markdown) => (SEARCHED.test(env.relativePath) ? markdown.renderAsync(source, env) : ''),
        miniSearch: { searchOptions: { combineWith: 'AND' } },
      },
    },
  },
  buildEnd({ outDir, site }) {
    for (const path of globSync(ATTACHMENTS, { cwd: PROJECT })) cpSync(join(PROJECT, path), join(outDir, path));
    // VitePress checks only that a page exists. It looks at no anchor, attachment or entry of the navigation.
    const dead = deadLinks(outDir, site.base);
    if (dead.length > 0) throw new Error(`The site has dead links:\n${dead.join('\n')}`);
  },
});
