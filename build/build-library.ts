/**
 * What programs import from the package, in dist/library. It must survive a program's bundler: it names no file by a path, and takes the
 * modules of Node.js without `require`.
 *
 *   index.cjs, index.mjs   src/embedded/package-entry.ts, for `require` and `import`
 *   <name>.cjs, .mjs       src/embedded/exports/<name>.ts, as `skein-server/<name>`; its types are <name>.d.ts beside it
 *   server-<hash>.cjs      the code that every server runs, of which all exports share one copy; code-cache.cjs loads it faster
 *   other .cjs files       code that is not read before it is needed: what only `import()` reaches, and late groups (build-late-code.ts)
 *   re2.cjs                regular expressions for JSON paths, which `require` reads when the first one is used
 *   thread-code.cjs        the code of the threads, as text (src/embedded/packed-thread.ts)
 */
import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type OutputChunk, type Plugin, rolldown } from 'rolldown';
import { packageTypes } from '../src/embedded/package-types.ts';
import { buildPage } from '../src/features/http/dashboard/page-build.ts';
import type { BuiltFile } from './build.ts';
import { CHUNKS_AS_FUNCTIONS, EARLY_CHUNK, lateImports } from './build-late-code.ts';

const PROJECT = join(import.meta.dirname, '..');
const EXPORTS = join(PROJECT, 'src/embedded/exports');

/** The files of workers/ that the library starts. They cannot use top-level await. */
const THREADS = ['embedded', 'journal', 'sync-lane', 'background', 'claim-probe'];

/** Modules that every embedded server loads. With all that they import they are one file, because each file costs the start time. */
const ALWAYS_LOADED = [
  'src/embedded/embedded-server.ts',
  'src/features/migrate/key-moves.ts',
  'src/features/replication/replication-main.ts',
  'src/features/replication/replication-worker.ts',
].map((path) => join(PROJECT, path));

/** Files that the code names in a call of `require`. */
const REQUIRED_FILES = ['./thread-code.cjs', './re2.cjs'];

/** The end of the names of the files behind `<name>.cjs` and `<name>.mjs`. */
const INNER = '-exports';

/** This runs before any other code. An old Node.js would fail somewhere in it, and print the line: pages of minified code. */
const VERSION_CHECK = `{
  const [major, minor] = process.versions.node.split('.').map(Number);
  const message = 'Skein needs Node.js 22.12 or later; this is ' + process.versions.node + '.';
  if (major < 22 || (major === 22 && minor < 12))
    throw Object.assign(new Error(message), { code: 'SKEIN_UNSUPPORTED_RUNTIME' });
}
`;

/** Returns the files of the library, with names from dist/. */
export async function bundleForPrograms(): Promise<BuiltFile[]> {
  const subpaths = globSync('*.d.ts', { cwd: EXPORTS })
    .map((file) => basename(file, '.d.ts'))
    .sort();
  const entries = Object.fromEntries(subpaths.map((name) => [name + INNER, join(EXPORTS, `${name}.ts`)]));
  const withoutFiles = withoutPaths(await buildPage());
  const [library, threads, [re2], [codeCache]] = await Promise.all([
    chunksOf({ [`index${INNER}`]: join(PROJECT, 'src/embedded/package-entry.ts'), ...entries }, withoutFiles, true),
    chunksOf(Object.fromEntries(THREADS.map((name) => [name, join(PROJECT, `workers/${name}.ts`)])), withoutFiles),
    chunksOf({ re2: 're2js' }, withoutFiles),
    chunksOf({ 'code-cache': join(PROJECT, 'src/embedded/code-cache.ts') }, BUILTINS_WITHOUT_REQUIRE),
  ]);
  const early = library.find(({ name }) => name === EARLY_CHUNK)!.fileName;
  const prelude = `${VERSION_CHECK}require('./${codeCache.fileName}').preload(module, '${early}');\n`;
  const threadCode = Object.fromEntries([...threads, re2].map(({ fileName, code }) => [`./${fileName}`, code]));
  const files = [
    ...library.map(({ fileName, code, isEntry }) => ({ name: fileName, text: isEntry ? prelude + code : code })),
    ...library.filter(({ isEntry }) => !isEntry).map((chunk) => sourceMapOf(chunk, '')),
    ...library.filter(({ isEntry }) => isEntry).flatMap(outerFiles),
    ...subpaths.flatMap((name) => typeFiles(name, readFileSync(join(EXPORTS, `${name}.d.ts`), 'utf8'))),
    ...[re2, codeCache].map(({ fileName, code }) => ({ name: fileName, text: code })),
    { name: 'thread-code.cjs', text: `module.exports = ${JSON.stringify(threadCode)};\n` },
    ...threads.map((chunk) => sourceMapOf(chunk, 'threads/')),
  ];
  return [
    ...files.map(({ name, text }) => ({ name: `library/${name}`, text: ascii(text) })),
    ...typeFiles('skein', packageTypes()),
  ];
}

/** TypeScript takes a .d.ts of this package for an ES module, which a CommonJS project with `module: node16` may not import. */
function typeFiles(name: string, text: string): BuiltFile[] {
  return ['ts', 'cts'].map((ending) => ({ name: `${name}.d.${ending}`, text }));
}

