/**
 * Inputs that used to consume unbounded memory or crash the process. Each attack opens its own connections, sends a
 * bounded amount of data, and closes them. Replies are not checked here, because each limit has its own test; only the
 * effect on other clients matters.
 */
import { once } from 'node:events';
import net from 'node:net';
import { type Command, frame } from '../../support/resp-client.ts';
import { pauseFor } from '../../support/wait-until.ts';

export interface Target {
  readonly port: number;
  readonly httpPort: number;
  readonly password: string;
  /** The name of a user who has the same password, but no rights. */
  readonly userWithoutRights: string;
  /** The name of a key that holds 1 MB. */
  readonly largeKey: string;
}

/** `round` counts the repetitions of the attack, so that each one can send different names. */
export type Attack = (target: Target, round: number) => Promise<void>;

const MB = 1 << 20;
/**
 * The attacker gives up after this time, because a server that has stopped reading from the connection has withstood
 * the attack.
 */
const STALL_TIMEOUT_MS = 5_000;
const END_MARK = 'end-of-attack';

/** A connection that throws its replies away and tolerates being closed. */
class Attacker {
  private readonly socket: net.Socket;
  private readonly closed: Promise<void>;
  private tail = '';
  private onEndMark = () => {};

  constructor(port: number, reads: boolean) {
    this.socket = net.connect(port, '127.0.0.1');
    // The server is expected to reset these connections.
    this.socket.on('error', () => {});
    this.closed = new Promise((resolve) => this.socket.once('close', () => resolve()));
    if (reads) this.socket.on('data', (chunk: Buffer) => this.discard(chunk));
  }

  /** Sends the chunks as fast as the server takes them, until they end or the connection does. */
  async send(chunks: Iterable<Buffer>): Promise<void> {
    for (const chunk of chunks) {
      if (this.socket.destroyed) return;
      if (!this.socket.write(chunk)) await Promise.race([once(this.socket, 'drain').catch(() => {}), this.closed]);
    }
  }

  /**
   * Waits until the server has replied to everything or has closed the connection. END_MARK is sent as an unknown
   * command, whose error reply echoes its name.
   */
  async finish(): Promise<void> {
    const answered = new Promise<void>((resolve) => {
      this.onEndMark = resolve;
    });
    await this.send([frame([END_MARK])]);
    await Promise.race([answered, this.closed]);
    this.close();
  }

  close(): void {
    this.socket.destroy();
  }

  private discard(chunk: Buffer): void {
    this.tail = (this.tail + chunk.toString('latin1', Math.max(0, chunk.length - 200))).slice(-200);
    if (this.tail.includes(END_MARK)) this.onEndMark();
  }
}

function* times(count: number, chunk: (index: number) => Buffer): Generator<Buffer> {
  for (let index = 0; index < count; index++) yield chunk(index);
}

async function sendWithoutReading(port: number, request: string, bytes: number): Promise<void> {
  const attacker = new Attacker(port, false);
  const chunk = Buffer.from(request.repeat(Math.ceil(65_536 / request.length)));
  await Promise.race([attacker.send(times(bytes / chunk.length, () => chunk)), pauseFor(STALL_TIMEOUT_MS)]);
  attacker.close();
}

async function sendAs(user: string, target: Target, chunks: Iterable<Buffer>): Promise<void> {
  const attacker = new Attacker(target.port, true);
  await attacker.send([frame(['AUTH', user, target.password])]);
  await attacker.send(chunks);
  await attacker.finish();
}

const run = (target: Target, ...commands: Command[]) => sendAs('default', target, commands.map(frame));

const script =
  (source: string): Attack =>
  (target) =>
    run(target, ['EVAL', source, 0]);

function* hugeHello(): Generator<Buffer> {
  const filler = Buffer.alloc(MB, 'x');
  yield Buffer.from(`*3\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$${512 * MB}\r\n`);
  yield* times(512, () => filler);
  yield Buffer.from('\r\n');
}

/** Returns `count` commands as one chunk. */
function pipeline(count: number, command: (index: number) => Command): Buffer {
  return Buffer.concat([...times(count, (index) => frame(command(index)))]);
}

export const ATTACKS: Readonly<Record<string, Attack>> = {
  'unread replies before login': (target) => sendWithoutReading(target.port, 'PING\r\n', 40 * MB),

  'unread HTTP replies before login': async (target) => {
    const request = 'GET /ping HTTP/1.1\r\nHost: localhost\r\n\r\n';
    await Promise.all(Array.from({ length: 100 }, () => sendWithoutReading(target.httpPort, request, 2 * MB)));
  },

  'different long scripts': (target, round) =>
    sendAs(
      'default',
      target,
      times(2_500, (index) => frame(['EVAL', `return ${index} --${round} ${'x'.repeat(10_000)}`, 0])),
    ),

  'different short scripts': (target, round) =>
    sendAs(
      'default',
      target,
      times(116, (batch) => pipeline(1_000, (index) => ['EVAL', `return '${round} ${batch} ${index}'`, 0])),
    ),

  'a reply of 1.5 GB': (target) => run(target, ['MGET', ...Array<string>(1_500).fill(target.largeKey)]),

  'a huge source for loadstring': script("return loadstring(string.rep('f()', 3e6)) and 1"),

  'a source with many locals and returns': script(
    "local names = {} for i = 1, 190 do names[i] = 'v' .. i end " +
      "local head = 'local ' .. table.concat(names, ',') .. ' = ... ' " +
      "return loadstring(head .. string.rep('if v1 then return function() return v2 end end ', 3e4)) and 1",
  ),

  'a result of 2^40 tables': script('local t = {} for i = 1, 40 do t = {t, t} end return t'),

  'commands at the end of the stack': script(
    "local function dive() pcall(dive) pcall(redis.call, 'LPUSH', 'stack', 'x') pcall(redis.call, 'DEL', 'stack') end dive()",
  ),

  '10 million subscriptions': (target, round) =>
    sendAs(
      'default',
      target,
      times(10_000, (batch) =>
        frame(['SUBSCRIBE', ...Array.from({ length: 1_000 }, (_, i) => `${round}:${batch}:${i}`)]),
      ),
    ),

  'a burst of keyspace events': script(
    "local key = string.rep('k', 1000) for i = 1, 100000 do redis.call('INCR', key) end redis.call('DEL', key)",
  ),

  'HELLO with 512 MiB': (target) => sendAs(target.userWithoutRights, target, hugeHello()),

  'rules that do not read back': (target) =>
    run(target, ['ACL', 'SETUSER', 'u', '(~a) +get)'], ['ACL', 'SETUSER', 'u', '+select|0 +@all ~*']),
};
