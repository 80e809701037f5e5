/** A proxy between clients and a server that records every command. */
import net from 'node:net';
import type { Command } from '../../support/resp-client.ts';

export interface RecordedCommand {
  readonly connection: number;
  readonly command: Command;
}

/** Returns the complete commands in the bytes, and the start of an incomplete one as `rest`. */
function completeCommands(bytes: Buffer): { commands: Buffer[][]; rest: Buffer } {
  const commands: Buffer[][] = [];
  let start = 0;
  for (let at = 0; ; start = at) {
    const line = (): number => {
      const end = bytes.indexOf('\r\n', at, 'latin1');
      if (end < 0) return -1;
      const count = Number(bytes.toString('latin1', at + 1, end));
      at = end + 2;
      return count;
    };
    const words: Buffer[] = [];
    const count = line();
    while (words.length < count) {
      const length = line();
      if (length < 0 || at + length + 2 > bytes.length) break;
      words.push(bytes.subarray(at, at + length));
      at += length + 2;
    }
    if (count < 0 || words.length < count) return { commands, rest: bytes.subarray(start) };
    commands.push(words);
  }
}

export class CommandRecorder {
  readonly commands: RecordedCommand[] = [];
  private readonly server: net.Server;
  private readonly sockets = new Set<net.Socket>();
  private connections = 0;

  private constructor(target: number) {
    this.server = net.createServer((client) => this.pass(client, net.connect(target, '127.0.0.1')));
  }

  static async start(target: number): Promise<CommandRecorder> {
    const recorder = new CommandRecorder(target);
    await new Promise<void>((resolve) => recorder.server.listen(0, '127.0.0.1', resolve));
    return recorder;
  }

  get port(): number {
    return (this.server.address() as net.AddressInfo).port;
  }

  close(): void {
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private pass(client: net.Socket, server: net.Socket): void {
    const connection = this.connections++;
    let unread: Buffer = Buffer.alloc(0);
    client.on('data', (chunk: Buffer) => {
      const { commands, rest } = completeCommands(Buffer.concat([unread, chunk]));
      this.commands.push(...commands.map((command) => ({ connection, command })));
      unread = rest;
      server.write(chunk);
    });
    server.on('data', (chunk) => client.write(chunk));
    for (const [socket, other] of [
      [client, server],
      [server, client],
    ]) {
      this.sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        this.sockets.delete(socket);
        other.destroy();
      });
    }
  }
}
