/**
 * Where Node.js keeps compiled code between starts. It runs what it finds there, so another user who can write there
 * can run code in the server. Node's default, the shared directory for temporary files, is therefore never used:
 * anybody can create a name in it first.
 */
import { existsSync, lstatSync, mkdirSync, realpathSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';

const WRITABLE_BY_OTHERS = 0o022;
const OPEN_TO_OTHERS = 0o077;
/** In a directory with this bit, other users cannot rename or remove an entry. */
const STICKY = 0o1000;

/**
 * Returns `skein` in the user's cache directory, and creates it. Returns null if that fails, or if another user than
 * `user` and root could change it or a directory above it. Windows has no user ids to check, so it gets null, too. A
 * start without a cache is only slower.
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
 * Returns the real path of a directory, which it creates if the parent exists. Throws if another user could replace an
 * entry of it.
 */
function trustedDirectory(path: string, user: number): string {
  // The parent is checked first, so that root creates nothing in the home of another user.
  if (!existsSync(path)) checkUpwards(realpathSync(dirname(path)), user);
  createIfMissing(path);
  const real = realpathSync(path);
  checkUpwards(real, user);
  return real;
}

function checkUpwards(path: string, user: number): void {
  const { uid, mode } = lstatSync(path);
  const isShared = (mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0;
  if (isShared || (uid !== user && uid !== 0)) throw new Error(`another user can change ${path}`);
  if (dirname(path) !== path) checkUpwards(dirname(path), user);
}

/** `recursive` only keeps an existing directory from being an error: the callers have seen its parent. */
function createIfMissing(path: string): void {
  mkdirSync(path, { recursive: true, mode: 0o700 });
}
