/**
 * The server in a few dozen files instead of hundreds: each thread loads most of its modules, one by one, and that is
 * most of what a start costs.
 *
 * `npm run build` writes it into dist/, which the package ships; `npm start` and the tests use a bundle that is made
 * the same way (cached-build.ts). Modules keep their place relative to each other: a thread's entry is found from the
 * chunk that starts it.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Plugin, rolldown } from 'rolldown';
import { buildPage } from '../src/features/http/dashboard/page-build.ts';
import { bundleForPrograms } from './build-library.ts';
import { licenses } from './build-licenses.ts';
import { declarations } from './build-types.ts';
import { BUILTINS_AT_RUN_TIME, minifyOptions, OPTIMIZATION, TARGET } from './bundler-options.ts';

const PROJECT = join(import.meta.dirname, '..');
/**
 * What is started by its path: the program, and a file for each kind of thread. Each group is bundled by itself.
 * Entries that share code cut it into many small files, and each file costs each thread a millisecond at the start.
 */
const ENTRIES = [
  ['src/main', 'workers/data-tools'],
  ['workers/shard'],
  ['workers/journal', 'workers/sync-lane'],
  ['workers/background'],
  ['workers/claim-probe'],
  ['workers/load'],
  ['workers/raft'],
  ['workers/cluster'],
];

/**
 * By entry: modules that every server imports on demand. They share one file with all that they import, so that
 * features which are off do not cut it into pieces.
 */
const ALWAYS_LOADED: Readonly<Record<string, RegExp>> = {
  'src/main': /[\\/](features[\\/]list|main[\\/]acceptor|start-options|replication-main)\.ts$/,
  'workers/shard': /[\\/](features[\\/]list|worker-thread|key-moves|replication-worker)\.ts$/,
};

/**
 * What an entry needs before it has started the first worker, or when it is the client program. It must not wait for
 * the large file.
 */
const EARLY = /[\\/](env[\\/][a-z-]+|supervisor|worker-count|settings-parser)\.ts$/;

/**
 * Features import `<name>-main.ts` only on the main thread, and `<name>-worker.ts` only on workers. Other threads need
 * neither.
 */
function withoutOtherThreads(entry: string): Plugin {
  const own = { 'src/main': '-main.ts', 'workers/shard': '-worker.ts' }[entry];
  const isUnused = (id: string): boolean => /-(main|worker)\.ts$/.test(id) && !(own !== undefined && id.endsWith(own));
  return {
    name: 'without other threads',
    resolveDynamicImport: (id, importer) =>
      importer?.endsWith('-feature.ts') && isUnused(id) ? { id, external: true } : null,
  };
}

export interface BuiltFile {
  /** From the bundle's directory, with `/`. */
  readonly name: string;
  readonly text: string;
}

/** The files of the bundle, in the same order for the same sources. */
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
    plugins: [BUILTINS_AT_RUN_TIME, withoutOtherThreads(entries[0])],
  });
  const { output } = await build.generate({
    format: 'esm',
    entryFileNames: '[name].js',
    // modules name the threads' entries from where they lie themselves
    chunkFileNames: 'src/server/[name]-[hash].js',
    codeSplitting: { groups: groupsOf(entries[0]) },
    minify: minifyOptions('one line'),
  });
  await build.close();
  return output.map((part) => ({ name: part.fileName, text: part.type === 'chunk' ? part.code : String(part.source) }));
}

function groupsOf(entry: string) {
  // The tasks come first, so that they keep what they share with the list, which is rarely loaded.
  if (entry === 'workers/background')
    return [
      { name: 'tasks', test: /[\\/](background-save|type-list)\.ts$/, priority: 1 },
      { name: 'features', test: /[\\/]features[\\/]list\.ts$/ },
    ];
  const test = ALWAYS_LOADED[entry];
  return test === undefined
    ? []
    : [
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

/** Nothing of an earlier build stays, and a build that fails leaves that one alone. */
async function build(directory: string): Promise<void> {
  const files = [...(await bundle()), ...(await bundleForPrograms()), ...declarations(), licenses()];
  const making = `${directory}.${process.pid}`;
  writeBundle(making, files);
  rmSync(directory, { recursive: true, force: true });
  renameSync(making, directory);
}

if (import.meta.main) await build(join(PROJECT, 'dist'));
