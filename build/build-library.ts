/**
 * What programs import from the package, in dist/library. It must survive a program's bundler: it names no file by a
 * path, and takes the modules of Node.js without `require`.
 *
 *   index.cjs, index.mjs   src/embedded/package-entry.ts, for `require` and `import`
 *   <name>.cjs, .mjs       src/embedded/exports/<name>.ts, as `skein-server/<name>`
 *   server-<hash>.cjs      the whole server, of which all exports share one copy
 *   thread-code.cjs        the code of the threads, as text (src/embedded/packed-thread.ts)
 */
import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type OutputChunk, type OutputOptions, type Plugin, rolldown } from 'rolldown';
import { buildPage } from '../src/features/http/dashboard/page-build.ts';
import { STEMMER_MODULES } from '../src/features/search/languages/languages.ts';
import type { BuiltFile } from './build.ts';
import { BUILTINS_AT_RUN_TIME, minifyOptions, OPTIMIZATION, TARGET } from './bundler-options.ts';

const PROJECT = join(import.meta.dirname, '..');
const EXPORTS = join(PROJECT, 'src/embedded/exports');

/** The files of workers/ that the library starts. They cannot use top-level await. */
const THREADS = ['embedded', 'link', 'gateway', 'journal', 'sync-lane', 'background', 'claim-probe'];

/**
 * All modules are in one file, except the entries and the one that imports ioredis, which a program need not have.
 * A file that loaded later would get a second copy of the server after `jest.resetModules()`.
 */
const SERVER_GROUP = {
  name: 'server',
  test: (id: string) => !/(package-entry|exports.[\w-]+|redis-mock)\.ts$/.test(id),
};

/** The end of the names of the files behind `<name>.cjs` and `<name>.mjs`. */
const INNER = '-exports';

/** This runs before any other code. An old Node.js would fail somewhere in it, with a message that does not help. */
const VERSION_CHECK = `{
  const [major, minor] = process.versions.node.split('.').map(Number);
  const message = 'Skein needs Node.js 22.12 or later; this is ' + process.versions.node + '. ' +
    'In a clone of Skein, run your program with: npx node <file>';
  if (major < 22 || (major === 22 && minor < 12))
    throw Object.assign(new Error(message), { code: 'SKEIN_UNSUPPORTED_RUNTIME' });
}
`;

/** Returns the files of the library, with names from dist/. */
export async function bundleForPrograms(): Promise<BuiltFile[]> {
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
      // Node.js prints the line of an error that the program does not catch.
      minify: minifyOptions('short lines'),
    }),
    // The small threads must not load the whole server, so their chunks are left to the bundler.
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
    plugins,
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

/** Replaces the modules that find files by their paths. */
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
    // It uses two globals while it is loaded, which Jest's jsdom does not have.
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
 * Returns the two files that package.json names for an export. Runtimes and bundlers disagree about what `import` makes
 * of a CommonJS module with a default export, so it is spelled out. If a subpath has a default export, `require`
 * returns that with the others as its properties.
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
