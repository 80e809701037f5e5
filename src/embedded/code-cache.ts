/**
 * Loads the large file of the library with the code that V8 compiled in an earlier run. Node's compile cache keeps only the top level of a
 * file, so every start would compile the same thousands of functions again. This one is written when the first server has started.
 *
 * It lies in the directory of Node's cache if the program has turned that on, and otherwise where the program `skein` keeps its code. Node's
 * cache itself stays as it is. The entry files call this (build-library.ts).
 */
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createRequire, getCompileCacheDir, Module } from 'node:module';
import { dirname, join } from 'node:path';
import { cachedDataVersionTag } from 'node:v8';
import { Script } from 'node:vm';
import { privateCompileCache } from '../env/compile-cache.ts';
import { IS_NODE } from '../env/runtime.ts';

const PREFIX = 'skein-';
/** Each installation, version of Node.js and set of its options has a file of 2 MB. The oldest beyond this number are removed. */
const MAX_FILES = 16;

/** The module of the large file. It has `saveCode` until the cache is written. */
export interface CachedModule extends Module {
  saveCode?: () => void;
}

/** Puts the file `name`, which lies beside `entry`, into the cache of `require`. Does nothing if `entry` was loaded by a bundler or by Jest. */
export function preload(entry: unknown, name: string): void {
  const directory = IS_NODE && entry instanceof Module ? cacheDirectory() : null;
  if (directory === null) return;
  const filename = join(dirname((entry as Module).filename), name);
  const requireBeside = createRequire(filename);
  if (requireBeside.cache[filename] !== undefined) return;
  // V8 compares only the length of the source. The name has a hash of it, and the time tells a patched file from the original.
  const cacheFile = join(directory, `${PREFIX}${name}-${statSync(filename).mtimeMs}-${cachedDataVersionTag()}`);
  const cachedData = readCache(cacheFile);
  const source = `(function (module, exports, require, __dirname) {\n${readFileSync(filename, 'latin1')}\n})`;
  const script = new Script(source, { filename, lineOffset: -1, cachedData });
  const loaded: CachedModule = Object.assign(new Module(filename), { filename, loaded: true });
  script.runInThisContext()(loaded, loaded.exports, requireBeside, dirname(filename));
  requireBeside.cache[filename] = loaded;
  if (cachedData !== undefined && script.cachedDataRejected !== true) return;
  loaded.saveCode = () => {
    loaded.saveCode = undefined;
    writeCache(cacheFile, script.createCachedData());
  };
}

function cacheDirectory(): string | null {
  const { env } = process;
  if (env['NODE_DISABLE_COMPILE_CACHE'] !== undefined) return null;
  return getCompileCacheDir() ?? privateCompileCache(env);
}

function readCache(path: string): Buffer | undefined {
  try {
    return readFileSync(path);
  } catch {
    // A start without a cache is only slower.
    return undefined;
  }
}

/** V8 verifies no checksum, so the file gets its name only when all of it is on the disk. */
function writeCache(path: string, bytes: Buffer): void {
  const making = `${path}.${process.pid}.${process.hrtime.bigint()}`;
  try {
    try {
      writeFileSync(making, bytes, { mode: 0o600, flag: 'wx', flush: true });
      renameSync(making, path);
      removeOldFiles(dirname(path));
    } finally {
      rmSync(making, { force: true });
    }
  } catch {
    // The directory may be read-only or full, which Node.js passes over for its own cache, too.
  }
}

function removeOldFiles(directory: string): void {
  const files = readdirSync(directory)
    .filter((name) => name.startsWith(`${PREFIX}server-`))
    .map((name) => ({ path: join(directory, name), writtenMs: statSync(join(directory, name)).mtimeMs }));
  for (const { path } of files.sort((a, b) => b.writtenMs - a.writtenMs).slice(MAX_FILES))
    rmSync(path, { force: true });
}
