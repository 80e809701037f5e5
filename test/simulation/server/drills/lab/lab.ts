/** The server of a drill, and the transcripts in which a drill states what it must do. */
import type { SeededChoice } from '../../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, ReplyError } from '../../../../support/reply-reader.ts';
import { shownCommands } from '../../history.ts';
import { describeDifference } from '../../oracles/copies.ts';
import { findUsedMemory } from '../../oracles/leaks.ts';
import { countDrillError } from '../../oracles/refusals.ts';
import type { State } from '../../oracles/values.ts';
import type { Settings } from '../../plan.ts';
import type { Run } from '../../run.ts';
import { Server } from '../../server.ts';
import { applyThresholds, type Thresholds, thresholdsOf } from '../../thresholds.ts';
import { ipOf } from '../../topologies/single.ts';
import { Connection } from '../../workload/connection.ts';
import { draw } from '../../workload/settings.ts';
import type { Disk, File } from '../../world/disk.ts';
import { Machine } from '../../world/machine.ts';

export type Drill = (lab: Lab, choice: SeededChoice) => Promise<void>;

const SETTINGS = {
  'protected-mode': ['no'],
  'io-backend': ['node'],
  'enable-debug-command': ['yes'],
  'enable-protected-configs': ['yes'],
  'connection-routing': ['even'],
  maxclients: ['200'],
  shards: ['1', '2', '4'],
  workers: ['1', '2'],
  appendonly: ['no'],
  save: [''],
  rdbcompression: ['yes', 'no'],
};
/** What the guides promise "within about a second" must happen within this time. */
const PATIENCE_MS = 3000;
const STAYS_DOWN_MS = 10 ** 9;
const USUAL_WARNINGS = /^# (Received SIGTERM|User requested shutdown|Skein is now ready to exit)/;
/** Any reason for an exit other than an exception. */
const REFUSAL = /^(?!.*(BUG|\n +at ))/s;
const LINE = /^(?:(\w): ?)?(.*?) *(?:([→⇒]) (.*))?$/s;

/** Shows an error as `-ERR …`, an array as `[a b]`, and null as `nil`. */
export function textOf(reply: Reply): string {
  if (reply instanceof ReplyError) return `-${reply.message}`;
  return Array.isArray(reply) ? `[${reply.map(textOf).join(' ')}]` : String(reply ?? 'nil');
}

/** Splits text into commands at `;`, and into words at spaces, except between double quotes. `¶` is a line feed. */
export function commandsOf(text: string): Words[] {
  const commands: string[][] = [[]];
  for (const [word, quoted] of text.replaceAll('¶', '\n').matchAll(/"([^"]*)"|;|[^ ;]+/g)) {
    if (word === ';') commands.push([]);
    else commands.at(-1)!.push(quoted ?? word);
  }
  return commands.filter(({ length }) => length > 0);
}

/** Returns the command that replaces all rules of a kind. */
export function setRules(kind: 'durability' | 'memory', rules: string): string {
  return `CONFIG SET ${kind}-rule ${JSON.stringify(rules)}`;
}

/** In `pattern`, each `…` stands for any text. */
export function matches(text: string, pattern: string): boolean {
  const [first, ...parts] = pattern.split('…');
  const last = parts.pop();
  if (last === undefined || !text.startsWith(first)) return text === pattern;
  let at = first.length;
  for (const part of parts) at = text.includes(part, at) ? text.indexOf(part, at) + part.length : Infinity;
  return text.endsWith(last) && at <= text.length - last.length;
}

interface LabClient {
  readonly connection: Connection;
  /** The replies that no line of a transcript has taken. The end of the connection is the reply `closed`. */
  readonly replies: Reply[];
}

export class Lab {
  readonly run: Run;
  readonly machine: Machine;
  readonly server: Server;
  /** The lines of the log that no transcript has matched. */
  private log: string[] = [];
  private readonly name: string;
  private readonly clients = new Map<string, LabClient>();
  private onChange = (): void => {};

  constructor(run: Run, name: string, number: number, choice: SeededChoice) {
    const traits = { cores: choice.one([1, 4]), syncMs: 1, readAheadBytes: choice.one([2 ** 4, 2 ** 8, 2 ** 20]) };
    this.run = run;
    this.name = name;
    this.machine = new Machine(run.network, ipOf(number), traits, choice.between(0, 2 ** 30));
    this.server = new Server('lab', this.machine, draw(choice, SETTINGS), run.history, {
      onReady: () => this.onChange(),
      onLog: (line) => void this.log.push(line),
      onEnd: () => this.onChange(),
    });
    run.history.note('operator', `DRILL: ${name}`);
  }

  get disk(): Disk {
    return this.machine.disk;
  }

  require(condition: boolean, problem: string): void {
    if (!condition) this.run.history.fail('drill', `${this.name}: ${problem}`);
  }

  // ---- the process

