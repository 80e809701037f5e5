/**
 * Tracks the state of the CLI's connection (database, transaction, subscriptions), runs commands, and prints their
 * replies as redis-cli does.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { addressText } from '../../env/addresses.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { CliOptions } from './cli-options.ts';
import { leadingInteger } from './option-values.ts';
import { formatReply, rawText } from './reply-formats.ts';
import { type Address, describeAddress, LinkError, ServerLink } from './server-link.ts';

export interface Console {
  /** Writes a byte string to standard output. */
  print(bytes: string): void;
  /** Writes a line to standard error. */
  warn(bytes: string): void;
}

/** Matches the commands (with their subcommand) that reply with human-readable text, which is printed unquoted. */
const PLAIN =
  /^(info|lolwut|debug htstats(-key)?|memory (malloc-stats|doctor)|cluster (nodes|info)|client (list|info)|latency (graph|doctor))$/;

const SUBSCRIPTIONS = /^[ps]?(un)?subscribe$/;

/** Captures the kind, slot, host and port of a redirect. An empty host means the host of the replying node. */
const REDIRECT = /^(MOVED|ASK) (\d+) (.*):(\d+)$/;
/** Limits redirects, because nodes that disagree about a slot can redirect a client in a loop. */
const MAX_REDIRECTS = 16;

/** Makes the CLI print the message and exit with status 1. */
export class CommandFailed extends Error {}

/** Starts disconnected; `connect` or `run` opens the connection. */
export class ClientSession {
  readonly options: CliOptions;
  readonly console: Console;
  /** The address for the next connection. */
  address: Address;
  private link: ServerLink | null = null;
  private db = 0;
  /** The database that the user has selected. It is selected again after reconnecting. */
  private wantedDb: number;
  private dbBeforeMulti = 0;
  private inMulti = false;
  isSubscribed = false;
  private isResp3 = false;
  private aborted = false;
  private readonly isInteractive: boolean;

  constructor(options: CliOptions, console: Console, isInteractive: boolean) {
    this.options = options;
    this.console = console;
    this.address = options;
    this.wantedDb = options.db;
    this.isInteractive = isInteractive;
  }

  get prompt(): string {
    if (this.link === null) return 'not connected> ';
    const { host, port, socket } = this.address;
    const endpoint = socket !== '' ? `redis ${socket}` : addressText(host, port);
    const db = this.db === 0 ? '' : `[${this.db}]`;
    return `${endpoint}${db}${this.inMulti ? '(TX)' : ''}${this.isSubscribed ? '(subscribed mode)' : ''}> `;
  }

  /**
   * Replaces the connection. Returns false if connecting fails, or the server refused the password, database or
   * protocol.
   */
  async connect(isQuiet = false): Promise<boolean> {
    this.disconnect();
    this.aborted = false;
    try {
      this.link = await ServerLink.open(this.address);
    } catch (error) {
      if (!isQuiet)
        this.console.warn(
          `Could not connect to Redis at ${describeAddress(this.address)}: ${(error as Error).message}`,
        );
      return false;
    }
    const { user, password, resp3 } = this.options;
    if (password !== null && !(await this.prepare('AUTH', ['AUTH', ...(user === '' ? [] : [user]), password])))
      return false;
    if (!(await this.selectWanted())) return false;
    if (resp3 === 'no') return true;
    this.isResp3 = await this.prepare('HELLO 3', ['HELLO', '3']);
    return this.isResp3 || resp3 === 'if possible';
  }

  private disconnect(): void {
    this.link?.close();
    this.link = null;
    this.db = 0;
    this.inMulti = this.isSubscribed = this.isResp3 = false;
  }

  private async selectWanted(): Promise<boolean> {
    if (this.wantedDb === this.db) return true;
    if (!(await this.prepare(`SELECT ${this.wantedDb}`, ['SELECT', String(this.wantedDb)]))) return false;
    this.db = this.wantedDb;
    return true;
  }

