/** A replica that records every byte from its master, and sends only what a test tells it to. */
import net from 'node:net';
import { decodeReply, replyEnd } from '../../support/reply-reader.ts';
import { type Command, frame } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';

const WITHIN_MS = 30_000;
const HEADER = /^\+OK\r\n\n*\+FULLRESYNC ([0-9a-f]{40}) (\d+)\r\n\n*\$(?:EOF:(.{40})|(\d+))\r\n/;

export interface ReceivedSnapshot {
  id: string;
  offset: number;
  isDiskless: boolean;
  /** The snapshot as a latin1 string. */
  rdb: string;
}

export class FakeReplica {
  readonly socket: net.Socket;
  /** The received bytes that have not been consumed yet, as a latin1 string. */
  unread = '';

  /** Requests a full sync. `options` are extra arguments for REPLCONF. */
  constructor(port: number, ...options: string[]) {
    this.socket = net.connect(port, '127.0.0.1').on('error', () => {});
    this.socket.on('data', (bytes) => (this.unread += bytes.toString('latin1')));
    this.send('REPLCONF', 'capa', 'eof', 'capa', 'psync2', ...options);
    this.send('PSYNC', '?', '-1');
  }

  sendBytes(text: string): void {
    this.socket.write(text);
  }

  send(...command: Command): void {
    this.socket.write(frame(command));
  }

  async takeSnapshot(): Promise<ReceivedSnapshot> {
    await waitUntil('the header of the snapshot', () => HEADER.test(this.unread), WITHIN_MS);
    const [header, id, offset, mark = '', length] = HEADER.exec(this.unread)!;
    const end = (): number => (mark === '' ? header.length + Number(length) : this.unread.indexOf(mark, header.length));
    await waitUntil('the end of the snapshot', () => end() >= 0 && end() <= this.unread.length, WITHIN_MS, 20);
    const rdb = this.unread.slice(header.length, end());
    this.unread = this.unread.slice(end() + mark.length);
    return { id, offset: Number(offset), isDiskless: mark !== '', rdb };
  }

  /** Returns the next `count` commands of the replication stream, each as its arguments joined by spaces. */
  async takeCommands(count: number): Promise<string[]> {
    const commands: string[] = [];
    const bytes = (): Buffer => Buffer.from(this.unread, 'latin1');
    while (commands.length < count) {
      await waitUntil(`a command after: ${commands.join(', ')}`, () => replyEnd(bytes(), 0) > 0, WITHIN_MS);
      const end = replyEnd(bytes(), 0);
      commands.push((decodeReply(bytes().subarray(0, end)) as string[]).join(' '));
      this.unread = this.unread.slice(end);
    }
    return commands;
  }

  closed(): Promise<void> {
    return waitUntil('the master closes the connection', () => this.socket.destroyed, WITHIN_MS);
  }
}
