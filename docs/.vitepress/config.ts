/**
 * Configures the documentation site. `npm run docs` builds it into docs/.vitepress/dist.
 *
 * Every Markdown file of the project becomes a page, at the same path as in the repository and in the npm package. The
 * same relative links therefore work in all three places, including links that point outside docs/.
 */
import { cpSync, globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type DefaultTheme, defineConfig, type MarkdownRenderer, type Plugin } from 'vitepress';
import { anchorOf, deadLinks } from './links.ts';

const PROJECT = join(import.meta.dirname, '../..');
/** Files other than pages that the documents link to. They are copied into the built site. */
const ATTACHMENTS = ['skein.conf', 'bench/results/*.{svg,webp}'];
/**
 * The pages that the site search indexes. Only user documentation is included, so that a search for "snapshot" does not
 * lead to a README in the source tree.
 */
const SEARCHED = /^(README|SECURITY|docs\/(guide|reference)\/.*)\.md$/;

// VitePress bundles this file with all its static imports. Importing by a computed path keeps the server code out of
// that bundle.
const { REFERENCES }: typeof import('./references.ts') = await import(
  pathToFileURL(join(import.meta.dirname, 'references.ts')).href
);

/** Maps README.md to index.md, so that a README is the index page of its directory, as in a repository browser. */
const asIndex = (path: string): string => path.replace(/(^|\/)README\.md(?=$|#)/, '$1index.md');

/** Builds the sidebar from the headings and tables of docs/README.md, which is the only list of pages. */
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
 * Replaces each `<!-- reference: name -->` with the generated reference. Removes all other HTML comment lines, which
 * would be rendered as text because HTML is disabled.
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
  labelTableCells(markdown);
  markDiagrams(markdown);
}

/** Copies each column heading into the `data-label` attribute of the column's cells. style.css shows it on phones. */
function labelTableCells(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push('cell-labels', ({ tokens }) => {
    let headings: string[] = [];
    let column = 0;
    for (const [index, token] of tokens.entries()) {
      if (token.type === 'table_open') headings = [];
      if (token.type === 'tr_open') column = 0;
      if (token.type === 'th_open') headings.push((tokens[index + 1].children ?? []).map((t) => t.content).join(''));
      if (token.type !== 'td_open') continue;
      const heading = headings[column++];
      if (heading) token.attrSet('data-label', heading);
    }
  });
}

/**
 * Marks plain-text code blocks that contain box-drawing characters or aligned columns as diagrams, and sets `--columns`
 * to the length of their longest line. style.css scales diagrams to fit, and wraps all other code blocks.
 */
function markDiagrams(markdown: MarkdownRenderer): void {
  const renderFence = markdown.renderer.rules.fence!;
  markdown.renderer.rules.fence = (tokens, index, ...rest) => {
    const { info, content } = tokens[index];
    const html = renderFence(tokens, index, ...rest);
    if (!['', 'text'].includes(info) || !/[─│═]|\S {2,}\S/.test(content)) return html;
    const columns = Math.max(...content.split('\n').map((line) => line.length));
    return `<div class="diagram" style="--columns: ${columns}">${html}</div>`;
  };
}

/**
 * Resolves Vue from docs/node_modules. Every compiled page imports Vue, and pages outside docs/ could not resolve it
 * otherwise.
 */
const VUE_FOR_ALL_PAGES: Plugin = {
  name: 'vue for all pages',
  enforce: 'pre',
  resolveId(id, _, { ssr }) {
    if (!/^vue(\/|$)/.test(id)) return null;
    // The server-side rendering code runs in docs/, so it can import Vue as an external module.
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
  // Disable VitePress's Markdown extensions, because the pages must look the same in a repository browser.
  markdown: {
    html: false,
    attrs: false,
    emoji: false,
    component: false,
    anchor: { slugify: anchorOf },
    config: adaptMarkdown,
  },
  // An empty icon prevents the browser from requesting /favicon.ico.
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
    // VitePress checks only that a linked page exists. It does not check anchors, attachments or navigation entries.
    const dead = deadLinks(outDir, site.base);
    if (dead.length > 0) throw new Error(`The site has dead links:\n${dead.join('\n')}`);
  },
});
