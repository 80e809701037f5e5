/**
 * The server's end of the link to one attached thread. Each channel is an ordinary connection, so all rules for clients
 * apply to it.
 */
import type { Connection } from '../../server/net/connection.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { type Channel, Channels } from './channels.ts';
import { bellOf, type SlotMemory } from './link-memory.ts';
import { ReadCollector } from './read-reports.ts';
import { TransactionServer } from './transaction-server.ts';

const TOO_MANY_CLIENTS = Buffer.from('-ERR max number of clients reached\r\n');

/** Runs on the server's thread. The attached thread's requests run only when `poll` is called. */
export class ServedThread {
  readonly slot: SlotMemory;
  readonly reads: ReadCollector;
  private readonly worker: WorkerThread;
  private readonly name: string;
  private readonly channels: Channels;
  private readonly transactions: TransactionServer;
  private readonly bell: { ring(): void };
  /**
   * The latest requests, all of one connection. They run as one batch, which shares a write to the journal and a
   * wake-up of the thread.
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
    this.transactions = new TransactionServer(worker, slot, name);
  }

  /** Runs what the thread has sent. Returns true if there is more. */
  poll(): boolean {
    this.reads.poll();
    const more = this.channels.poll();
    this.runGathered();
    return more;
  }

  /** Closes the connections of a dead thread. A request or transaction of which only a part has come never runs. */
  end(): void {
    this.channels.end();
    this.transactions.close(true);
    this.reads.collect();
  }

  /** Stops serving after the end of the server, and wakes the thread so that it notices. */
  abandon(): void {
    this.transactions.close(false);
    this.bell.ring();
  }

  private gather(connection: Connection, bytes: Buffer): void {
    if (connection !== this.gatheredFor) this.runGathered();
    this.gatheredFor = connection;
    // The ring uses its bytes again, and a connection may keep the buffer that it is given, or write into it.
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
      onClosed: () => {
        this.runGathered();
        connection.close();
      },
    };
  }
}
