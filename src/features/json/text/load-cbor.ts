/** Loads the CBOR decoder lazily. The build of the embeddable library replaces this module (build-library.ts). */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

/**
 * Loads cborg synchronously, because a command handler cannot await `import()`. The path comes from
 * `import.meta.resolve`, because the package exports its entry point only for `import`.
 */
export function loadCbor(): Pick<typeof import('cborg'), 'Tokenizer'> {
  return createRequire(import.meta.url)(fileURLToPath(import.meta.resolve('cborg')));
}
