/** Joins the two ends of a connection without TCP: in one thread, or over a MessagePort (pipe-messages.ts). */
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Session } from '../../engine/api/session/session.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { SharedClock } from '../shared-clock.ts';
import type { OpenLink, ToClient, ToServer } from './pipe-messages.ts';
import { PipeSocket } from './pipe-socket.ts';

/** Links a client to a server in the same thread. `prepare` gets the session before its first command. */
export function linkInThread(worker: WorkerThread, prepare?: (session: Session) => void): OpenLink {
  return (receive) => {
    // The client's code must not run inside the server. A promise defers it, because no library of fake timers replaces
    // promises.
    const send = (message: ToClient): void => void Promise.resolve(message).then(receive);
    const socket = new PipeSocket(worker, { send });
    if (socket.connection !== null) prepare?.(socket.connection.session);
    return { send: worker.host.guard((message: ToServer) => socket.receive(message), undefined) };
  };
}

/** Links a client to a server in another thread. `handOver` must bring the port to `servePort` there. */
export function linkOverPort(clock: SharedClock, handOver: (port: MessagePort) => void): OpenLink {
  return (receive) => {
    const { port1: port, port2: serverPort } = new MessageChannel();
    port.on('message', receive);
    // This also comes when the server's thread has ended.
    port.on('close', () => receive({ kind: 'close' }));
    // The server's thread keeps the process alive.
    port.unref();
    handOver(serverPort);
    return {
      send(message) {
        // The server's thread cannot see the fake timers, and the command must find their time.
        clock.beforeReading?.();
        post(port, message);
      },
    };
  };
}

/** Serves the client at the other end of a port. */
export function servePort(worker: WorkerThread, port: MessagePort): void {
  const socket = new PipeSocket(worker, {
    send: (message) => post(port, message),
    poll: () => receiveMessageOnPort(port)?.message,
  });
  const receive = worker.host.guard((message: ToServer) => socket.receive(message), undefined);
  port.on('message', receive);
  port.on('close', () => receive({ kind: 'close' }));
}

function post(port: MessagePort, message: ToServer): void {
  if (message.kind === 'close') port.close();
  else if (message.kind !== 'bytes') port.postMessage(message);
  else {
    // A view would be cloned with all the memory behind it.
    const bytes = new Uint8Array(message.bytes);
    port.postMessage({ kind: 'bytes', bytes }, [bytes.buffer]);
  }
}
