/** The layers of the source, and the check that imports only run downwards. ARCHITECTURE.md explains the layers. */
import { readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path/posix';
import { importsOf, type Source } from './parsed-source.ts';

/** Returns the directories of the features, in the order in which src/features/list.ts declares them. */
function featureDirectories(): string[] {
  const list = readFileSync(new URL('../../src/features/list.ts', import.meta.url), 'utf8');
  const names = /declareFeatures\(\[(.*?)\]\)/s.exec(list)![1].match(/\w+/g)!;
  const directoryOf = (name: string): string => new RegExp(`\\b${name}\\b[^;]*? from '\\./([\\w-]+)/`).exec(list)![1];
  return [...new Set(names.map((name) => `src/features/${directoryOf(name)}`))];
}

/**
 * The layers, lowest first. A file may import from its own layer and from earlier layers. A source file belongs to the
 * layer with the longest matching path.
 */
export const LAYERS = [
  'native-free-shm',
  'src/thresholds.ts',
  'src/env',
  'src/resp',
  'src/config',
  'src/lua/runtime',
  'src/lua/compiler',
  'src/lua/library',
  'src/storage/types',
  'src/storage/keyspace',
  'src/storage/journal',
  'src/storage/backlog',
  'src/storage/files',
  'src/storage/shard',
  'src/engine/acl',
  'src/engine/stats',
  'src/engine/pubsub',
  'src/engine/scripting',
  'src/engine/api/rules',
  'src/engine/api/spec',
  'src/engine/api/records',
  'src/engine/api/session',
  'src/engine/api',
  'src/engine/dispatch/account',
  'src/engine/dispatch/admit',
  'src/engine/dispatch/acquire',
  'src/engine/dispatch/memory',
  'src/engine/dispatch/reply',
  'src/engine/dispatch/run',
  'src/engine/dispatch/modes',
  'src/engine/dispatch/atomic',
  'src/engine/dispatch/pipeline',
  'src/engine/dispatch/rings',
  'src/engine/dispatch/maintenance',
  'src/engine/dispatch/waiting',
  'src/engine/dispatch',
  'src/commands',
  'src/server/threads',
  'src/server/persistence',
  'src/server/net',
  'src/server/worker',
  'src/server/main',
  'src/diagnosis',
  'src/features/thresholds.ts',
  'src/features/vectors',
  ...featureDirectories(),
  'src/features/type-list.ts',
  'src/features/list.ts',
  'src/tools/transfer',
  'src/embedded',
  'src/tools/run-tool.ts',
  'src/tools/cli',
  'src/tools/health',
  'src/tools/tune',
  'src/tools/check',
  'src/tools/migrate',
  'src/tools/backup',
  'workers',
  'src/main.ts',
];

/** Returns the index in LAYERS for a path relative to the project directory, or -1 if the path is in no layer. */
function layerOf(path: string): number {
  const matches = LAYERS.filter((layer) => path === layer || path.startsWith(`${layer}/`));
  return LAYERS.indexOf(matches.sort((a, b) => b.length - a.length)[0]);
}

/**
 * Returns the files that a source imports, including type-only and dynamic imports, relative to the project directory.
 */
function importedFiles(source: Source): string[] {
  const targets = importsOf(source).map(({ from }) => from);
  const paths = targets.filter((target) => target.startsWith('.'));
  return [...new Set(paths.map((target) => normalize(join(dirname(source.path), target))))];
}

/** Returns one line for each import that runs upwards. Tests, benchmarks and the build may import anything. */
export function upwardImports(source: Source): string[] {
  if (/^(test|bench|build)\//.test(source.path)) return [];
  const layer = layerOf(source.path);
  if (layer === -1) return [`${source.path} is in no layer`];
  const isAllowed = (target: string): boolean => layerOf(target) !== -1 && layerOf(target) <= layer;
  return importedFiles(source)
    .filter((target) => !isAllowed(target))
    .map((target) => `${source.path} imports ${target}`);
}

/** Returns the paths of the sources that are part of an import cycle within `sources`. Type-only imports count. */
export function filesInCircles(sources: readonly Source[]): string[] {
  const imports = new Map(sources.map((source) => [source.path, importedFiles(source)]));
  return [...imports.keys()].filter((path) => {
    const reached = new Set(imports.get(path));
    for (const other of reached) for (const next of imports.get(other) ?? []) reached.add(next);
    return reached.has(path);
  });
}
