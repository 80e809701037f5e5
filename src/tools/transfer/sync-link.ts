/** The replica's side of the replication protocol, for a program that only stores what it receives. */

import type { Duplex } from 'node:stream';
import type { FileSystem } from '../../env/file-system.ts';
import { closeQuietly, OPEN, writeAllParts } from '../../env/files.ts';
import { LF } from '../../resp/ascii.ts';
import { frameText } from '../../resp/request-frame.ts';

const NO_BYTES = Buffer.alloc(0);
const MAX_LINE_BYTES = 64 * 1024;
/** Valkey writes its snapshot for the version that a replica announces, and fails for data that the version lacks. */
const VALKEY_VERSION = '9.0.0';

/** A backup or a restore cannot continue. The message is meant for the operator, and contains no password. */
export class BackupError extends Error {}

/** A position in a replication history: the stream `id` has `offset` bytes before it. */
export interface StreamPoint {
  readonly id: string;
  readonly offset: number;
}

/** The answer to PSYNC. */
export interface SyncStart extends StreamPoint {
  /** True if a snapshot follows. */
  readonly isFull: boolean;
  /** The major version of the Redis server whose records a Skein server passes on, or 0. */
  readonly origin: number;
}

/** One connection. All asynchronous methods throw BackupError if it fails, or if the server refuses. */
export class SyncLink {
  private readonly stream: Duplex;
  private readonly chunks: AsyncIterator<Buffer>;
  private unread: Buffer = NO_BYTES;

  constructor(stream: Duplex) {
    this.stream = stream;
    this.chunks = stream[Symbol.asyncIterator]();
    // The next read reports the error.
    stream.on('error', () => {});
  }

  /** Closes the connection. A pending read fails with `reason`. */
  close(reason = 'it was closed'): void {
    this.stream.destroy(new Error(reason));
  }

  /** Authenticates. `user` and `password` are byte strings, and empty if there are none. */
  async logIn(user: string, password: string): Promise<void> {
    if (password === '' && user === '') return;
    // The reply is not shown, because a server without AUTH would repeat the password in its error.
    const reply = await this.ask('AUTH', ...(user === '' ? [] : [user]), password);
    if (reply.startsWith('-')) throw new BackupError(`The source has refused AUTH: ${reply.slice(1).split(' ')[0]}`);
  }

  /** Asks for only a snapshot, which `receiveSnapshot` must then read. Returns the snapshot's position. */
  async requestSnapshot(): Promise<StreamPoint> {
    await this.configure('rdb-only', '1');
    return this.requestStream(null);
  }

  /** Asks for the stream from `from` on. If the server cannot continue there, it sends a snapshot first. */
  async requestStream(from: StreamPoint | null): Promise<SyncStart> {
    await this.configure('capa', 'eof', 'capa', 'psync2');
    await this.configure('capa', 'skein', 'capa', 'dialect', 'capa', 'origin', 'capa', 'archive');
    // Redis replies with an error.
    await this.ask('REPLCONF', 'version', VALKEY_VERSION);
    const line = await this.ask('PSYNC', from?.id ?? '?', String(from === null ? -1 : from.offset + 1));
    const origin = Number(/ origin=(\d{1,3})$/.exec(line)?.[1] ?? 0);
    const full = /^\+FULLRESYNC (\w{40}) (\d{1,15})\b/.exec(line);
    if (full !== null) return { isFull: true, id: full[1], offset: Number(full[2]), origin };
    const partial = /^\+CONTINUE(?: (\w{40}))?/.exec(line);
    if (partial === null || from === null) throw new BackupError(`The source has refused PSYNC: ${line.slice(1)}`);
    return { isFull: false, id: partial[1] ?? from.id, offset: from.offset, origin };
  }

  /**
   * Writes the snapshot to the new file `path`, and syncs the file. Calls `progress` with the bytes so far, and with
   * their total or 0. Also throws system errors. The caller must remove the file after an error.
   */
  async receiveSnapshot(
    files: FileSystem,
    path: string,
    progress: (bytes: number, total: number) => void,
  ): Promise<void> {
    const header = await this.readLine();
    const [, mark, length = 0] = /^\$(?:EOF:(.{40})|(\d{1,15}))$/.exec(header) ?? [];
    if (mark === undefined && length === 0) throw new BackupError(`The source has sent no snapshot: ${header}`);
    const fd = files.open(path, OPEN.create);
    try {
      let size = 0;
      for await (const bytes of mark === undefined ? this.bytesUpTo(Number(length)) : this.bytesBefore(mark)) {
        if (bytes.length > 0) writeAllParts(files, fd, [bytes], size);
        size += bytes.length;
        progress(size, Number(length));
      }
      await files.inPool.syncData(fd);
    } finally {
      closeQuietly(files, fd);
    }
  }

  /** Tells the server how much of the stream is stored. After a diskless transfer, this also starts the stream. */
  acknowledge(offset: number): void {
    this.send('REPLCONF', 'ACK', String(offset));
  }

  /** Sends the empty line with which a replica shows that it is alive while it loads its snapshot. */
  keepAlive(): void {
    this.stream.write('\n');
  }

  /** Returns the next bytes. */
  async read(): Promise<Buffer> {
    const { unread } = this;
    this.unread = NO_BYTES;
    if (unread.length > 0) return unread;
    const { done, value } = await this.chunks.next().catch((error: Error) => {
      throw new BackupError(`The connection to the source has failed: ${error.message}`);
    });
    if (done) throw new BackupError('The source has closed the connection');
    return value;
  }

  private async *bytesUpTo(length: number): AsyncGenerator<Buffer> {
    for (let left = length; left > 0;) {
      const bytes = await this.read();
      this.unread = bytes.subarray(left);
      yield bytes.subarray(0, left);
      left -= bytes.length;
    }
  }

  private async *bytesBefore(mark: string): AsyncGenerator<Buffer> {
    // The last bytes are held back, because they may be the beginning of the mark.
    for (let held: Buffer = NO_BYTES; ;) {
      const bytes = Buffer.concat([held, await this.read()]);
      const at = bytes.indexOf(mark, 0, 'latin1');
      const end = at >= 0 ? at : Math.max(bytes.length - mark.length, 0);
      held = bytes.subarray(end);
      yield bytes.subarray(0, end);
      if (at < 0) continue;
      this.unread = held.subarray(mark.length);
      return;
    }
  }

  private async configure(...words: string[]): Promise<void> {
    const reply = await this.ask('REPLCONF', ...words);
    if (reply.startsWith('-')) throw new BackupError(`The source has refused REPLCONF: ${reply.slice(1)}`);
  }

  private send(...words: string[]): void {
    this.stream.write(Buffer.from(frameText(words), 'latin1'));
  }

  private ask(...words: string[]): Promise<string> {
    this.send(...words);
    return this.readLine();
  }

  /** Returns the next line that is not empty. A master sends empty lines while it prepares a snapshot. */
  private async readLine(): Promise<string> {
    for (let line = ''; line.length < MAX_LINE_BYTES;) {
      const bytes = await this.read();
      const end = bytes.indexOf(LF);
      line += bytes.toString('latin1', 0, end < 0 ? bytes.length : end);
      if (end < 0) continue;
      this.unread = bytes.subarray(end + 1);
      line = line.replace(/\r$/, '');
      if (line !== '') return line;
    }
    throw new BackupError('The source does not speak the replication protocol');
  }
}
