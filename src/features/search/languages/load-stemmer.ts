/**
 * Loads a Snowball stemmer when it is first needed. The library for programs replaces this module (build-library.ts).
 */
import { createRequire } from 'node:module';

/** `name` is that of the package's module. It does not use `import()`, because a command cannot wait. */
export function loadStemmer(name: string): typeof import('@orama/stemmers/german') {
  return createRequire(import.meta.url)(`@orama/stemmers/${name}`);
}
