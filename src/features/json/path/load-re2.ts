/** Loads re2js lazily. The build of the embeddable library replaces this module (build-library.ts). */
import { createRequire } from 'node:module';

/** Loads the module synchronously, because a command handler cannot await `import()`. */
export function loadRe2(): typeof import('re2js') {
  return createRequire(import.meta.url)('re2js');
}
