/** A proxy between MIGRATE and its target that holds back RESTORE, so a test controls how long keys are in transit. */
import { once } from 'node:events';
import net from 'node:net';

export class HeldLine {
  port = 0;
  /** Resolves when the first RESTORE has arrived. */
  readonly reached: Promise<void>;
  private readonly listener: net.Server;
  private readonly sockets: net.Socket[] = [];
  private held: { source: net.Socket; target: net.Socket; bytes: Buffer } | null = null;

  private constructor(targetPort: number) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.reached = promise;
    this.listener = net.createServer((source) => {
      const target = net.connect(targetPort, '127.0.0.1');
      for (const socket of [source, target]) this.sockets.push(socket.on('error', () => {}));
      target.pipe(source);
      source.on('data', (bytes: Buffer) => {
        if (this.held !== null || !bytes.includes('RESTORE')) return void target.write(bytes);
        this.held = { source: source.pause(), target, bytes };
        resolve();
      });
    });
  }

  static async to(targetPort: number): Promise<HeldLine> {
    const line = new HeldLine(targetPort);
    await once(line.listener.listen(0, '127.0.0.1'), 'listening');
    line.port = (line.listener.address() as net.AddressInfo).port;
    return line;
  }

  release(): void {
    const { source, target, bytes } = this.held!;
    target.write(bytes);
    source.resume();
  }

  /** Lets the target run the commands, then breaks the connection before the replies are delivered. */
  loseReplies(): void {
    const { source, target } = this.held!;
    target
      .unpipe()
      .once('data', () => source.destroy())
      .resume();
    this.release();
  }

  close(): void {
    this.listener.close();
    for (const socket of this.sockets) socket.destroy();
  }
}
