/**
 * On-demand builds for a clone of the repository, so that `npm start`, `npx skein`, tests and benchmarks all run the
 * same bundle that the package ships.
 *
 * Each build is stored in a directory named after a hash of its sources. A build is therefore never stale, and a server
 * that loads a thread's code hours after startup still finds the code of its own version.
 *
 * `node build/cached-build.ts` prints the path of the server's entry point and protects that build from cleanup while
 * the parent process is running.
 */
import { createHash } from 'node:crypto';
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

const PROJECT = join(import.meta.dirname, '..');
/** The cache directory. It is under node_modules, so that a bundle can resolve its dependencies. */
const HOME = join(PROJECT, 'node_modules/.cache/skein-builds');
const KEPT_MS = 24 * 3600 * 1000;
/** Name prefix of the empty marker files `used-by-<pid>`, which record the processes that are running a build. */
const USED_BY = 'used-by-';

/** The patterns of all files that a bundle depends on. */
export const SOURCES = ['{build,native-free-shm,src,workers}/**/!(*.md)', '{package,package-lock,tsconfig}.json'];

/**
 * Returns the cache directory for the current contents of the files that match `inputs`. On a cache miss, first calls
 * `make` to fill an empty directory. Safe to call from several processes concurrently. If `make` throws, removes the
 * partial build and rethrows.
 */
export async function cachedBuild(
  name: string,
  inputs: readonly string[],
  make: (directory: string) => Promise<void> | void,
): Promise<string> {
  for (;;) {
    const before = digestsOf(inputs);
    const directory = join(HOME, `${name}-${before.contents}`);
    if (existsSync(directory)) {
      unlessReadOnly(() => utimesSync(directory, new Date(), new Date()));
      return directory;
    }
    const making = `${directory}.${process.pid}`;
    mkdirSync(making, { recursive: true });
    try {
      await make(making);
      // Discard the build if a source changed meanwhile, because its contents may no longer match the hash in its name.
      if (digestsOf(inputs).times === before.times) renameSync(making, directory);
    } catch (error) {
      // Ignore the error if another process has completed the same build first.
      if (!existsSync(directory)) throw error;
    } finally {
      rmSync(making, { recursive: true, force: true });
    }
    dropUnused();
  }
}

/**
 * Returns the path of the server bundle's entry point. On a cache miss, calls `onBuild` and builds the bundle first.
 */
export async function bundleServer(onBuild = (): void => {}): Promise<string> {
  const directory = await cachedBuild('server', SOURCES, async (making) => {
    onBuild();
    const { bundle, writeBundle } = await import('./build.ts');
    writeBundle(making, [...(await bundle()), { name: 'package.json', text: '{ "type": "module" }\n' }]);
  });
  return join(directory, 'src/main.js');
}

/** Returns the path of the file that `require('skein-server')` loads. */
export async function bundleLibrary(): Promise<string> {
  const directory = await cachedBuild('library', SOURCES, async (making) => {
    const [{ writeBundle }, { bundleLibraryFiles }] = [await import('./build.ts'), await import('./build-library.ts')];
    writeBundle(making, await bundleLibraryFiles());
  });
  return join(directory, 'library/index.cjs');
}

/** Returns one digest of the files' contents and one of their modification times. */
function digestsOf(inputs: readonly string[]): { contents: string; times: string } {
  const [contents, times] = [createHash('sha256'), createHash('sha256')];
  for (const name of globSync(inputs, { cwd: PROJECT, exclude: ['**/node_modules'] }).sort()) {
    const path = join(PROJECT, name);
    const stats = statSync(path, { throwIfNoEntry: false });
    if (!stats?.isFile()) continue;
    contents.update(`\0${name}\0`).update(readFileSync(path));
    times.update(`\0${name}\0${stats.mtimeMs}`);
  }
  return { contents: contents.digest('hex').slice(0, 16), times: times.digest('hex') };
}

/**
 * Runs `write` and ignores permission errors, so that a user with read-only access to the clone can run an existing
 * build.
 */
function unlessReadOnly(write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!['EACCES', 'EPERM', 'EROFS'].includes((error as NodeJS.ErrnoException).code!)) throw error;
  }
}

function dropUnused(): void {
  for (const name of readdirSync(HOME)) {
    const directory = join(HOME, name);
    const stats = statSync(directory, { throwIfNoEntry: false });
    if (stats === undefined || Date.now() - stats.mtimeMs < KEPT_MS) continue;
    const users = globSync(`${USED_BY}*`, { cwd: directory }).map((file) => Number(file.slice(USED_BY.length)));
    if (!users.some(isAlive)) rmSync(directory, { recursive: true, force: true });
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

if (import.meta.main) {
  const main = await bundleServer(() => console.error('Building the server from the sources …'));
  unlessReadOnly(() => writeFileSync(join(main, '../..', USED_BY + process.ppid), ''));
  console.log(main);
}
