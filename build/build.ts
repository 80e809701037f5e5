/**
 * Bundles the server into a few dozen files instead of hundreds. Every thread loads most of the modules one by one,
 * which would otherwise dominate the startup time.
 *
 * `npm run build` writes the bundle to dist/, which the package ships. `npm start` and the tests use a bundle that is
 * built the same way (cached-build.ts). The relative directory layout is preserved, because a chunk that starts a
 * thread locates the thread's entry point by a relative path.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Plugin, rolldown } from 'rolldown';
import { buildPage } from '../src/features/http/dashboard/page-build.ts';
import { bundleLibraryFiles } from './build-library.ts';
import { licenses } from './build-licenses.ts';
import { declarations } from './build-types.ts';
import { BUILTINS_AT_RUN_TIME, INLINE_HANDLES, minifyOptions, OPTIMIZATION, TARGET } from './bundler-options.ts';
import { INLINE_THRESHOLDS } from './inline-thresholds.ts';
import { MUTABLE_FIELDS } from './mutable-fields.ts';

const PROJECT = join(import.meta.dirname, '..');
/**
 * The entry points: the main program and one file per kind of thread. Each group is bundled separately, because code
 * shared between entry points is split into many small chunks, and each chunk adds a millisecond to each thread's
 * startup.
 */
const ENTRIES = [
  ['src/main', 'workers/data-tools'],
  ['workers/shard'],
  ['workers/journal', 'workers/sync-lane'],
  ['workers/background'],
  ['workers/claim-probe'],
  ['workers/gateway'],
  ['workers/load'],
  ['workers/raft'],
  ['workers/cluster'],
];

/**
 * Per entry point, the dynamically imported modules that every server loads. They go into one chunk together with their
 * imports, so that disabled features do not split this code into many chunks.
 */
const ALWAYS_LOADED: Readonly<Record<string, RegExp>> = {
  'src/main': /[\\/](features[\\/]list|main[\\/]acceptor|start-options|replication-main|joining-(feature|main))\.ts$/,
  'workers/shard': /[\\/](features[\\/]list|worker-thread|key-moves|replication-worker|joining-feature)\.ts$/,
};

/**
 * Modules that an entry point needs before it starts the first worker, or when it runs as the command-line client. They
 * get their own chunk, so that they are available without loading the large core chunk.
 */
const EARLY = /[\\/](env[\\/][a-z-]+|supervisor|worker-count|settings-parser)\.ts$/;

/**
 * Modules that the main program needs before it re-executes itself (src/main.ts). They get the smallest chunk, because
 * whatever is loaded by then is compiled without the cache, and is loaded again afterwards.
 */
const BEFORE_RE_EXEC =
  /[\\/]env[\\/](compile-cache|descriptors[\\/]inherited|libc-tunables|notify-socket|re-exec|runtime)\.ts$/;

/**
 * Returns a plugin that omits feature modules that this entry point's thread never loads. Features import
 * `<name>-main.ts` only on the main thread and `<name>-worker.ts` only on workers; other threads import neither. The
 * main program needs both, because `skein cli --dir` can run an embedded server.
 */
function withoutOtherThreads(entry: string): Plugin {
  const own = { 'src/main': '.ts', 'workers/shard': '-worker.ts' }[entry];
  const isUnused = (id: string): boolean => /-(main|worker)\.ts$/.test(id) && !(own !== undefined && id.endsWith(own));
  return {
    name: 'without other threads',
    resolveDynamicImport: (id, importer) =>
      importer?.endsWith('-feature.ts') && isUnused(id) ? { id, external: true } : null,
  };
}

export interface BuiltFile {
  /** Path relative to the bundle directory, with `/` as the separator. */
  readonly name: string;
  readonly text: string;
}

/** Bundles the server and the dashboard. The order of the returned files is deterministic. */
export async function bundle(): Promise<BuiltFile[]> {
  const server = await Promise.all(ENTRIES.map(bundleEntries));
  const page = (await buildPage()).map(({ name, text }) => ({ name: `dashboard/${name}`, text }));
  return [...server.flat(), ...page];
}

async function bundleEntries(entries: readonly string[]): Promise<BuiltFile[]> {
  const { dependencies } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
    dependencies: Record<string, string>;
  };
  const build = await rolldown({
    input: Object.fromEntries(entries.map((entry) => [entry, join(PROJECT, `${entry}.ts`)])),
    platform: 'node',
    transform: { target: TARGET },
    optimization: OPTIMIZATION,
    external: Object.keys(dependencies),
    plugins: [BUILTINS_AT_RUN_TIME, INLINE_HANDLES, INLINE_THRESHOLDS, MUTABLE_FIELDS, withoutOtherThreads(entries[0])],
  });
  const { output } = await build.generate({
    format: 'esm',
    entryFileNames: '[name].js',
    // Chunks are placed two levels deep, because modules locate thread entry points relative to their own path.
    chunkFileNames: 'src/server/[name]-[hash].js',
    codeSplitting: { groups: groupsOf(entries[0]) },
    minify: minifyOptions('one line'),
  });
  await build.close();
  return output.map((part) => ({ name: part.fileName, text: part.type === 'chunk' ? part.code : String(part.source) }));
}

function groupsOf(entry: string) {
  // The tasks group has priority, so that modules shared with the rarely loaded feature list go into the tasks chunk.
  if (entry === 'workers/background')
    return [
      { name: 'tasks', test: /[\\/](background-save|type-list)\.ts$/, priority: 1 },
      { name: 'features', test: /[\\/]features[\\/]list\.ts$/ },
    ];
  const test = ALWAYS_LOADED[entry];
  if (test === undefined) return [];
  return [
    ...(entry === 'src/main' ? [{ name: 'before-re-exec', test: BEFORE_RE_EXEC, priority: 2 }] : []),
    { name: 'early', test: EARLY, priority: 1 },
    { name: 'core', test },
  ];
}

/** Writes files into a directory that does not exist yet. */
export function writeBundle(directory: string, files: readonly BuiltFile[]): void {
  for (const { name, text } of files) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

/** Builds the package and replaces `directory` with the result. If the build fails, the previous contents remain. */
async function build(directory: string): Promise<void> {
  const files = [...(await bundle()), ...(await bundleLibraryFiles()), ...declarations(), licenses()];
  const making = `${directory}.${process.pid}`;
  writeBundle(making, files);
  rmSync(directory, { recursive: true, force: true });
  renameSync(making, directory);
}

if (import.meta.main) await build(join(PROJECT, 'dist'));
