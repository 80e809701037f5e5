/** The server's end of the link to one attached thread. Each channel is an ordinary connection, so all rules for clients apply to it. */
import { Doorbell } from '../../../native-free-shm/doorbell.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { type Channel, Channels } from './channels.ts';
import { SLOT, type SlotMemory } from './link-memory.ts';
import { ReadCollector } from './read-reports.ts';

const TOO_MANY_CLIENTS = Buffer.from('-ERR max number of clients reached\r\n');

export class ServedThread {
  readonly slot: SlotMemory;
  readonly reads: ReadCollector;
  private readonly worker: WorkerThread;
  private readonly name: string;
  private readonly channels: Channels;
  private readonly bell: { ring(): void };

  /** CLIENT LIST shows `name` for the thread's connections. */
  constructor(worker: WorkerThread, slot: SlotMemory, name: string) {
    this.slot = slot;
    this.worker = worker;
    this.name = name;
    const words = new Int32Array(slot.words);
    const callBell = new Doorbell(words, SLOT.callBell);
    const loopBell = new Doorbell(words, SLOT.loopBell);
    this.bell = {
      ring() {
        callBell.ring();
        loopBell.ring();
      },
    };
    const accept = (channel: Channel): void => this.connect(channel);
    this.channels = new Channels({ input: slot.requests, output: slot.replies, bell: this.bell, accept });
    this.reads = new ReadCollector(slot, worker);
  }

  /** Runs what the thread has sent. Returns true if there is more. */
  poll(): boolean {
    this.reads.poll();
    return this.channels.poll();
  }

  /** Closes the connections of a dead thread. A request or transaction of which only a part has come never runs. */
  end(): void {
    this.channels.end();
    this.reads.collect();
  }

  wake(): void {
    this.bell.ring();
  }

  private connect(channel: Channel): void {
    const { channels, worker } = this;
    const socket = new SinkSocket({
      onReplies: (buf, start, end) => channels.send(channel, buf, start, end),
      onClosed: () => channels.close(channel),
    });
    const connection = worker.clients.openInProcess(socket);
    if (connection === null) {
      channels.send(channel, TOO_MANY_CLIENTS, 0, TOO_MANY_CLIENTS.length);
      return channels.close(channel);
    }
    const { session } = connection;
    makeOwnClient(session);
    session.name = this.name;
    worker.clientRecords.describe(session.record, { name: this.name });
    channel.listener = {
      // A connection may keep the buffer that it is given, or write into it.
      onBytes: (buf, start, end) => void connection.onBytes(Buffer.from(buf.subarray(start, end)), 0, end - start),
      onSent: (bytes) => socket.taken(bytes),
      onClosed: () => connection.close(),
    };
  }
}