async function chunksOf(input: Record<string, string>, plugin: Plugin, isForProgram = false): Promise<OutputChunk[]> {
  const { peerDependencies = {} } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
    peerDependencies?: Record<string, string>;
  };
  const peers = Object.keys(peerDependencies);
  const build = await rolldown({
    input,
    platform: 'node',
    transform: { target: 'node22.12', define: { 'import.meta.filename': '""' } },
    external: (id) => id.startsWith('node:') || REQUIRED_FILES.includes(id) || peers.includes(id.split('/')[0]),
    makeAbsoluteExternalsRelative: false,
    plugins: isForProgram
      ? [
          plugin,
          lateImports(ALWAYS_LOADED),
          BUILTINS_WITHOUT_REQUIRE,
          LAZY_CODE_AT_ONCE,
          SHORT_LINES,
          CHUNKS_AS_FUNCTIONS,
        ]
      : [plugin],
  });
  const { output } = await build.generate({
    ...{ format: 'cjs', exports: 'named', esModule: false, strict: true, dynamicImportInCjs: false },
    ...{ entryFileNames: '[name].cjs', chunkFileNames: '[name]-[hash].cjs' },
    ...{ minify: true, sourcemap: 'hidden', sourcemapExcludeSources: true },
    // The small threads must not load the whole server, so their chunks are left to the bundler.
    codeSplitting: { groups: isForProgram ? [{ name: EARLY_CHUNK, test: (id) => ALWAYS_LOADED.includes(id) }] : [] },
  });
  await build.close();
  const chunks = output.filter((part) => part.type === 'chunk');
  const withPath = chunks.find(({ code }) => /\b__filename\b|import\.meta/.test(code));
  if (withPath !== undefined) throw new Error(`${withPath.fileName} uses its own path, which a bundler changes`);
  return chunks;
}

/** Replaces the modules that find files by their paths. */
function withoutPaths(page: readonly BuiltFile[]): Plugin {
  return {
    name: 'without paths',
    resolveId: (id) => (id.endsWith('/new-thread.ts') ? join(PROJECT, 'src/embedded/packed-thread.ts') : null),
    load(id) {
      if (id.endsWith('load-re2.ts')) return "export const loadRe2 = () => require('./re2.cjs');";
      return id.endsWith('page-source.ts') ? `export const pageSource = async () => ${JSON.stringify(page)};` : null;
    },
  };
}

/** Modules of Node.js that a server without files never uses. They must be imported by names, which are then looked up at their first use. */
const LATE_BUILTINS = /require\(("node:(?:crypto|zlib|fs\/promises|child_process)")\)/g;
const LATE_MODULE =
  'Object.create(new Proxy({}, { get: (_, name, own) => Object.defineProperty(own, name, { value: require($1)[name] })[name] }))';

/** A bundle in the form of an ES module has no `require`. Lines keep their numbers, so the source map stays true. */
const BUILTINS_WITHOUT_REQUIRE: Plugin = {
  name: 'builtins without require',
  renderChunk: (code) => ({
    code: code.replace(LATE_BUILTINS, LATE_MODULE).replaceAll('require("node:', 'process.getBuiltinModule("node:'),
    map: null,
  }),
};

/** A synchronous call of `server.db` cannot wait for the promise that the bundler makes of `import()`. See LazyCode. */
const LAZY_CODE_AT_ONCE: Plugin = {
  name: 'lazy code at once',
  renderChunk(code) {
    const changed = code.replaceAll(/(LazyCode\(\(\) => )Promise\.resolve\(\)\.then\(\(\) => /g, '$1(');
    if (/new [\w$.]*LazyCode\((?!\(\) => \(require)/.test(changed)) throw new Error('A LazyCode has an unknown form');
    return { code: changed, map: null };
  },
};

/** Node.js prints the line of an uncaught error. The minifier keeps such a comment, and begins a new line at it. */
const SHORT_LINES: Plugin = {
  name: 'short lines',
  renderChunk: (code) => ({
    code: code.replace(/^(?=(?:async )?function\b|var [\w$]+ = class|\t+throw )/gm, '/*!*/'),
    map: null,
  }),
};

/**
 * Returns the two files that package.json names for an export. Runtimes and bundlers disagree about what `import` makes of a CommonJS module
 * with a default export, so it is spelled out. If a subpath has a default export, `require` returns that with the others as its properties.
 */
function outerFiles({ fileName, exports }: OutputChunk): BuiltFile[] {
  const name = fileName.slice(0, -`${INNER}.cjs`.length);
  const isClass = name !== 'index' && exports.includes('default');
  const required = isClass ? 'Object.assign(all.default, all)' : '{ __esModule: true, ...all }';
  const imported = exports.map((one) => `export ${one === 'default' ? one : `const ${one} =`} all.${one};\n`);
  return [
    { name: `${name}.cjs`, text: `const all = require('./${fileName}');\nmodule.exports = ${required};\n` },
    { name: `${name}.mjs`, text: `import all from './${fileName}';\n${imported.join('')}` },
  ];
}

function sourceMapOf({ fileName, map }: OutputChunk, directory: string): BuiltFile {
  return { name: `${directory}${fileName}.map`, text: String(map ?? '{}') };
}

/** V8 keeps a text with a single other character in twice the memory. */
function ascii(text: string): string {
  return text.replace(/[^\0-\x7f]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
