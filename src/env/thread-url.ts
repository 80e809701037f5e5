/**
 * Returns the URL of a thread's entry file in workers/: `.ts` when the server runs from source, `.js` when it runs from a bundle.
 * A bundle does not change such URLs, so this module lies as deep as its chunks (build.ts).
 */
export function threadUrl(name: string): URL {
  return new URL(`../../workers/${name}${import.meta.filename.endsWith('.ts') ? '.ts' : '.js'}`, import.meta.url);
}
