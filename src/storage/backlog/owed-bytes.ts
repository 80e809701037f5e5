/** What the stream asks about the master's command when that has run. */
export interface OwingClient {
  /** The master's database after the command. */
  readonly db: number;
  /** True if the command was not applied, so the offset must stay before it. */
  readonly hasFailed: boolean;
}

/** The master's command that a replica is running. Its change and its bytes in the stream become visible together. */
export class OwedBytes {
  /** The buffer with the command's bytes, or null if there is no command. */
  buf: Buffer | null = null;
  start = 0;
  end = 0;
  client: OwingClient = { db: 0, hasFailed: false };

  set(buf: Buffer, start: number, end: number, client: OwingClient): void {
    this.buf = buf;
    this.start = start;
    this.end = end;
    this.client = client;
  }

  clear(): void {
    this.buf = null;
  }
}