  private async prepare(title: string, words: readonly string[]): Promise<boolean> {
    try {
      const reply = await this.ask(words);
      if (reply.kind !== 'error') return true;
      this.console.warn(`${title} failed: ${reply.text}`);
    } catch (error) {
      if (!(error instanceof LinkError)) throw error;
      this.console.warn(`\nI/O error`);
    }
    return false;
  }

  /** Sends a command and returns its reply without showing it. Throws LinkError. */
  async ask(words: readonly string[]): Promise<Reply> {
    if (this.link === null) throw new LinkError('Server closed the connection');
    this.link.send(words);
    return this.read(false);
  }

  /** Works like `ask` for several commands, which are sent at once. */
  async askAll(commands: readonly (readonly string[])[]): Promise<Reply[]> {
    for (const words of commands) this.connection.send(words);
    const replies: Reply[] = [];
    for (const _ of commands) replies.push(await this.read(false));
    return replies;
  }

  get hasLink(): boolean {
    return this.link !== null;
  }

  /** The underlying connection, for modes such as --pipe that use it directly. Throws LinkError if there is none. */
  get connection(): ServerLink {
    if (this.link === null) throw new LinkError('Server closed the connection');
    return this.link;
  }

  /** Handles Ctrl-C: closes the connection, which aborts any wait for the server. */
  abort(): void {
    this.aborted = true;
    this.link?.close();
  }

  private async read(includesPushes: boolean): Promise<Reply> {
    for (;;) {
      const reply = await this.connection.next();
      if (reply.kind !== 'push' || includesPushes) return reply;
      if (this.options.showsPushes) this.show(reply);
    }
  }

  private show(reply: Reply, isPlain = false): void {
    const { format, delimiters } = this.options;
    const [head, keys] = reply.items;
    if (isPlain) this.console.print(rawText(reply, delimiters.items));
    else if (format === 'text' && reply.kind === 'push' && head.text === 'invalidate' && keys.kind === 'array')
      this.console.print(`-> invalidate: ${keys.items.map((key) => `'${key.text}'`).join(', ')}\n`);
    else this.console.print(formatReply(reply, format, delimiters));
  }

  /** Connects if necessary, and runs a command `repeat` times. Returns false if that was not possible. */
  async run(words: readonly string[], repeat: number): Promise<boolean> {
    if (this.link === null && !(await this.connect())) return false;
    this.aborted = false;
    const name = words[0].toLowerCase();
    try {
      for (let left = repeat; left !== 0; left--) {
        this.connection.send(words);
        if (name === 'monitor') await this.monitor();
        else if (!(await this.followRedirects(name, words))) return false;
        if (this.options.intervalMs > 0) await pause(this.options.intervalMs);
      }
      return true;
    } catch (error) {
      if (!(error instanceof LinkError)) throw error;
      if (this.aborted) return this.connect();
      this.disconnect();
      if (name === 'shutdown') return true;
      this.console.warn(`Error: ${error.message}`);
      return false;
    }
  }

  private async monitor(): Promise<void> {
    let reply: Reply;
    do {
      reply = await this.read(false);
      this.showReply(reply);
    } while (reply.kind !== 'error');
  }

  /**
   * Prints the reply to a command that has been sent. With -c, follows MOVED and ASK redirects and resends the command.
   * Returns false if the node of a redirect cannot be used.
   */
  private async followRedirects(name: string, words: readonly string[]): Promise<boolean> {
    // Do not follow redirects inside MULTI: the other node would run the command immediately, outside the transaction.
    const maxRedirects = this.options.followsRedirects && !this.inMulti ? MAX_REDIRECTS : 0;
    for (let redirects = 0; ; redirects++) {
      const redirect = await this.follow(name, words, redirects < maxRedirects);
      if (redirect === null) return true;
      const [, kind, slot, named, port] = redirect;
      const host = named || this.address.host;
      if (this.isInteractive) this.console.print(`-> Redirected to slot [${slot}] located at ${host}:${port}\n`);
      this.address = { ...this.address, socket: '', host, port: Number(port) };
      if (!(await this.connect())) return false;
      if (kind === 'ASK' && !(await this.prepare('ASKING', ['ASKING']))) return false;
      this.connection.send(words);
    }
  }

