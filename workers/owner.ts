/** The main thread of a background process. See src/embedded/join/background/background-owner.ts. */
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's entry points are bundled as CommonJS, which has no top-level await.
void import('../src/embedded/join/background/background-owner.ts')
  .then(({ runBackgroundOwner }) => runBackgroundOwner())
  .then((code) => process.exit(code));
