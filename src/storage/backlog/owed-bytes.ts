/** What the stream asks about the master's command when that has run. */
export interface OwingClient {
  /** The master's database behind the command. */
  readonly db: number;
  /** The command was not applied, so the offset must stay before it. */
  readonly hasFailed: boolean;
}

/** On a replica: the command of the master that is running. Its change and its bytes in the stream become visible together. */
export class OwedBytes {
  /** Null: there is none. */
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