  /** Sets thresholds until the drill ends. It must be called before the start. */
  useThresholds(thresholds: Thresholds): void {
    applyThresholds({ ...thresholdsOf(this.run.plan), ...thresholds });
  }

  /** Starts a process. The changed settings also apply to later starts. */
  launch(change: Settings = {}): void {
    const { server } = this;
    for (const { connection } of this.clients.values()) connection.close();
    this.clients.clear();
    this.checkLog();
    server.settings = { ...server.settings, ...change };
    this.run.history.note('operator', `configures ${JSON.stringify(server.settings)}`);
    server.downMs = STAYS_DOWN_MS;
    server.start();
  }

  /** Resolves with null once the server serves, or with the reason for its exit. */
  async tryStart(change: Settings = {}): Promise<string | null> {
    this.launch(change);
    const { life } = this.server;
    this.server.provoked = REFUSAL;
    await this.waitFor('the start', () => life.isReady || life.ending !== null);
    this.server.provoked = null;
    return life.ending?.how === 'exit' ? [...this.log.splice(0), life.ending.cause].join('\n') : null;
  }

  async start(change: Settings = {}): Promise<void> {
    const reason = await this.tryStart(change);
    this.require(reason === null, `the server does not start: ${reason}`);
  }

  /** The server must refuse to start with these settings, name the reason, and leave all files as they are. */
  async expectRefusal(pattern: string, change: Settings = {}): Promise<void> {
    const [{ settings }, before] = [this.server, this.describeFiles()];
    const reason = await this.tryStart(change);
    this.require(matches(reason ?? '', `…${pattern}…`), `expected the refusal "${pattern}", but got ${reason}`);
    this.require(this.describeFiles() === before, `the start that was refused for "${pattern}" has changed files`);
    this.server.settings = settings;
  }

  async shutDown(command = 'SHUTDOWN'): Promise<void> {
    this.server.life.isStopping = true;
    await this.play(`${command} → closed`);
    await this.waitFor('the exit', () => this.machine.process === null);
  }

  kill(): void {
    this.machine.process?.end({ how: 'kill' });
  }

  /** The machine loses power. The next process must have the same keys. */
  async expectDurable(change: Settings = {}): Promise<void> {
    const data = this.readData();
    this.machine.losePower();
    await this.start(change);
    this.takeLog('# The AOF was missing…');
    this.expectData(data);
  }

  end(): void {
    this.kill();
    this.checkLog();
    this.useThresholds({});
  }

  // ---- data and files

  /** Writes some keys of each common type, in two databases. Returns their number. */
  async fill(prefix: string, count = 2): Promise<number> {
    const writes = (key: string): string =>
      `SET s${key} ${key.repeat(9)} EX 9999; RPUSH l${key} a 1; HSET h${key} f v; SADD t${key} 1 2; ZADD z${key} 1 a`;
    const all = Array.from({ length: count }, (_, i) => writes(`:${prefix}${i}`));
    await this.play(`${all.join(';')}; SELECT 3; SET other:${prefix} 1; SELECT 0`);
    return 5 * count + 1;
  }

  readData(): State {
    return this.run.probe.readAll(this.server.life);
  }

  expectData(expected: State): void {
    const difference = describeDifference(this.run, expected, this.readData(), () => true);
    this.require(difference === null, `a key has changed: ${JSON.stringify(difference)}`);
  }

  async expectEmptyAfterFlush(): Promise<void> {
    await this.play('FLUSHALL SYNC');
    await this.until('the release of all memory', () => findUsedMemory(this.server));
  }

  /** Returns the paths of the files that match a pattern. */
  paths(pattern = /./): string[] {
    return this.disk.files().flatMap(([path]) => (pattern.test(path) ? [path] : []));
  }

  read(path: string): Buffer {
    return Buffer.from((this.disk.get(path, 'open') as File).content.view());
  }

  /** Replaces a file durably, as another program would. */
  write(path: string, content: Buffer | string): File {
    const { disk } = this;
    disk.makeDirectory(path.replace(/\/[^/]*$/, ''));
    const file = disk.createFile(`${path}.new`);
    disk.write(file, Buffer.from(content), 0);
    disk.rename(`${path}.new`, path);
    disk.syncAll();
    return file;
  }

  describeFiles(): string {
    return this.paths()
      .sort()
      .map((path) => `${path} ${this.read(path).toString('latin1')}`)
      .join();
  }

  // ---- transcripts

