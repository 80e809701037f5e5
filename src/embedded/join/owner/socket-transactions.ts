/** Carries the transactions of a joined process over a socket, which the server's thread polls during a transaction. */
import type net from 'node:net';
import { PolledSocket } from '../../../env/descriptors/polled-socket.ts';
import { socketFd } from '../../../server/net/node-internals/handles.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { TransactionCaller } from '../../attach/transaction-caller.ts';

/** The longest single wait. The caller may choose a timeout that poll(2) cannot represent. */
const MAX_WAIT_MS = 1000;

/** Serves a paused socket until it closes. Requires `canPollSockets`. See TransactionCaller for the parameters. */
export function serveTransactions(
  socket: net.Socket,
  worker: WorkerThread,
  name: string,
  mayBegin: () => boolean,
): void {
  const polled = new PolledSocket(socketFd(socket), (buf, start, end) => caller.onBytes(buf, start, end));
  const isClosed = (): boolean => polled.hasEnded || socket.readableEnded || !socket.writable;
  const caller = new TransactionCaller(worker, name, mayBegin, {
    isClosed,
    send(bytes, isLast) {
      if (isClosed()) return;
      // A caller begins a transaction only after it has read all that the event loop had to write.
      polled.send(bytes);
      if (isLast) for (const rest of polled.takeUnsent()) socket.write(rest);
    },
    awaitInput: (maxMs) => polled.poll(Math.min(maxMs, MAX_WAIT_MS)),
    close: () => socket.destroySoon(),
  });
  const serve = worker.host.guard(() => caller.serve(), false);
  socket.on('data', (bytes: Buffer) => {
    caller.onBytes(bytes, 0, bytes.length);
    serve();
  });
  socket.on('end', serve).on('close', serve).resume();
}
