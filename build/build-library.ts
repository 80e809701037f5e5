/**
 * Builds the library that applications import from the package, in dist/library. The output must still work after an
 * application's own bundler has processed it, so it refers to no file by path and loads Node.js built-ins without
 * `require`.
 *
 *   index.cjs, index.mjs   src/embedded/package-entry.ts, for `require` and `import`
 *   <name>.cjs, .mjs       src/embedded/exports/<name>.ts, as `skein-server/<name>`
 *   server-<hash>.cjs      the whole server; all exports share this one copy
 *   thread-code.cjs        the source code of the threads, as strings (src/embedded/packed-thread.ts)
 */
import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type OutputChunk, type OutputOptions, type Plugin, rolldown } from 'rolldown';
import { buildPage } from '../src/features/http/dashboard/page-build.ts';
import { STEMMER_MODULES } from '../src/features/search/languages/languages.ts';
import type { BuiltFile } from './build.ts';
import { BUILTINS_AT_RUN_TIME, INLINE_HANDLES, minifyOptions, OPTIMIZATION, TARGET } from './bundler-options.ts';
import { INLINE_THRESHOLDS } from './inline-thresholds.ts';
import { MUTABLE_FIELDS } from './mutable-fields.ts';

const PROJECT = join(import.meta.dirname, '..');
const EXPORTS = join(PROJECT, 'src/embedded/exports');

/** The thread entry points in workers/ that the library starts. They cannot use top-level await. */
const THREADS = ['embedded', 'link', 'gateway', 'owner', 'journal', 'sync-lane', 'background', 'claim-probe'];

/**
 * Puts all modules into one chunk, except the entry points and the module that imports ioredis, which the application
 * may not have installed. A lazily loaded chunk would get a second copy of the server after `jest.resetModules()`.
 */
const SERVER_GROUP = {
  name: 'server',
  test: (id: string) => !/(package-entry|exports.[\w-]+|redis-mock)\.ts$/.test(id),
};

/** File name suffix of the bundled entry chunks that `<name>.cjs` and `<name>.mjs` re-export. */
const INNER = '-exports';

/**
 * Node.js version check that is prepended to each entry chunk. Without it, an old Node.js would fail somewhere in the
 * bundle with an unhelpful message. Bun and Deno report the version that they emulate, of which only the major number
 * matters.
 */
const VERSION_CHECK = `{
  const [major, minor] = process.versions.node.split('.').map(Number);
  const isNode = !('bun' in process.versions || 'deno' in process.versions);
  const needed = isNode ? 'Node.js 26.9' : 'a runtime that is compatible with Node.js 26';
  const message = 'Skein needs ' + needed + ' or later; this is ' + process.versions.node + '.';
  if (major < 26 || (isNode && major === 26 && minor < 9))
    throw Object.assign(new Error(message), { code: 'SKEIN_UNSUPPORTED_RUNTIME' });
}
`;

/** Bundles the library and returns its files. File names are relative to dist/. */
export async function bundleLibraryFiles(): Promise<BuiltFile[]> {
  const subpaths = globSync('*.d.ts', { cwd: EXPORTS }).map((file) => basename(file, '.d.ts'));
  const entries = Object.fromEntries([
    [`index${INNER}`, join(PROJECT, 'src/embedded/package-entry.ts')],
    ...subpaths.sort().map((name) => [name + INNER, join(EXPORTS, `${name}.ts`)]),
  ]);
  const threadEntries = Object.fromEntries(THREADS.map((name) => [name, join(PROJECT, `workers/${name}.ts`)]));
  const withoutFiles = withoutPaths(await buildPage());
  const [library, threads] = await Promise.all([
    chunksOf(entries, [withoutFiles, BUILTINS_AT_RUN_TIME], {
      codeSplitting: { groups: [SERVER_GROUP] },
      // Keep lines short, because Node.js prints the source line of an uncaught error.
      minify: minifyOptions('short lines'),
    }),
    // Use the bundler's default code splitting here, so that small threads do not load the whole server.
    chunksOf(threadEntries, [withoutFiles], { minify: minifyOptions('one line') }),
  ]);
  const threadCode = Object.fromEntries(threads.map(({ fileName, code }) => [`./${fileName}`, code]));
  return [
    ...library.map(({ fileName, code, isEntry }) => ({ name: fileName, text: isEntry ? VERSION_CHECK + code : code })),
    ...library.filter(({ isEntry }) => isEntry).flatMap(outerFiles),
    { name: 'thread-code.cjs', text: `module.exports = ${JSON.stringify(threadCode)};\n` },
  ].map(({ name, text }) => ({ name: `library/${name}`, text }));
}

