/** One of the two servers in a comparison: its connections, how commands are sent to it, and its keyspace events. */
import { type ReplyPush, replyEnd } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import type { Words } from './arbitrary-parts.ts';

/** How commands are sent: as they are, each burst of one client as a transaction, or each command by a script. */
export type Mode = 'plain' | 'transaction' | 'script';

const STAR = 42;
/** Scripts in Redis 7.0 may not call blocking commands. */
const WAITS = /^b[lrz]/i;
/**
 * These events are ignored: expiry timing varies, and Redis 7.2 creates a consumer at once, while 7.0 waits for a
 * delivery.
 */
const OPEN_EVENTS = /:(expired|xgroup-createconsumer)$/;

export class Side {
  /** Steps refer to these clients by index. */
  readonly clients: RespClient[];
  private readonly listener: RespClient;
  private readonly mode: Mode;
  private barriers = 0;

  private constructor(clients: RespClient[], listener: RespClient, mode: Mode) {
    this.clients = clients;
    this.listener = listener;
    this.mode = mode;
  }

  static async connect(server: ServerProcess, clients: number, resp: 2 | 3, mode: Mode): Promise<Side> {
    const all = await Promise.all(Array.from({ length: clients }, () => server.connect(resp)));
    await all[0].must('CONFIG', 'SET', 'notify-keyspace-events', 'EAn');
    const listener = await server.connect(3);
    listener.send('PSUBSCRIBE __keyevent@* barrier\r\n');
    await waitUntil('the subscriptions', () => listener.pushes.length === 2);
    return new Side(all, listener, mode);
  }

  close(): void {
    for (const client of [...this.clients, this.listener]) client.close();
  }

  /** Resets the server: it flushes all keys, selects database 0 on every connection and discards pending events. */
  async clear(): Promise<void> {
    await this.clients[0].must('FLUSHALL');
    for (const client of this.clients) await client.must('SELECT', 0);
    await this.events();
  }

  /** Sends the commands of one client, and returns one reply for each. */
  async play(client: number, burst: readonly Words[]): Promise<Buffer[]> {
    const connection = this.clients[client];
    if (this.mode === 'plain') return connection.pipelineRaw(burst);
    if (this.mode === 'script') return connection.pipelineRaw(burst.map(scripted));
    const replies = await connection.pipelineRaw([['MULTI'], ...burst, ['EXEC']]);
    const last = replies[replies.length - 1];
    return last[0] === STAR ? elementsOf(last) : replies.slice(1, -1);
  }

  /** Returns the keyspace events since the last call, in order, as `event key`. */
  async events(): Promise<string[]> {
    const name = String(++this.barriers);
    await this.clients[0].must('PUBLISH', 'barrier', name);
    const { pushes } = this.listener;
    const isEnd = ({ items }: ReplyPush): boolean => items[2] === 'barrier' && items[3] === name;
    await waitUntil('the last event', () => pushes.some(isEnd), undefined, 0);
    const events = pushes
      .splice(0)
      .filter(({ items }) => items[2] !== 'barrier' && !OPEN_EVENTS.test(String(items[2])));
    return events.map(({ items }) => `${items[2]} ${items[3]}`);
  }
}

function scripted(words: Words): Words {
  if (WAITS.test(words[0]) || words.some((word) => word.toUpperCase() === 'BLOCK')) return words;
  return ['EVAL', 'return redis.call(unpack(ARGV))', '0', ...words];
}

/** Splits a RESP array into the raw bytes of its elements. */
export function elementsOf(reply: Buffer): Buffer[] {
  const elements: Buffer[] = [];
  for (let at = reply.indexOf('\n') + 1; at < reply.length;) {
    const end = replyEnd(reply, at);
    elements.push(reply.subarray(at, end));
    at = end;
  }
  return elements;
}
