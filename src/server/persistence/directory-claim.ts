/**
 * Ensures that one server at a time uses a data set. The server listens on an abstract Unix socket whose name contains the directory.
 * Only one process of a machine can have that name; it needs no file and disappears with the process. Servers in other network
 * namespaces, or on other machines with a shared disk, are not detected.
 */
import { mkdirSync, statSync } from 'node:fs';
import net from 'node:net';
import { basename } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Host } from '../../env/host.ts';
import type { DataSetLocation } from '../../storage/files/data-set.ts';
import { CLAIMS, PROCESS } from '../../storage/shard/shared-memory.ts';

/** Why the journal files cannot be used where `isClaimed` is false. */
export const ELSEWHERE = 'the journal is in another directory, because the setting dir has changed since';

/** The sockets of the claims. They stay open until their servers end. */
const held = new Set<net.Server>();

/** Returns the name of the socket. Two paths to the same directory give the same name. */
function nameOf({ parent, directory }: Pick<DataSetLocation, 'parent' | 'directory'>): string {
  mkdirSync(parent, { recursive: true });
  const { dev, ino } = statSync(parent, { bigint: true });
  return `skein:${dev}:${ino}:${basename(directory)}`;
}

/** Claims a directory unless this process has it already. Returns null, or why it cannot. `process` holds the shared PROCESS words. */
export function claimOnce(process: Int32Array, location: DataSetLocation, host: Host): string | null {
  const number = claimNumber(location);
  if (!process.subarray(PROCESS.claims, PROCESS.claims + CLAIMS).includes(number)) {
    const errorText = claimDirectory(location, host);
    if (errorText !== null) return errorText;
  }
  noteClaim(process, number);
  return null;
}

/** Notes for all threads that this process has claimed a directory, and now uses it. Beyond CLAIMS directories it is only noted as used. */
export function noteClaim(process: Int32Array, number: number): void {
  for (let at = PROCESS.claims; at < PROCESS.claims + CLAIMS; at++) {
    const there = Atomics.compareExchange(process, at, 0, number);
    if (there === 0 || there === number) break;
  }
  process[PROCESS.claimedDirectory] = number;
}

/** Returns true if this is the directory that the process uses now. Its journal, if any, is there. */
export function isClaimed(process: Int32Array, location: DataSetLocation): boolean {
  return process[PROCESS.claimedDirectory] === claimNumber(location);
}

/** Returns the number that identifies a directory in shared memory. It is never 0. */
export function claimNumber(location: DataSetLocation): number {
  return crc32(nameOf(location)) | 1;
}

/** Claims a directory until the server ends. Returns null, or why it cannot. */
export function claimDirectory(
  location: Pick<DataSetLocation, 'parent' | 'directory'>,
  host: Pick<Host, 'atExit'>,
): string | null {
  if (process.platform !== 'linux') return null;
  const server = net.createServer((socket) => socket.destroy());
  server.unref();
  // `listen` takes the name before it returns; its error event comes later.
  server.on('error', () => {});
  server.listen(`\0${nameOf(location)}`);
  if (!server.listening)
    return `The data in ${location.directory} are in use by another server. Stop it, or choose another dir.`;
  held.add(server);
  host.atExit(() => {
    held.delete(server);
    server.close();
  });
  return null;
}
