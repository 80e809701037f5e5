/** Loads a Snowball stemmer lazily. The build of the embeddable library replaces this module (build-library.ts). */
import { createRequire } from 'node:module';

/** Loads the @orama/stemmers module `name` synchronously, because a command handler cannot await `import()`. */
export function loadStemmer(name: string): typeof import('@orama/stemmers/german') {
  return createRequire(import.meta.url)(`@orama/stemmers/${name}`);
}
