/**
 * Builds on demand, for a clone: `npm start`, `npx skein`, tests and benchmarks all run the bundle that the package
 * has.
 *
 * A build lies in a directory that is named after the contents of its sources. So it is never stale, and a server that
 * loads a thread's code hours after its start still finds the code of its own version.
 *
 * `node build/cached-build.ts` prints the path of the server's entry, and keeps that build for as long as the parent
 * process lives.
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
/** Under node_modules, so that a bundle finds the dependencies. */
const HOME = join(PROJECT, 'node_modules/.cache/skein-builds');
const KEPT_MS = 24 * 3600 * 1000;
/** An empty file with this prefix and a process id says that the process runs the build. */
const USED_BY = 'used-by-';

/** The patterns of all files that a bundle depends on. */
export const SOURCES = ['{build,native-free-shm,src,workers}/**/!(*.md)', '{package,package-lock,tsconfig}.json'];

/**
 * Returns the directory with the build of the files that match `inputs`. If there is none, `make` fills an empty
 * directory first. Several processes may call this at once. Throws what `make` throws, and then leaves nothing behind.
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
      // A file that has changed meanwhile may be in the build, which then has the wrong name.
      if (digestsOf(inputs).times === before.times) renameSync(making, directory);
    } catch (error) {
      // If the build is there, another process has been faster.
      if (!existsSync(directory)) throw error;
    } finally {
      rmSync(making, { recursive: true, force: true });
    }
    dropUnused();
  }
}

/** Returns the path of the entry of the server's bundle. `onBuild` is called if it has to be built first. */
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
    const [{ writeBundle }, { bundleForPrograms }] = [await import('./build.ts'), await import('./build-library.ts')];
    writeBundle(making, await bundleForPrograms());
  });
  return join(directory, 'library/index.cjs');
}

/** Returns digests of the files' contents, and of the times of their last changes. */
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

/** A user who may not write to the clone can still run a build that is there. */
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
