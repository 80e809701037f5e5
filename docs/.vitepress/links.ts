/** Computes heading anchors, and checks all links in a built site. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the anchor that GitHub generates for a heading. VitePress's default differs for `_`, `.` and `'`. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}

const valuesOf = (html: string, attribute: RegExp): string[] =>
  Array.from(html.matchAll(attribute), ([, text]) => text);

/**
 * Returns "page: link" for each link or image whose target file or anchor does not exist in `directory`. Links to other
 * sites are not checked. `base` is the URL path at which the directory will be served, with a leading and a trailing
 * slash.
 */
export function deadLinks(directory: string, base = '/'): string[] {
  const files = new Set(globSync('**/*.*', { cwd: directory }).map((path) => base + path.replaceAll('\\', '/')));
  const pages = [...files]
    .filter((path) => path.endsWith('.html'))
    .map((path) => ({ path, html: readFileSync(join(directory, path.slice(base.length)), 'utf8') }));
  const anchors = new Map(pages.map(({ path, html }) => [path, new Set(valuesOf(html, / id="([^"]*)"/g))]));
  const isAlive = (link: string, page: string): boolean => {
    if (URL.canParse(link)) return true;
    const { pathname, hash } = new URL(link, `file://${page}`);
    const file = decodeURIComponent(pathname).replace(/\/$/, '/index.html');
    return hash === '' ? files.has(file) : anchors.get(file)?.has(decodeURIComponent(hash.slice(1))) === true;
  };
  return pages.flatMap(({ path, html }) =>
    valuesOf(html, /<(?:a|img)\b[^>]*? (?:href|src)="([^"]*)"/g)
      .filter((link) => !isAlive(link, path))
      .map((link) => `${path}: ${link}`),
  );
}
