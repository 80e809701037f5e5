/**
 * A master that sends the bytes a test chooses. It handles the handshake, and hands the connection to the test at
 * PSYNC.
 */
import net from 'node:net';
import { Args } from '../../../src/resp/args.ts';
import { RequestReader } from '../../../src/resp/request-reader.ts';
import { RdbOutput } from '../../../src/storage/files/rdb/rdb-output.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';

export const HISTORY = 'a'.repeat(40);
export const MARK = 'm'.repeat(40);

/** Builds a snapshot with strings in database 0. */
export function snapshotOf(strings: Record<string, string>, libraries: string[] = []): Buffer {
  const pieces: Buffer[] = [];
  const output = new RdbOutput({ write: (bytes) => void pieces.push(Buffer.from(bytes)) }, false, true);
  for (const code of libraries) output.library(code);
  output.selectDb(0, Object.keys(strings).length, 0);
  for (const [key, value] of Object.entries(strings)) {
    output.out.byte(0);
    output.out.stringText(key);
    output.out.stringText(value);
  }
  output.end();
  return Buffer.concat(pieces);
}

export function numberedKeys(prefix: string, count: number): Record<string, string> {
  return Object.fromEntries(Array.from({ length: count }, (_, i) => [`${prefix}${i}`, prefix]));
}

export async function infoField(client: RespClient, name: string): Promise<string | undefined> {
  return new RegExp(`^${name}:(.*)\r$`, 'm').exec(String(await client.must('INFO')))?.[1];
}

export function infoBecomes(client: RespClient, name: string, value: string | number): Promise<void> {
  return waitUntil(`${name}:${value}`, async () => (await infoField(client, name)) === String(value));
}

export class ScriptedLink {
  readonly socket: net.Socket;
  /** The arguments of the replica's PSYNC. */
  request: string[] = [];
  /** The offset after the last command that was sent. */
  offset = 0;
  /** The offset in the replica's last ACK. */
  acked = -1;
  synced = -1;

  constructor(socket: net.Socket) {
    this.socket = socket;
  }

  /** Sends everything that precedes the snapshot bytes. Without `length`, MARK must follow the snapshot. */
  announce(id = HISTORY, length?: number): void {
    this.offset = 1000;
    this.socket.write(`+FULLRESYNC ${id} ${this.offset}\r\n\n$${length ?? `EOF:${MARK}`}\r\n`);
  }

  sendSnapshot(snapshot: Buffer, id = HISTORY): void {
    this.announce(id, snapshot.length);
    this.socket.write(snapshot);
  }

  async fullSync(snapshot: Buffer, id = HISTORY): Promise<this> {
    this.sendSnapshot(snapshot, id);
    await this.isAcked(this.offset);
    return this;
  }

  resume(id = HISTORY): void {
    this.offset = Number(this.request[1]) - 1;
    this.socket.write(`+CONTINUE ${id}\r\n`);
  }

  send(commands: readonly Command[]): void {
    const bytes = Buffer.concat(commands.map(frame));
    this.offset += bytes.length;
    this.socket.write(bytes);
  }

  /** Sends commands, and waits until the replica has run them. */
  async apply(...commands: Command[]): Promise<void> {
    this.send(commands);
    const { offset } = this;
    this.send([['REPLCONF', 'GETACK', '*']]);
    await this.isAcked(offset);
  }

  isAcked(offset = this.offset): Promise<void> {
    return waitUntil(`ACK ${offset}`, () => this.acked >= offset);
  }
}

export class ScriptedMaster {
  /** If not empty, the reply to HELLO identifies this master as Redis of this version. */
  version = '';
  private readonly server = net.createServer({ noDelay: true }, (socket) => this.serve(new ScriptedLink(socket)));
  private readonly waiting: ScriptedLink[] = [];

  async listen(): Promise<this> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return this;
  }

  get address(): [string, number] {
    return ['127.0.0.1', (this.server.address() as net.AddressInfo).port];
  }

  /** Returns the next connection that has sent PSYNC. */
  async next(): Promise<ScriptedLink> {
    await waitUntil('PSYNC', () => this.waiting.length > 0);
    return this.waiting.shift()!;
  }

  close(): void {
    this.server.close();
  }

  private serve(link: ScriptedLink): void {
    const args = new Args();
    let input = Buffer.alloc(0);
    link.socket.on('error', () => {});
    link.socket.on('data', (bytes: Buffer) => {
      input = Buffer.concat([input, bytes]);
      while (input.length > 0) {
        const end = new RequestReader().read(input, 0, input.length, args);
        if (end < 0) return;
        if (args.count > 0)
          this.answer(
            link,
            Array.from({ length: args.count }, (_, i) => args.text(i)),
          );
        input = input.subarray(end);
      }
    });
  }

  private answer(link: ScriptedLink, [name, ...words]: string[]): void {
    if (name === 'PSYNC') {
      link.request = words;
      this.waiting.push(link);
    } else if (words[0] === 'ACK')
      [link.acked, link.synced] = [Number(words[1]), words[2] === 'FACK' ? Number(words[3]) : -1];
    else if (name === 'HELLO' && this.version !== '')
      link.socket.write(frame(['server', 'redis', 'version', this.version]));
    else link.socket.write('+OK\r\n');
  }
}
