/**
 * The lock on Linux for a directory that cannot contain Unix sockets, such as an SMB share or the shared folder of a
 * virtual machine. It locks a regular file in two ways, and the kernel releases both when the holder exits:
 *
 *   an abstract socket   is named after the file's identity, and excludes the processes of one network namespace
 *   flock(2)             also excludes other containers, and other machines if the file system passes it on. Node.js
 *                        has no such call, so the program flock, where it is installed, locks an inherited descriptor
 */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import net from 'node:net';
import { randomHex } from './random.ts';

/** The path in util-linux and in BusyBox. */
const FLOCK = '/usr/bin/flock';

/** Listens on a Unix socket that only shows that this thread is alive. Returns null if that fails. */
export function listenAsProof(path: string): net.Server | null {
  const server = net.createServer((socket) => socket.destroy()).unref();
  // Ignore errors: `listening` shows synchronously whether listen failed, and any later error is a failed accept, which
  // does not invalidate the proof.
  server.on('error', () => {});
  // Without `exclusive`, a worker of node:cluster would ask its primary to listen.
  server.listen({ path, exclusive: true });
  return server.listening ? server : null;
}

/**
 * Locks the file at `path`, and creates it if necessary. Returns the function that releases the lock. Throws system
 * errors.
 */
export function lockWithoutSocketFile(path: string): (() => void) | 'held' | 'unsupported' {
  const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_CREAT | fs.constants.O_NOFOLLOW);
  const { dev, ino } = fs.fstatSync(fd, { bigint: true });
  const server = listenAsProof(`\0skein-lock-${dev}-${ino}`);
  const release = (): void => {
    server?.close();
    fs.closeSync(fd);
  };
  const outcome = server === null && hasAbstractSockets() ? 'held' : flock(fd);
  if (outcome === 'locked' || (outcome === 'unsupported' && server !== null)) return release;
  release();
  return outcome;
}

/** The error of `listen` arrives only asynchronously, so a name that cannot be in use shows why another one failed. */
function hasAbstractSockets(): boolean {
  return listenAsProof(`\0skein-${randomHex(16)}`)?.close() !== undefined;
}

function flock(fd: number): 'locked' | 'held' | 'unsupported' {
  if (process.permission?.has('child') === false) return 'unsupported';
  // The lock belongs to the open file, so it outlives the program.
  const { status, stderr } = spawnSync(FLOCK, ['-n', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd], env: {} });
  if (status === 0) return 'locked';
  return status === 1 && stderr.length === 0 ? 'held' : 'unsupported';
}
