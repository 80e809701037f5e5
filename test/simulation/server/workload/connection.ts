/** A client's RESP connection on the simulated network. */
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, replyEnd } from '../../../support/reply-reader.ts';
import type { Departure } from '../plan.ts';
import type { Run } from '../run.ts';
import { PORT } from '../server.ts';
import type { Endpoint } from '../world/network.ts';

const CLIENT_IP = '192.0.2.100';
const PUSH = 0x3e;

export interface ConnectionListener {
  onReply(bytes: Buffer): void;
  onPush?(bytes: Buffer): void;
  /** Called if the server has closed or refused the connection. */
  onClose(): void;
}

export class Connection {
  readonly endpoint: Endpoint;
  private readonly run: Run;
  private readonly listener: ConnectionListener;
  private input = Buffer.alloc(0);
  private stalls = 0;

  constructor(run: Run, ip: string, listener: ConnectionListener) {
    this.run = run;
    this.listener = listener;
    this.endpoint = run.network.connect(CLIENT_IP, { ip, port: PORT });
    this.endpoint.onChange = () => run.loop.post(() => this.receive());
  }

  send(commands: readonly Words[]): void {
    const frame = (words: Words) =>
      `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
    this.endpoint.write(Buffer.from(commands.map(frame).join(''), 'latin1'));
  }

  stall(ms: number): void {
    this.stalls++;
    this.run.loop.after(ms, () => {
      this.stalls--;
      this.receive();
    });
  }

  /** After a half-close, the replies still arrive. */
  close(how: Departure = 'close'): void {
    if (how === 'half-close') this.endpoint.shutDown();
    else if (how === 'vanish') this.endpoint.forget();
    else this.endpoint.close(how === 'reset' || this.endpoint.hasInput);
  }

  private receive(): void {
    const { endpoint, listener } = this;
    if (endpoint.isClosed || this.stalls > 0) return;
    const bytes = endpoint.read(Infinity);
    this.run.history.hash.update(bytes);
    const input = Buffer.concat([this.input, bytes]);
    let start = 0;
    for (let end: number; !endpoint.isClosed && (end = replyEnd(input, start)) >= 0; start = end) {
      if (input[start] === PUSH) listener.onPush?.(input.subarray(start, end));
      else listener.onReply(input.subarray(start, end));
    }
    this.input = input.subarray(start);
    if (endpoint.isClosed || (endpoint.error === null && !endpoint.hasInputEnded)) return;
    endpoint.close();
    listener.onClose();
  }
}

/**
 * Runs commands on a new RESP3 connection. Resolves with their replies, or with null if the connection ends or
 * `timeoutMs` pass first.
 */
export function callAll(run: Run, ip: string, commands: readonly Words[], timeoutMs: number): Promise<Reply[] | null> {
  return new Promise((resolve) => {
    const replies: Reply[] = [];
    const end = (result: Reply[] | null): void => {
      cancel();
      connection.close();
      resolve(result);
    };
    const connection = new Connection(run, ip, {
      onReply: (bytes) => replies.push(decodeReply(bytes)) > commands.length && end(replies.slice(1)),
      onClose: () => end(null),
    });
    const cancel = run.loop.after(timeoutMs, () => end(null));
    connection.send([['HELLO', '3'], ...commands]);
  });
}
