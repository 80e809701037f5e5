/**
 * A short-lived thread that detects stale directory locks by connecting to their Unix sockets (claims). See
 * src/env/file-lock.ts.
 */
import net from 'node:net';
import { workerData } from 'node:worker_threads';
import type { ClaimProbe } from '../src/env/file-lock.ts';

const { paths, dead } = workerData as ClaimProbe;
let open = paths.length;

for (const [i, path] of paths.entries()) {
  const socket = net.connect(path, () => socket.destroy());
  // Only these errors prove that there is no listener. A suspended process whose listen backlog is full causes EAGAIN.
  socket.on('error', ({ code }: NodeJS.ErrnoException) => {
    if (code === 'ECONNREFUSED' || code === 'ENOENT') Atomics.store(dead, i, 1);
  });
  socket.on('close', () => {
    if (--open > 0) return;
    Atomics.store(dead, paths.length, 1);
    Atomics.notify(dead, paths.length);
  });
}
