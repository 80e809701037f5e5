/** Runs the PSYNC client on a Node.js stream, for a program that only stores what it receives. */

import type { Duplex } from 'node:stream';
import type { FileSystem } from '../../env/file-system.ts';
import { closeQuietly, OPEN, writeAllParts } from '../../env/files.ts';
import {
  type Dialogue,
  introduce,
  LinkError,
  type LinkInput,
  type PsyncReply,
  psync,
  SnapshotReceiver,
  type StreamPoint,
  takeLine,
  type Words,
} from '../../features/replication/psync-client.ts';
import { frameOf } from '../../resp/request-frame.ts';

/** A backup or a restore cannot continue. The message is meant for the operator, and contains no password. */
export class BackupError extends Error {}

/** Returns the result of `parse`, and converts its LinkError to a BackupError. */
function parsed<T>(parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof LinkError ? new BackupError(`The source sends no data: ${error.message}`) : error;
  }
}

/** One connection. All asynchronous methods throw BackupError if it fails, or if the server refuses. */
export class SyncLink implements LinkInput {
  private readonly stream: Duplex;
  private readonly user: string;
  private readonly password: string;
  private readonly chunks: AsyncIterator<Buffer>;
  private input: Buffer = Buffer.alloc(0);

  /** See `introduce` for `user` and `password`. */
  constructor(stream: Duplex, user: string, password: string) {
    this.stream = stream;
    this.user = user;
    this.password = password;
    this.chunks = stream[Symbol.asyncIterator]();
    // The next read reports the error.
    stream.on('error', () => {});
  }

  /** Closes the connection. A pending read fails with `reason`. */
  close(reason = 'it was closed'): void {
    this.stream.destroy(new Error(reason));
  }

  /** Asks for only a snapshot, which `receiveSnapshot` must then read. Returns the snapshot's position. */
  requestSnapshot(): Promise<StreamPoint> {
    return this.requestStream(null, ['rdb-only', 1]);
  }

  /** Asks for the stream from `from` on. If the server cannot continue there, it sends a snapshot first. */
  async requestStream(from: StreamPoint | null, ...options: Words[]): Promise<PsyncReply> {
    const [refusal] = await this.talk(introduce(this.user, this.password, [...options, ['capa', 'archive']]));
    if (refusal !== undefined) throw new BackupError(`The source has refused REPLCONF: ${refusal.slice(1)}`);
    return this.talk(psync(from));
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
    const write = (bytes: Buffer): number => {
      if (bytes.length > 0) writeAllParts(files, fd, [bytes], receiver.received);
      progress(receiver.received + bytes.length, receiver.total);
      return bytes.length;
    };
    const receiver = parsed(() => new SnapshotReceiver(header, () => ({ write, complete() {}, abandon() {} })));
    const fd = files.open(path, OPEN.create);
    try {
      while (!receiver.take(this)) await this.receive();
      await files.inPool.syncData(fd);
    } finally {
      closeQuietly(files, fd);
    }
  }

  /** Tells the server how much of the stream is stored. After a diskless transfer, this also starts the stream. */
  acknowledge(offset: number): void {
    this.stream.write(frameOf(['REPLCONF', 'ACK', offset]));
  }

  /** Sends the empty line with which a replica shows that it is alive while it loads its snapshot. */
  keepAlive(): void {
    this.stream.write('\n');
  }

  /** Returns the next bytes of the stream. */
  async read(): Promise<Buffer> {
    if (this.input.length === 0) await this.receive();
    const { input } = this;
    this.consume(input.length);
    return input;
  }

  unread(): Buffer {
    return this.input;
  }

  consume(bytes: number): void {
    this.input = this.input.subarray(bytes);
  }

  /** Waits for more input. */
  private async receive(): Promise<void> {
    const { done, value } = await this.chunks.next().catch((error: Error) => {
      throw new BackupError(`The connection to the source has failed: ${error.message}`);
    });
    if (done) throw new BackupError('The source has closed the connection');
    this.input = this.input.length === 0 ? value : Buffer.concat([this.input, value]);
  }

  private async talk<Result>(dialogue: Dialogue<Result>): Promise<Result> {
    for (let line = ''; ; line = await this.readLine()) {
      const step = parsed(() => dialogue.next(line));
      if (step.done) return step.value;
      for (const command of step.value) this.stream.write(frameOf(command));
    }
  }

  private async readLine(): Promise<string> {
    for (; ; await this.receive()) {
      const line = parsed(() => takeLine(this));
      if (line !== null) return line;
    }
  }
}
