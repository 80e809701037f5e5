/** Loads RE2 when it is first needed. The library for programs replaces this module (build-library.ts). */
import { createRequire } from 'node:module';

/** It does not use `import()`, because a command cannot wait. */
export function loadRe2(): typeof import('re2js') {
  return createRequire(import.meta.url)('re2js');
}