  /**
   * Prints replies up to and including the reply to the command; pub/sub messages may precede it. Returns null, unless
   * `mayRedirect` is set and the reply is a redirect: then returns the REDIRECT match without printing it.
   */
  private async follow(name: string, words: readonly string[], mayRedirect: boolean): Promise<string[] | null> {
    const isPlain = PLAIN.test(name) || PLAIN.test(`${name} ${(words[1] ?? '').toLowerCase()}`);
    // The server confirms subscribe and unsubscribe commands once per channel, with push messages in RESP3.
    let confirmations = SUBSCRIPTIONS.test(name) ? Math.max(1, words.length - 1) : 0;
    const includesPushes = confirmations > 0 || this.isSubscribed;
    for (;;) {
      const reply = await this.read(includesPushes);
      const redirect = mayRedirect && reply.kind === 'error' ? REDIRECT.exec(reply.text) : null;
      if (redirect !== null) return redirect;
      this.showReply(reply, isPlain);
      if (includesPushes && this.isMessage(reply)) {
        if (confirmations === 0 || reply.items[0].text !== name) continue;
        if (!name.includes('un')) this.isSubscribed = true;
        if (--confirmations > 0) continue;
      } else if (reply.kind === 'push') continue;
      await this.recordState(name, words, reply);
      return null;
    }
  }

  private isMessage({ kind, items }: Reply): boolean {
    return (
      kind === (this.isResp3 ? 'push' : 'array') && items.length >= 3 && /(message|subscribe)$/.test(items[0].text)
    );
  }

  private showReply(reply: Reply, isPlain = false): void {
    if (reply.kind === 'error' && this.options.failsOnError && !this.isInteractive) throw new CommandFailed(reply.text);
    this.show(reply, isPlain);
  }

  private async recordState(name: string, words: readonly string[], reply: Reply): Promise<void> {
    const failed = reply.kind === 'error';
    const isAlone = words.length === 1;
    if (name === 'auth') await this.selectWanted();
    else if (name === 'exec' && isAlone && this.inMulti) this.endMulti(failed || reply.kind === 'nil');
    else if (name === 'hello') {
      if (!failed) this.isResp3 = reply.kind === 'map';
    } else if (failed) return;
    else if (name === 'select' && words.length === 2) this.db = this.wantedDb = leadingInteger(words[1]);
    else if (name === 'multi' && isAlone) {
      this.inMulti = true;
      this.dbBeforeMulti = this.db;
    } else if (name === 'discard' && isAlone) this.endMulti(true);
    else if (name === 'reset' && isAlone) {
      this.inMulti = this.isSubscribed = this.isResp3 = false;
      this.db = this.wantedDb = 0;
    }
  }

  private endMulti(isUndone: boolean): void {
    this.inMulti = false;
    if (isUndone) this.db = this.wantedDb = this.dbBeforeMulti;
  }

  /**
   * Prints pub/sub messages until `stop` resolves or the subscriptions end. `notice` is shown below the messages while
   * waiting.
   */
  async showMessages(stop: Promise<void>, notice = ''): Promise<void> {
    let isStopped = false;
    void stop.then(() => {
      isStopped = true;
    });
    while (!isStopped && this.isSubscribed) {
      const reply = this.connection.take();
      if (reply !== null) this.show(reply);
      else if (this.aborted) break;
      else if (this.connection.hasEnded) throw new LinkError('Server closed the connection');
      else {
        if (notice !== '') this.console.print(notice);
        await Promise.race([this.connection.arrival(), stop]);
        if (notice !== '') this.console.print('\r\x1b[K');
      }
    }
    if (this.aborted) await this.connect();
  }
}