  /**
   * Runs a transcript. Its lines are:
   *
   *   GET a; GET b → 1; nil     a pipeline and its replies (`commandsOf`, `textOf`, `matches`). → may begin a line
   *   SET a 1                   no reply may be an error
   *   GET a ⇒ nil               is repeated until it gets that reply
   *   b: BLPOP q 0 → later      uses the connection b, on which nothing arrives for now
   *   b: → [q 1]                takes the next reply of b
   *   INFO → a:1 b:…            INFO has these fields
   *   LOG → # A warning…        the log has this line, now or soon. A warning that no line matches fails the drill
   *   WAIT 100                  lets these milliseconds pass
   */
  async play(transcript: string): Promise<void> {
    for (const line of transcript.replace(/\n +→/g, ' →').trim().split(/\n */)) {
      const [, client = 'a', request, arrow, expected] = LINE.exec(line)!;
      if (/^WAIT \d+$/.test(request)) await this.run.loop.pause(Number(request.slice(5)));
      else if (request === 'LOG') await this.until(line, () => (this.takeLog(expected) ? null : this.log.join('\n')));
      else if (arrow === '⇒') await this.until(line, () => this.findMismatch(client, request, expected));
      else {
        const mismatch = await this.findMismatch(client, request, expected);
        this.require(mismatch === null, `${line.slice(0, 300)}\n  but got ${mismatch?.slice(0, 600)}`);
      }
    }
  }

  /** Sends a pipeline, and resolves with its replies. */
  async send(commands: readonly Words[], name = 'a', count = Math.max(commands.length, 1)): Promise<Reply[]> {
    const { connection, replies } = this.clients.get(name) ?? this.connect(name);
    if (commands.length > 0) this.run.history.note(`client ${name}`, () => shownCommands(commands.slice(0, 20)));
    connection.send(commands);
    await this.waitFor(`the reply to ${commands[0]}`, () => replies.length >= count || connection.endpoint.isClosed);
    return replies.splice(0, count);
  }

  async call(command: string, client = 'a'): Promise<Reply> {
    return (await this.send(commandsOf(command), client)).at(-1)!;
  }

  /** Returns the fields of INFO. */
  async info(client = 'a'): Promise<Record<string, string>> {
    const lines = textOf(await this.call('INFO everything', client)).split('\r\n');
    return Object.fromEntries(lines.map((line) => [line.split(':', 1)[0], line.slice(line.indexOf(':') + 1)]));
  }

  /** Removes the lines that match from the log. Returns false if there are none. */
  takeLog(pattern: string): boolean {
    const { length } = this.log;
    this.log = this.log.filter((line) => !matches(line, pattern));
    return this.log.length < length;
  }

  /** Polls until `findProblem` returns null. */
  async until(what: string, findProblem: () => Promise<string | null> | string | null): Promise<void> {
    const { scheduler, loop } = this.run;
    const beganMs = scheduler.nowMs;
    for (let problem: string | null; (problem = await findProblem()) !== null;) {
      const waitedMs = scheduler.nowMs - beganMs;
      if (waitedMs > PATIENCE_MS) return this.require(false, `waited in vain for ${what}\n  but got ${problem}`);
      await loop.pause(10 + waitedMs / 2);
    }
  }

  private async findMismatch(client: string, request: string, expected?: string): Promise<string | null> {
    if (request === 'INFO') {
      const info = await this.info(client);
      const shown = (field: string): string => field.replace(/:.*/, `:${info[field.split(':')[0]]}`);
      const wrong = expected!.split(' ').filter((field) => !matches(shown(field), field));
      return wrong.length === 0 ? null : wrong.map(shown).join(' ');
    }
    if (expected === 'later') {
      await this.send(commandsOf(request), client, 0);
      // A thread can lose its core for 50 times its usual delay.
      await this.run.loop.pause(5 + 120 * this.run.plan.pace.wakeMs);
      const { replies } = this.clients.get(client)!;
      return replies.length === 0 ? null : textOf(replies);
    }
    const replies = await this.send(commandsOf(request), client);
    const text = replies.map(textOf).join('; ');
    const hasFailed = replies.some((reply) => reply instanceof ReplyError || reply === 'closed');
    return (expected === undefined ? !hasFailed : matches(text, expected)) ? null : text;
  }

  private connect(name: string): LabClient {
    const replies: Reply[] = [];
    const add = (reply: Reply): void => {
      if (reply instanceof ReplyError) countDrillError(this.run.history, textOf(reply));
      replies.push(reply);
      this.onChange();
    };
    const listener = { onReply: (bytes: Buffer) => add(decodeReply(bytes)), onClose: () => add('closed') };
    const client = { connection: new Connection(this.run, this.server.ip, listener), replies };
    this.clients.set(name, client);
    return client;
  }

  /** Works like `until` for a condition that only a reply, a start or an exit can change. */
  private waitFor(what: string, holds: () => boolean): Promise<void> {
    const { loop } = this.run;
    return new Promise((resolve) => {
      const cancel = loop.after(PATIENCE_MS, () => {
        this.require(false, `waited in vain for ${what.slice(0, 200)}`);
        resolve();
      });
      this.onChange = () => {
        if (!holds()) return;
        this.onChange = () => {};
        cancel();
        loop.post(resolve);
      };
      this.onChange();
    });
  }

  private checkLog(): void {
    const warning = this.log.splice(0).find((line) => line.startsWith('#') && !USUAL_WARNINGS.test(line));
    this.require(warning === undefined, `nothing explains the warning ${warning}`);
  }
}
