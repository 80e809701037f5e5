/**
 * The server end of the link to one attached thread. Each channel is an ordinary client connection, so all client rules
 * and limits apply to it.
 */
import type { Connection } from '../../server/net/connection.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { type Channel, Channels } from './channels.ts';
import { bellOf, type SlotMemory } from './link-memory.ts';
import { ReadCollector } from './read-reports.ts';
import { RingTransactions } from './ring-transactions.ts';

const TOO_MANY_CLIENTS = Buffer.from('-ERR max number of clients reached\r\n');

/** Serves one attached thread on the server's thread. Its requests are executed only when `poll` is called. */
export class ServedThread {
  readonly slot: SlotMemory;
  readonly reads: ReadCollector;
  private readonly worker: WorkerThread;
  private readonly name: string;
  private readonly channels: Channels;
  private readonly transactions: RingTransactions;
  private readonly bell: { ring(): void };
  /**
   * Buffered request bytes, all for the connection `gatheredFor`. They run as one quantum, which needs only one journal
   * write and one wake-up of the attached thread.
   */
  private gathered: Buffer[] = [];
  private gatheredFor: Connection | null = null;

  /** CLIENT LIST shows `name` for the thread's connections. */
  constructor(worker: WorkerThread, slot: SlotMemory, name: string) {
    this.slot = slot;
    this.worker = worker;
    this.name = name;
    this.bell = bellOf(slot);
    const accept = (channel: Channel): void => this.connect(channel);
    this.channels = new Channels({ input: slot.requests, output: slot.replies, bell: this.bell, accept });
    this.reads = new ReadCollector(slot, worker, name);
    this.transactions = new RingTransactions(worker, slot, name);
  }

  /** Executes the requests that the thread has sent. Returns true if more input may be pending. */
  poll(): boolean {
    this.reads.poll();
    const more = this.channels.poll();
    this.runGathered();
    return more;
  }

  /** Closes the connections of a terminated thread. A partially received request or transaction is never executed. */
  end(): void {
    this.channels.end();
    this.transactions.close(true);
    this.reads.collect();
  }

  /** Stops serving because the server has stopped, and wakes the attached thread so that it detects this. */
  abandon(): void {
    this.transactions.close(false);
    this.bell.ring();
  }

  private gather(connection: Connection, bytes: Buffer): void {
    if (connection !== this.gatheredFor) this.runGathered();
    this.gatheredFor = connection;
    // Copy the bytes, because the ring reuses its memory, and a connection may retain or modify its input buffer.
    this.gathered.push(Buffer.from(bytes));
  }

  private runGathered(): void {
    const { gathered, gatheredFor } = this;
    if (gatheredFor === null) return;
    this.gathered = [];
    this.gatheredFor = null;
    const bytes = gathered.length === 1 ? gathered[0] : Buffer.concat(gathered);
    gatheredFor.onBytes(bytes, 0, bytes.length);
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
    makeOwnClient(connection.session, this.name);
    channel.listener = {
      onBytes: (buf, start, end) => this.gather(connection, buf.subarray(start, end)),
      onSent: (bytes) => socket.taken(bytes),
      onHalfClosed: () => {
        this.runGathered();
        connection.onEnd();
      },
      onClosed: () => {
        this.runGathered();
        connection.close();
      },
    };
  }
}