async function chunksOf(
  input: Record<string, string>,
  plugins: Plugin[],
  options: OutputOptions,
): Promise<OutputChunk[]> {
  const { peerDependencies } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
    peerDependencies: Record<string, string>;
  };
  const build = await rolldown({
    input,
    platform: 'node',
    transform: { target: TARGET, define: { 'import.meta.filename': '""' } },
    optimization: OPTIMIZATION,
    external: (id) => id === './thread-code.cjs' || Object.hasOwn(peerDependencies, id.split('/')[0]),
    makeAbsoluteExternalsRelative: false,
    plugins: [...plugins, INLINE_HANDLES, INLINE_THRESHOLDS, MUTABLE_FIELDS],
  });
  const { output } = await build.generate({
    format: 'cjs',
    exports: 'named',
    esModule: false,
    strict: true,
    dynamicImportInCjs: false,
    entryFileNames: '[name].cjs',
    chunkFileNames: '[name]-[hash].cjs',
    comments: { legal: true, annotation: false, jsdoc: false },
    ...options,
  });
  await build.close();
  const chunks = output.filter((part) => part.type === 'chunk');
  const withPath = chunks.find(({ code }) => /\b__(file|dir)name\b|import\.meta/.test(code));
  if (withPath !== undefined) throw new Error(`${withPath.fileName} uses its own path, which a bundler changes`);
  return chunks;
}

/** Returns a plugin that replaces the modules that locate files by path with self-contained equivalents. */
function withoutPaths(page: readonly BuiltFile[]): Plugin {
  return {
    name: 'without paths',
    resolveId: (id) => (/[\\/]new-thread\.ts$/.test(id) ? join(PROJECT, 'src/embedded/packed-thread.ts') : null),
    load(id) {
      if (id.endsWith('load-stemmer.ts')) return stemmerLoader();
      if (id.endsWith('load-re2.ts')) return "export const loadRe2 = () => require('re2js');";
      if (id.endsWith('load-cbor.ts'))
        return "import { Tokenizer } from 'cborg'; export const loadCbor = () => ({ Tokenizer });";
      return id.endsWith('page-source.ts') ? `export const pageSource = async () => ${JSON.stringify(page)};` : null;
    },
    // cborg uses the globals TextEncoder and TextDecoder at load time, and Jest's jsdom environment lacks them.
    transform: (code, id) =>
      /[\\/]cborg[\\/]/.test(id) && /new Text(En|De)coder/.test(code)
        ? `import { TextDecoder, TextEncoder } from 'node:util';${code}`
        : null,
  };
}

/**
 * Returns the code that replaces load-stemmer.ts. The bundler includes a module only if `require` has a literal
 * argument. Each stemmer is still initialized on first use.
 */
function stemmerLoader(): string {
  const loaders = [...STEMMER_MODULES.values()].map((name) => `${name}: () => require('@orama/stemmers/${name}')`);
  return `/*! @orama/stemmers: Apache-2.0, https://www.apache.org/licenses/LICENSE-2.0 */
    const LOADERS = { ${loaders.join(', ')} };
    export const loadStemmer = (name) => LOADERS[name]();`;
}

/**
 * Returns the .cjs and .mjs wrapper files that package.json lists for an export. Runtimes and bundlers disagree on how
 * to `import` a CommonJS module with a default export, so the wrappers re-export every name explicitly. If a subpath
 * has a default export, `require` returns that export, with the named exports as its properties.
 */
function outerFiles({ fileName, exports }: OutputChunk): BuiltFile[] {
  const name = fileName.slice(0, -`${INNER}.cjs`.length);
  const isClass = name !== 'index' && exports.includes('default');
  const required = [
    isClass ? 'module.exports = all.default;\n' : "Object.defineProperty(exports, '__esModule', { value: true });\n",
    ...exports.map((one) => `module.exports.${one} = all.${one};\n`),
  ];
  const imported = exports.map((one) => `export ${one === 'default' ? one : `const ${one} =`} all.${one};\n`);
  return [
    { name: `${name}.cjs`, text: `const all = require('./${fileName}');\n${required.join('')}` },
    { name: `${name}.mjs`, text: `import all from './${fileName}';\n${imported.join('')}` },
  ];
}
