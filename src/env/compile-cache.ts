/**
 * Chooses the directory for Node.js's compile cache. Node.js executes the cached code, so any user who can write to the
 * directory can run code in the server. Node.js's default location, in the shared temporary directory, is therefore
 * never used: any user could create that path first.
 */
import { existsSync, lstatSync, mkdirSync, realpathSync } from 'node:fs';
import nodeModule from 'node:module';
import { dirname, isAbsolute, join } from 'node:path';

export const WRITABLE_BY_OTHERS = 0o022;
const OPEN_TO_OTHERS = 0o077;
/** In a directory with this bit, other users cannot rename or remove an entry. */
const STICKY = 0o1000;

/**
 * Creates the directory `skein` in the user's cache directory and returns its path. Returns null if that fails, or if
 * anyone other than `user` and root could modify the directory or one of its ancestors. Also returns null on Windows,
 * which has no user ids to check. Without a cache, startup is merely slower.
 */
export function privateCompileCache(env: NodeJS.ProcessEnv, user = process.geteuid?.()): string | null {
  const { XDG_CACHE_HOME, HOME } = env;
  const caches = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'));
  if (user === undefined || !caches || !isAbsolute(caches)) return null;
  try {
    const directory = join(trustedDirectory(caches, user), 'skein');
    createIfMissing(directory);
    const stats = lstatSync(directory);
    return stats.isDirectory() && stats.uid === user && (stats.mode & OPEN_TO_OTHERS) === 0 ? directory : null;
  } catch {
    // Containers and services often have no home directory, or a read-only one.
    return null;
  }
}

/**
 * Frees this thread's in-memory copy of the cached code, about 2 MB, and writes any new entries to the directory. By
 * default Node.js does both only when the thread exits. Call it after the thread has loaded its modules.
 */
export function releaseCompileCache(): void {
  nodeModule.flushCompileCache();
}

/**
 * Returns the real path of a directory, creating the directory if its parent exists. Throws if another user could
 * replace the directory, its entries or any of its ancestors.
 */
function trustedDirectory(path: string, user: number): string {
  // Check the parent first, so that root never creates a directory in another user's home.
  if (!existsSync(path)) checkUpwards(realpathSync(dirname(path)), user);
  createIfMissing(path);
  const real = realpathSync(path);
  checkUpwards(real, user);
  return real;
}

/** Throws if anyone but `user` and root could replace the entries of the directory `path` or of its ancestors. */
export function checkUpwards(path: string, user: number): void {
  const { uid, mode } = lstatSync(path);
  const isShared = (mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0;
  if (isShared || (uid !== user && uid !== 0)) throw new Error(`another user can change ${path}`);
  if (dirname(path) !== path) checkUpwards(dirname(path), user);
}

/**
 * Creates a directory with mode 0700. `recursive` serves only to ignore an existing directory: the callers have checked
 * that the parent exists.
 */
function createIfMissing(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
}
