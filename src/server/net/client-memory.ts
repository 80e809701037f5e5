/**
 * Implements maxmemory-clients: closes the connections that use the most memory while the total of all connections
 * exceeds the limit.
 */
import type { ClientRecords } from '../../engine/stats/client-records.ts';

/** The delay before the next attempt if no connection could be closed. An attempt reads all client records. */
const RETRY_MS = 100;

/** Enforces maxmemory-clients across the connections of all workers. Each worker has its own instance. */
export class ClientMemory {
  private maxBytes = 0;
  private readonly records: ClientRecords;
  private readonly close: (record: number, id: number) => void;
  private nextMs = 0;

  /** `close` must close a connection, which may belong to any worker. Its client record is already marked as killed. */
  constructor(records: ClientRecords, close: (record: number, id: number) => void) {
    this.records = records;
    this.close = close;
  }

  /** Sets the limit and enforces it at once. A limit of 0 means none. */
  setLimit(bytes: number, nowMs: number): void {
    if (bytes === this.maxBytes) return;
    this.maxBytes = bytes;
    this.nextMs = 0;
    this.enforce(nowMs);
  }

  /**
   * Closes the largest connections if the total is over the limit. Call it after the memory of a connection has grown.
   */
  enforce(nowMs: number): void {
    if (this.maxBytes === 0) return;
    if (nowMs < this.nextMs || this.records.totalBytes() <= this.maxBytes) return;
    const victims = this.records.evictLargest(this.maxBytes);
    for (const { record, id } of victims) this.close(record, id);
    if (victims.length === 0) this.nextMs = nowMs + RETRY_MS;
  }
}
