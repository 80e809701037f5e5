/** The setting io-backend: chooses the transport of a worker. */
import { isBuiltin } from 'node:module';
import type { Host } from '../../env/host.ts';
import { IoUring, NoUringError } from '../../env/io-uring.ts';
import { fallbacksInUse } from './node-internals/fallbacks.ts';
import { NodeTransport } from './node-transport.ts';
import { ReadBuffer } from './socket-adoption.ts';
import type { Transport } from './transport.ts';
import { UringTransport } from './uring/uring-transport.ts';

/** Returns why this process cannot use io_uring, or null if it can. */
export function uringError(): string | null {
  try {
    new IoUring().close();
    return null;
  } catch (error) {
    if (error instanceof NoUringError) return error.message;
    throw error;
  }
}

/**
 * Returns true if `io-backend auto` should try io_uring. On another OS, or without `node:ffi`, there is
 * no attempt and no log message.
 */
export function mayHaveUring(): boolean {
  return process.platform === 'linux' && isBuiltin('node:ffi');
}

/**
 * Creates a worker's transport. If the process uses io_uring but this worker cannot set it up, calls `warn` and falls
 * back to Node.js sockets.
 */
export function createTransport(
  host: Host,
  { usesUring, staticReader }: { usesUring: boolean; staticReader: boolean | null },
  warn: (text: string) => void,
): Transport {
  if (staticReader === false) fallbacksInUse.add('data-events');
  const nodeTransport = new NodeTransport(host, staticReader ? ReadBuffer.get() : null);
  try {
    return usesUring ? new UringTransport(host, nodeTransport) : nodeTransport;
  } catch (error) {
    if (!(error instanceof NoUringError)) throw error;
    warn(`A worker serves its clients without io_uring: ${error.message}`);
    return nodeTransport;
  }
}
