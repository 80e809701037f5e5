/**
 * Finds a server that uses a directory without holding a lock: Redis, Valkey, or a Skein server that has written no
 * file. They all make `dir` their working directory, which Linux shows in /proc to root and to the server's user. Skein
 * runs as `node`, and differs from other programs there in that it also keeps the directory open (process-host.ts).
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { fileIdentity } from '../../env/file-lock.ts';
import { hasCode, systemFiles } from '../../env/files.ts';

const REDIS_PROGRAM = /^(redis|valkey|keydb)-(server|stack-server|check-rdb)/;

/**
 * Returns the program and the process id of such a server, or null. Skein servers count only with `findsSkein`. It
 * cannot see into another PID namespace.
 */
export function findRunningServer(directory: string, findsSkein: boolean): string | null {
  if (process.platform !== 'linux' || !systemFiles.exists('/proc/self')) return null;
  const wanted = fileIdentity(directory);
  const isWanted = (link: string): boolean => ifVisible(() => fileIdentity(link)) === wanted;
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    if (Number(pid) === process.pid || !isWanted(`/proc/${pid}/cwd`)) continue;
    const program = ifVisible(() => {
      // Debian's redis-server is a link to redis-check-rdb, and a link can have any name. So both names count.
      const names = [readFileSync(`/proc/${pid}/comm`, 'utf8').trim(), basename(readlinkSync(`/proc/${pid}/exe`))];
      if (names.some((name) => REDIS_PROGRAM.test(name))) return names[0];
      return findsSkein && readdirSync(`/proc/${pid}/fd`).some((fd) => isWanted(`/proc/${pid}/fd/${fd}`))
        ? 'Skein'
        : null;
    });
    if (program !== null) return `${program} (process ${pid})`;
  }
  return null;
}

/** Returns null if the process has exited, belongs to another user, or uses a file system that has failed. */
function ifVisible<Result>(read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ESRCH', 'EACCES', 'EPERM', 'ENOTCONN', 'EIO')) return null;
    throw error;
  }
}
