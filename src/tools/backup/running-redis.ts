/**
 * Finds a Redis or Valkey server that uses a directory. Such a server takes no lock, but it makes `dir` its working
 * directory, which Linux shows in /proc to root and to the server's user.
 */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { isSystemError } from '../../env/thrown.ts';

const SERVER_PROGRAM = /^(redis|valkey|keydb)-(server|stack-server|check-rdb)/;
/** The process has exited, or belongs to another user. */
const UNREADABLE = ['ENOENT', 'ESRCH', 'EACCES', 'EPERM'];

/** Returns the program and the process id of such a server, or null. It cannot see into another PID namespace. */
export function findRunningRedis(directory: string): string | null {
  if (process.platform !== 'linux' || statSync('/proc/self', { throwIfNoEntry: false }) === undefined) return null;
  const wanted = statSync(directory, { bigint: true });
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      // Debian's redis-server is a link to redis-check-rdb, and a link can have any name. So both names count.
      const names = [readFileSync(`/proc/${pid}/comm`, 'utf8').trim(), basename(readlinkSync(`/proc/${pid}/exe`))];
      if (!names.some((name) => SERVER_PROGRAM.test(name))) continue;
      const { dev, ino } = statSync(`/proc/${pid}/cwd`, { bigint: true });
      if (dev === wanted.dev && ino === wanted.ino) return `${names[0]} (process ${pid})`;
    } catch (error) {
      if (!isSystemError(error) || !UNREADABLE.includes(error.code ?? '')) throw error;
    }
  }
  return null;
}
