/** One end of a connection in a drill. The drill plays a client, a master, a replica or the target of MIGRATE. */
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, replyEnd } from '../../../support/reply-reader.ts';
import { shown, shownCommands } from '../history.ts';
import { type Info, textOf } from '../operations/operator.ts';
import { countDrillError } from '../oracles/refusals.ts';
import type { Endpoint } from '../world/network.ts';
import type { Bench } from './bench.ts';

/** Words, or a text in which spaces separate the words and `""` is an empty one. */
export type Command = string | Words;
/** The whole text of a reply, or a pattern for it. */
export type Expected = string | number | null | RegExp;
export type Exchange = readonly [command: Command, reply: Expected];

const LF = 10;

const wordsOf = (command: Command): Words =>
  typeof command === 'string' ? command.split(' ').map((word) => (word === '""' ? '' : word)) : command;

export const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

export function frames(...commands: Command[]): string {
  return commands.map((command) => `*${wordsOf(command).length}\r\n${wordsOf(command).map(bulk).join('')}`).join('');
}

/** Each method that waits fails the run if its input does not arrive in time. */
export class Wire {
  readonly endpoint: Endpoint;
  /** The number of bytes that were taken from the input. */
  taken = 0;
  private readonly bench: Bench;
  private readonly peer: string;
  private input = Buffer.alloc(0);

  constructor(bench: Bench, endpoint: Endpoint) {
    this.bench = bench;
    this.endpoint = endpoint;
    this.peer = bench.run.nameOf(endpoint.remote.ip);
    endpoint.onChange = () => bench.wake();
  }

  get hasEnded(): boolean {
    const { isClosed, hasInputEnded, error } = this.endpoint;
    return isClosed || hasInputEnded || error !== null;
  }

  write(text: string): void {
    this.endpoint.write(Buffer.from(text, 'latin1'));
  }

  send(...commands: Command[]): void {
    this.bench.run.history.note('drill', () => `sends to ${this.peer}: ${shownCommands(commands.map(wordsOf))}`);
    this.write(frames(...commands));
  }

  /** Sends the commands as a pipeline, and checks their replies. Resolves with the last reply. */
  async expect(...exchanges: Exchange[]): Promise<Reply> {
    this.send(...exchanges.map(([command]) => command));
    let reply: Reply = null;
    for (const [command, expected] of exchanges)
      reply = await this.gets(expected, `the reply to ${shownCommands([wordsOf(command)])}`);
    return reply;
  }

  async call(command: Command): Promise<Reply> {
    return this.expect([command, /^/]);
  }

  async info(section: string): Promise<Info> {
    const lines = String(await this.call(`INFO ${section}`)).split('\r\n');
    return Object.fromEntries(lines.map((line) => [line.split(':', 1)[0], line.slice(line.indexOf(':') + 1)]));
  }

  /** Checks the next reply, push or command. */
  async gets(expected: Expected, what = 'the next message'): Promise<Reply> {
    const frame = await this.frame(what);
    const reply = decodeReply(Buffer.from(frame, 'latin1'));
    countDrillError(this.bench.run.history, frame);
    this.bench.check(`${what} from ${this.peer}`, textOf(reply), expected);
    return reply;
  }

  /** Resolves with the next command, whose words are joined by spaces. */
  async command(): Promise<string> {
    return ((await this.gets(/^\[/, 'a command')) as string[]).join(' ');
  }

  /** Resolves with the bytes of the next reply or command. */
  frame(what: string): Promise<string> {
    return this.take(what, true, (input) => replyEnd(input, 0));
  }

  async line(): Promise<string> {
    return (await this.take('a line', true, (input) => input.indexOf(LF) + 1)).trimEnd();
  }

  bytes(length: number): Promise<string> {
    return this.take(`${length} bytes`, false, (input) => (input.length >= length ? length : 0));
  }

  /** Resolves with all bytes up to and including `mark`. */
  through(mark: string): Promise<string> {
    const endOf = (at: number): number => (at < 0 ? 0 : at + mark.length);
    return this.take(shown(mark), false, (input) => endOf(input.indexOf(mark, 0, 'latin1')));
  }

  async staysSilent(ms: number): Promise<void> {
    await this.bench.pause(ms);
    this.hasNoInput();
    this.bench.require(!this.hasEnded, `${this.peer} has closed a connection`);
  }

  hasNoInput(): void {
    this.bench.check(`the unexpected input from ${this.peer}`, this.receive().toString('latin1'), '');
  }

  /** Waits until the peer has closed the connection. */
  async ends(): Promise<void> {
    await this.bench.when(`${this.peer} to close a connection`, () => this.hasEnded);
    this.endpoint.close();
  }

  private receive(): Buffer {
    if (!this.endpoint.hasInput) return this.input;
    const bytes = this.endpoint.read(Infinity);
    this.bench.run.history.hash.update(bytes);
    return (this.input = Buffer.concat([this.input, bytes]));
  }

  /** With `skipsNewlines`, it omits the keepalives of replication. */
  private async take(what: string, skipsNewlines: boolean, findEnd: (input: Buffer) => number): Promise<string> {
    let end = 0;
    await this.bench.when(`${what} from ${this.peer}`, () => {
      for (this.receive(); skipsNewlines && this.input[0] === LF;) this.input = this.input.subarray(1);
      return (end = findEnd(this.input)) > 0 || this.hasEnded;
    });
    this.bench.require(end > 0, `${this.peer} has closed the connection before ${what}`);
    const text = this.input.toString('latin1', 0, end);
    this.input = this.input.subarray(end);
    this.taken += end;
    return text;
  }
}
