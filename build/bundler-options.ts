/** What the bundles of the program (build.ts) and of the library (build-library.ts) have in common. */
import type { InputOptions, OutputOptions, Plugin } from 'rolldown';

/** The oldest version that package.json promises. */
export const TARGET = 'node22.12';

/**
 * V8 loads an imported constant from memory at each use, but a literal is an immediate in compiled code. So exported
 * constants are replaced by their values. Each pass resolves one more level of constants that are made from others.
 */
export const OPTIMIZATION: InputOptions['optimization'] = { inlineConst: { mode: 'all', pass: 4 } };

/**
 * Functions and classes keep their names, so that a stack trace can be read without a source map. The code is ASCII,
 * because V8 keeps a text with a single other character in twice the memory, in each thread.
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
 * Takes the modules of Node.js with `process.getBuiltinModule`. An `import` would read all their exports in each
 * thread, also those that Node.js loads only on demand (Web Crypto, fs/promises, WebSocket). A `require` would fail
 * when a program is bundled into an ES module.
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
    // The bundler drops a pure call whose result nothing imports.
    const members = Object.keys(process.getBuiltinModule(name)!).map(
      (key) => `export const ${key} = /* @__PURE__ */ (() => builtin$.${key})();`,
    );
    return `const builtin$ = /* @__PURE__ */ process.getBuiltinModule('${name}');
      export default builtin$;
      ${members.join('\n')}`;
  },
};
