/**
 * Registers the keys that commands read, for clients with CLIENT TRACKING. One object per thread: the dispatcher sets the client of each
 * command, and the executor reports the keys that the command reads, under their latches.
 */
import { EVENT, type EventLog } from './event-log.ts';
import type { Listener } from './push-listener.ts';
import type { TrackingClients } from './tracking-clients.ts';

const NO_KEY = Buffer.alloc(0);

export class ReadTracking {
  private readonly clients: TrackingClients;
  private readonly log: EventLog;
  private readonly worker: number;
  private listener: Listener | null = null;
  /** The worker of the client whose reads are registered; -1: the running command registers none. */
  readerWorker = -1;
  /** Shared record of the client that sent the running command. */
  client = -1;
  /** The setting tracking-table-max-keys; 0: limited by the size of the table only. */
  maxKeys = 0;

  constructor(clients: TrackingClients, log: EventLog, worker: number) {
    this.clients = clients;
    this.log = log;
    this.worker = worker;
  }

  /** Called before a command of a client of this thread. */
  begin(listener: Listener, tracks: boolean): void {
    this.client = listener.record;
    this.listener = listener;
    this.readerWorker = tracks ? this.worker : -1;
  }

  /** Called before a command of another worker's client. That worker has called remember() for its keys. */
  beginForwarded(record: number, worker: number, tracks: boolean): void {
    this.client = record;
    this.listener = null;
    this.readerWorker = tracks ? worker : -1;
  }

  /** Called for each key of a command that a client of this thread sends to another worker. */
  remember(listener: Listener, hash: number, buf: Buffer, start: number, end: number): void {
    this.clients.remember(listener, hash, buf, start, end);
  }

  /** The running command reads a key. The thread holds the latch of its shard. */
  note(shard: number, hash: number, buf: Buffer, start: number, end: number): void {
    const { table } = this.clients;
    if (this.listener !== null) this.clients.remember(this.listener, hash, buf, start, end);
    if (table.isFull(shard)) this.evictFrom(shard);
    table.register(shard, hash, this.readerWorker);
  }

  /** Removes a key of this shard if there are too many tracked keys. False: there are not, or this shard has none. Needs its latch. */
  evict(shard: number): boolean {
    const { table } = this.clients;
    if (this.maxKeys === 0 || table.countOf(shard) === 0 || table.keys() <= this.maxKeys) return false;
    this.evictFrom(shard);
    return true;
  }

  private evictFrom(shard: number): void {
    const hash = this.clients.table.evict(shard);
    if (hash !== null) this.log.append(EVENT.invalidateRead, -1, hash, -1, NO_KEY, 0, 0);
  }
}
