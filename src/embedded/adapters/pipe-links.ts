/** Connects the two ends of an in-process connection, within one thread or over a MessagePort (pipe-messages.ts). */
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { hasStack } from '../../../native-free-shm/stack-check.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { SharedClock } from '../shared-clock.ts';
import type { OpenLink, ToClient, ToServer } from './pipe-messages.ts';
import { PipeSocket } from './pipe-socket.ts';

/** Links a client to a server on the same thread. `prepare` is called with the session before its first command. */
export function linkInThread(worker: WorkerThread, prepare?: (session: Session) => void): OpenLink {
  return (receive) => {
    // Defer delivery, because client code must not run on the server's call stack. Use a promise, because no fake timer
    // library replaces promises.
    const send = (message: ToClient): void => void Promise.resolve(message).then(receive);
    const socket = new PipeSocket(worker, { send });
    if (socket.connection !== null) prepare?.(socket.connection.session);
    return { send: withEnoughStack(worker.host.guard((message: ToServer) => socket.receive(message), undefined)) };
  };
}

/** Wraps `handle` so that a message, and every later one, waits for a microtask if the sender has too little stack. */
function withEnoughStack(handle: (message: ToServer) => void): (message: ToServer) => void {
  let waiting = 0;
  return (message) => {
    if (waiting === 0 && hasStack()) return handle(message);
    void Promise.resolve().then(() => {
      waiting--;
      handle(message);
    });
    waiting++;
  };
}

/**
 * Links a client to a server on another thread. `handOver` must transfer the port to that thread and pass it to
 * `servePort`.
 */
export function linkOverPort(clock: SharedClock, handOver: (port: MessagePort) => void): OpenLink {
  return (receive) => {
    const { port1: port, port2: serverPort } = new MessageChannel();
    port.on('message', receive);
    // 'close' is also emitted when the server's thread exits.
    port.on('close', () => receive({ kind: 'close' }));
    // The port need not keep the process alive, because the server's thread does.
    port.unref();
    handOver(serverPort);
    return {
      send(message) {
        // Publish the current fake time before sending, because the server's thread cannot read this thread's fake
        // timers.
        clock.beforeReading?.();
        post(port, message);
      },
    };
  };
}

/** Serves the application's client at the other end of a port. */
export function servePort(worker: WorkerThread, port: MessagePort): void {
  const socket = new PipeSocket(worker, {
    send: (message) => post(port, message),
    poll: () => receiveMessageOnPort(port)?.message,
  });
  socket.connection?.session.vouchFor();
  const receive = worker.host.guard((message: ToServer) => socket.receive(message), undefined);
  port.on('message', receive);
  port.on('close', () => receive({ kind: 'close' }));
}

function post(port: MessagePort, message: ToServer): void {
  if (message.kind === 'close') port.close();
  else if (message.kind !== 'bytes') port.postMessage(message);
  else {
    // Copy the bytes, because posting a view would clone its entire underlying ArrayBuffer.
    const bytes = new Uint8Array(message.bytes);
    port.postMessage({ kind: 'bytes', bytes }, [bytes.buffer]);
  }
}
