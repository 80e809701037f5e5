/**
 * The file descriptors above 2 that the parent process has passed, as in `skein /dev/fd/3 3<redis.conf`. Node.js marks
 * most of them close-on-exec when it starts, and gives the free numbers to descriptors of its own.
 */
import { lstatSync, readdirSync, statSync } from 'node:fs';
import { readKernelFile } from '../cgroups.ts';
import { libc } from '../libc.ts';

const DIRECTORY = '/proc/self/fd';
const O_CLOEXEC = 0o2000000;
const F_SETFD = 2;

/**
 * Returns the inherited descriptors that can be opened by a path, which excludes sockets. Returns null if the system
 * cannot list them. Call it before the process opens a file or starts a thread.
 */
export function inheritedDescriptors(): number[] | null {
  if (process.platform !== 'linux') return null;
  try {
    const open = readdirSync(DIRECTORY).flatMap((name) => {
      const path = `${DIRECTORY}/${name}`;
      // The list contains the descriptor through which it was read.
      const link = Number(name) > 2 ? lstatSync(path, { throwIfNoEntry: false }) : undefined;
      return link === undefined ? [] : [{ fd: Number(name), access: link.mode, file: statSync(path) }];
    });
    // Node.js itself has only pipes, of which it holds both ends, and descriptors without a file type, such as epoll's.
    const hasOtherEnd = (one: (typeof open)[number]): boolean =>
      open.some(({ file, access }) => file.ino === one.file.ino && access !== one.access);
    return open
      .filter((one) =>
        one.file.isFIFO()
          ? !hasOtherEnd(one)
          : one.file.isFile() || one.file.isDirectory() || one.file.isCharacterDevice(),
      )
      .map(({ fd }) => fd);
  } catch {
    // /proc is not mounted, or the permission model hides it.
    return null;
  }
}

/** Makes `descriptors` survive execve. Returns false if that needs `node:ffi`, and it is unavailable. */
export function keepAcrossExec(descriptors: readonly number[]): boolean {
  const flagsOf = (fd: number) => /^flags:\s*(\d+)/m.exec(readKernelFile(`/proc/self/fdinfo/${fd}`))?.[1] ?? '0';
  const closing = descriptors.filter((fd) => (Number.parseInt(flagsOf(fd), 8) & O_CLOEXEC) !== 0);
  if (closing.length === 0) return true;
  const fcntl = libc()?.foreign<number>('int32', 'fcntl', ['int32', 'int32', 'int32']);
  return fcntl !== undefined && closing.every((fd) => fcntl(fd, F_SETFD, 0) === 0);
}

/**
 * Returns true if `path` names a descriptor that is not among `inherited`. Such a descriptor may belong to Node.js, so
 * that a read would block forever, and a write would corrupt its event loop.
 */
export function namesClosedDescriptor(path: string, inherited: readonly number[] | null): boolean {
  const fd = Number(/^\/(?:dev|proc\/self)\/fd\/(\d+)$/.exec(path)?.[1] ?? 0);
  return fd > 2 && inherited !== null && !inherited.includes(fd);
}
