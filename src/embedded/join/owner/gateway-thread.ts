/**
 * The gateway: a thread of the owner that relays the transactions of joined processes from their sockets to a pair of
 * rings. The server's thread blocks during a transaction, so it needs the gateway if one of the two processes cannot
 * poll sockets (src/env/descriptors/polled-socket.ts).
 */
import net from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import { Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { systemScheduler } from '../../../../native-free-shm/sync/scheduler.ts';
import { type ChannelListener, Channels } from '../../attach/channels.ts';
import { SLOT, type SlotMemory, transactionBellOf } from '../../attach/link-memory.ts';
import { relayChannel } from '../channel-socket.ts';
import { nextMessage, type ToOwner } from '../ipc-messages.ts';
import { gatewayLocation, IpcPath, type JournalLocation } from '../ipc-path.ts';

/** The `workerData` of the gateway thread. */
export interface GatewayData {
  readonly location: JournalLocation;
  /** A connection must present this token first. */
  readonly token: string;
  readonly slot: SlotMemory;
}

const NOT_RELAYED: ChannelListener = { onBytes() {}, onSent() {}, onClosed() {} };

/**
 * Starts listening, then posts a message to `owner`. Any message from `owner` closes all sockets, which lets the thread
 * exit. Rejects with system errors.
 */
export async function runGateway(owner: MessagePort, { location, token, slot }: GatewayData): Promise<void> {
  const channels: Channels = new Channels({
    input: slot.transactionReplies,
    output: slot.transactionRequests,
    bell: transactionBellOf(slot),
    accept: (channel) => channels.close(channel),
  });
  const sockets = new Set<net.Socket>();
  const listener = net.createServer(async (socket) => {
    sockets.add(socket);
    socket.on('error', () => socket.destroy()).on('close', () => sockets.delete(socket));
    const message = await nextMessage<ToOwner>(socket);
    const isAdmitted = message?.kind === 'transactions' && message.token === token && !socket.destroyed;
    const channel = isAdmitted ? channels.open(NOT_RELAYED) : null;
    if (channel === null) return socket.destroy();
    relayChannel(channels, channel, socket);
    socket.resume();
  });
  const path = new IpcPath(gatewayLocation(location));
  try {
    await path.listen(listener);
  } catch (error) {
    path.close();
    throw error;
  }
  // After `listen`, an error means that an accept failed. Ignore it: the joined process also sees the failure and
  // reconnects.
  listener.on('error', () => {});
  const doorbell = new Doorbell(new Int32Array(slot.words), SLOT.loopBell);
  doorbell.listen(() => channels.poll(), systemScheduler);
  owner.once('message', () => {
    // Drain the ring first, because it may still contain the reply to a final commit.
    while (channels.poll());
    doorbell.close();
    listener.close();
    path.close();
    for (const socket of sockets) socket.destroy();
  });
  owner.postMessage('listening');
}
