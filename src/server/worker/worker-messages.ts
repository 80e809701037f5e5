/** A worker's handlers for the messages from the acceptor (`CoreToWorker`). */

import type { Server, Socket } from 'node:net';
import type { PortKind } from '../../config/listeners.ts';
import { listenUnix } from '../net/listener.ts';
import { MAX_DELIVERY_MS } from '../net/local-socket.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { CoreToWorker } from '../threads/thread-messages.ts';
import { endIfIdle } from './worker-end.ts';
import type { WorkerThread } from './worker-thread.ts';

/**
 * Returns the worker's handlers for the acceptor's messages, keyed by `kind`. Features add their own through
 * `WorkerPart.messages`.
 */
export function workerHandlers(worker: WorkerThread): MessageHandlers<CoreToWorker> {
  const { host, clients, dispatcher, loader, control, durability, doorbell, featureParts } = worker;
  let unixServer: Server | null = null;
  let stopping = false;
  /** True once the shutdown no longer waits for pending output, such as replies that are not durable yet. */
  let hurried = false;

  /**
   * Completes a stop: waits until all pending output is sent, then closes the connections and notifies the acceptor.
   */
  const finish = (): void => {
    // An element that another worker popped for a blocked client of this worker must still reach that client.
    const hasMessages = dispatcher.poll();
    // Do not wait for output if the disk has failed, because it would never become durable.
    const owesOutput = clients.owesOutput && !durability.diskBroken();
    if ((hasMessages || owesOutput) && !hurried) {
      host.soon(finish);
      return;
    }
    closeClients(host.clock.uptimeMs() + MAX_DELIVERY_MS);
  };

  /**
   * Closes the connections. The application's own connections first deliver their output, until the uptime `endMs`,
   * because a reply can contain a popped element, and no kernel buffer keeps it after the server has stopped.
   */
  const closeClients = (endMs: number): void => {
    clients.endAll();
    const isDelivering = clients.hasInProcessClients && !durability.diskBroken();
    if (isDelivering && host.clock.uptimeMs() < endMs) return void host.after(1, () => closeClients(endMs));
    for (const part of featureParts) part.stop?.();
    doorbell.close();
    control.send({ kind: 'stopped' });
  };

  const adoptOther = (socket: Socket, kind: PortKind): void => {
    const adopt = featureParts.map(({ ports }) => ports?.[kind]).find((one) => one !== undefined);
    if (adopt !== undefined) return adopt(socket);
    socket.destroy();
    worker.countFinished();
  };

  return {
    client: ({ socket, port, nodePort }) => {
      if (port === 'tcp') clients.adopt(socket, '', nodePort);
      else if (port === 'tls') clients.beginTls(socket, nodePort);
      else adoptOther(socket, port);
    },
    'move-clients': ({ orders }) => {
      for (const { id, to } of orders) clients.move(id, to);
    },
    'move-all-clients': ({ to }) => clients.moveAll(to),
    'client-arrives': ({ client }) => clients.unpack(client),
    'listen-unix': async (file) => {
      const accept = host.guard((socket: Socket) => clients.adopt(socket, file.path), undefined);
      try {
        const server = await listenUnix(worker.host, file, accept, (text) => control.logAt('warning', text));
        unixServer = server;
        host.atExit(() => server.close());
        control.send({ kind: 'listening' });
      } catch (error) {
        control.send({ kind: 'listen-failed', message: (error as Error).message });
      }
    },
    scan: ({ order }) => loader.scan(order),
    replay: (request) => loader.replay(request),
    'load-rdb': ({ path, keepsExpired, share, sumShare, shards }) =>
      loader.loadRdb(path, keepsExpired, share, sumShare, shards),
    'load-records': (request) => loader.loadRecords(request),
    answer: ({ session, reply, isLast }) => {
      control.answered(session, reply);
      const client = clients.find(session);
      if (client !== null && isLast) client.closeAfterReply = true;
      client?.peer?.complete(Buffer.from(reply, 'latin1'));
    },
    quiesce: () => {
      dispatcher.poll();
      control.send({ kind: 'quiet' });
    },
    'check-subscriptions': () => {
      clients.closeUnentitled();
      control.send({ kind: 'subscriptions-checked' });
    },
    'add-rings': ({ rings }) => {
      worker.rings.add(rings);
      control.send({ kind: 'rings-added' });
    },
    'check-ring': ({ to }) => {
      // During a slow script, report the ring as not empty, because the script may still produce a reply for that
      // worker.
      const isEmpty = !worker.slowScripts.isPolling && dispatcher.transport.isDelivered(to);
      control.send({ kind: 'ring-checked', isEmpty });
    },
    retire: () => endIfIdle(worker),
    stop: ({ now }) => {
      hurried = hurried || now;
      if (stopping) return;
      stopping = true;
      for (const { stopTimeoutMs } of featureParts)
        if (stopTimeoutMs !== undefined) host.after(stopTimeoutMs, () => (hurried = true));
      unixServer?.close();
      host.soon(finish);
    },
  };
}
