/** Bundler options shared by the server bundle (build.ts) and the library bundle (build-library.ts). */
import { join } from 'node:path';
import type { InputOptions, OutputOptions, Plugin } from 'rolldown';
import { inlineFunctions } from './inline-functions.ts';

/** The oldest Node.js version that package.json declares as supported. */
export const TARGET = 'node26.9';

/**
 * Inlines exported constants. V8 loads an imported constant from memory at each use, whereas a literal becomes an
 * immediate operand. Each pass resolves one more level of constants that are derived from other constants.
 */
export const OPTIMIZATION: InputOptions['optimization'] = { inlineConst: { mode: 'all', pass: 4 } };

/** Plugin that inlines the arithmetic of handles, which is part of every access to a block. */
export const INLINE_HANDLES = inlineFunctions(join(import.meta.dirname, '../native-free-shm/memory/handle.ts'));

/**
 * Returns the minifier options. Function and class names are preserved, so that stack traces are readable without a
 * source map. The output is ASCII only, because a single other character can make V8 store the source with two bytes
 * per character, in every thread.
 */
export function minifyOptions(layout: 'one line' | 'short lines'): OutputOptions['minify'] {
  return {
    compress: { keepNames: { function: true, class: true } },
    mangle: { keepNames: true },
    codegen: { removeWhitespace: layout === 'one line', asciiOnly: true },
  };
}

const BUILTIN = '\0builtin:';

/**
 * Plugin that loads Node.js built-ins with `process.getBuiltinModule`. An `import` would evaluate all their exports in
 * every thread, including those that Node.js loads lazily (Web Crypto, fs/promises, WebSocket). A `require` would fail
 * when an application is bundled into an ES module.
 */
export const BUILTINS_AT_RUN_TIME: Plugin = {
  name: 'builtins at run time',
  resolveId: {
    filter: { id: /^node:/ },
    handler: (id, _importer, { kind }) => (kind === 'import-statement' ? BUILTIN + id : null),
  },
  load(id) {
    if (!id.startsWith(BUILTIN)) return null;
    const name = id.slice(BUILTIN.length);
    // Wrap each export in a pure call, so that the bundler removes the exports that nothing imports.
    const members = Object.keys(process.getBuiltinModule(name)!).map(
      (key) => `export const ${key} = /* @__PURE__ */ (() => builtin$.${key})();`,
    );
    return `const builtin$ = /* @__PURE__ */ process.getBuiltinModule('${name}');
      export default builtin$;
      ${members.join('\n')}`;
  },
};
