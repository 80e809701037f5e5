/** The state of the master's client, which StreamLog reads after the master's command has run. */
export interface MasterClientState {
  /** The database that the master's connection has selected after the command. */
  readonly db: number;
  /** True if the command was not applied, so the replication offset must not advance past it. */
  readonly hasFailed: boolean;
}

/**
 * The bytes of the master's command that a replica is currently executing. They are appended to the replica's own
 * stream so that they become visible together with the command's changes.
 */
export class PendingMasterCommand {
  /** The buffer with the command's bytes, or null if there is no command. */
  buf: Buffer | null = null;
  start = 0;
  end = 0;
  client: MasterClientState = { db: 0, hasFailed: false };

  set(buf: Buffer, start: number, end: number, client: MasterClientState): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.client = client;
  }

  clear(): void {
    this.buf = null;
  }
}
