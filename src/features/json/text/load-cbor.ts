/** Loads the reader of CBOR at its first use. The library for programs replaces this module (build-library.ts). */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

/** It does not use `import()`, because a command cannot wait. The package names its entry only for `import`. */
export function loadCbor(): Pick<typeof import('cborg'), 'Tokenizer'> {
  return createRequire(import.meta.url)(fileURLToPath(import.meta.resolve('cborg')));
}
