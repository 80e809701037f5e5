/** The setting maxmemory-clients: closes the largest connections while all connections together use more memory. */
import type { ClientRecords } from '../../engine/stats/client-records.ts';

/** If no connection can be closed, the next attempt waits this long: it reads all records. */
const RETRY_MS = 100;

export class ClientMemory {
  private maxBytes = 0;
  private readonly records: ClientRecords;
  private readonly close: (record: number, id: number) => void;
  private nextMs = 0;

  /** `close`: ends a connection of any worker, which is marked already. */
  constructor(records: ClientRecords, close: (record: number, id: number) => void) {
    this.records = records;
    this.close = close;
  }

  /** 0 = no limit. */
  setLimit(bytes: number, nowMs: number): void {
    if (bytes === this.maxBytes) return;
    this.maxBytes = bytes;
    this.nextMs = 0;
    this.enforce(nowMs);
  }

  /** Call it after the memory of connections has grown. */
  enforce(nowMs: number): void {
    if (this.maxBytes === 0) return;
    if (nowMs < this.nextMs || this.records.totalBytes() <= this.maxBytes) return;
    const victims = this.records.evictLargest(this.maxBytes);
    for (const { record, id } of victims) this.close(record, id);
    if (victims.length === 0) this.nextMs = nowMs + RETRY_MS;
  }
}
