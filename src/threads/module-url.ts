/**
 * URL of a module, given relative to this one and without its extension: `.ts` when run from source, `.js` when run from a bundle
 * (build.ts), which does not change such URLs.
 */
export function moduleUrl(path: string, base: string, baseFile: string): URL {
  return new URL(path + (baseFile.endsWith('.ts') ? '.ts' : '.js'), base);
}

/** URL of a file in workers/. This module lies as deep as the chunks of a bundle. */
export function threadUrl(name: string): URL {
  return moduleUrl(`../../workers/${name}`, import.meta.url, import.meta.filename);
}
