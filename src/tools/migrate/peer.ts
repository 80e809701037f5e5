/** A connection to the source or the target. All texts are byte strings. */
import type { Host } from '../../env/host.ts';
import { processHost } from '../../env/process-host.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import { DIALECTS, type Dialect, dialectOfInfo } from '../../storage/keyspace/rdb/dialects.ts';
import { describeAddress, ServerLink } from '../cli/server-link.ts';
import { type InfoFields, infoFields, withTimeout } from '../tune/server-questions.ts';
import { showProgress } from '../tune/tune-screen.ts';
import type { Endpoint } from './migrate-options.ts';
import { showBar } from './migrate-screen.ts';

const KEYS_PER_SCAN = '1000';
const LOADING_POLL_MS = 100;

export type Words = readonly string[];
type PeerHost = Pick<Host, 'network' | 'after' | 'pause'>;

/** The migration cannot continue. The message is meant for the operator, and contains no password. */
export class MigrateError extends Error {}

/** Some keys of one database. */
export interface KeyBatch {
  readonly db: number;
  readonly keys: readonly string[];
}

/** Create it with `open`. Its methods throw MigrateError, with the secrets redacted from the message. */
export class Peer {
  readonly role: 'source' | 'target';
  readonly endpoint: Endpoint;
  /** The INFO fields at the time of connecting. */
  facts: InfoFields = new Map();
  /** The RDB dialect that the server can read. */
  dialect: Dialect = DIALECTS['redis-7'];
  /** True while the server is a replica that refuses the writes of clients. */
  isReadOnly = false;
  private readonly link: ServerLink;
  private readonly secrets: readonly string[];
  private readonly host: PeerHost;
  private db = 0;

  private constructor(
    role: Peer['role'],
    endpoint: Endpoint,
    link: ServerLink,
    secrets: readonly string[],
    host: PeerHost,
  ) {
    this.host = host;
    this.role = role;
    this.endpoint = endpoint;
    this.link = link;
    this.secrets = secrets.filter((secret) => secret !== '');
  }

  /**
   * Connects and authenticates. If the server is a Raft follower, connects to its leader instead. `secrets` are
   * redacted from error messages. Throws MigrateError, like all methods.
   */
  static async open(
    role: Peer['role'],
    endpoint: Endpoint,
    secrets: readonly string[],
    host: PeerHost = processHost,
  ): Promise<Peer> {
    const first = await Peer.connect(role, endpoint, secrets, host);
    const { facts } = first;
    // The role does not identify the leader, because of `raft-follower-role master`.
    if (!first.isRaft || !facts.has('master_host')) return first;
    first.close();
    if (facts.get('master_link_status') !== 'up')
      throw new MigrateError(`The Raft group of the ${role} has no leader.`);
    const leader = { host: facts.get('master_host')!, port: Number(facts.get('master_port')) };
    return Peer.connect(role, { ...endpoint, ...leader }, secrets, host);
  }

  private static async connect(
    role: Peer['role'],
    endpoint: Endpoint,
    secrets: readonly string[],
    host: PeerHost,
  ): Promise<Peer> {
    const link = await withTimeout(ServerLink.open(endpoint, host.network), 0, host.after).catch((error: Error) => {
      throw new MigrateError(`The ${role} at ${describeAddress(endpoint)} cannot be reached: ${error.message}`);
    });
    const peer = new Peer(role, endpoint, link, secrets, host);
    await peer.introduce().catch((error) => {
      peer.close();
      throw error;
    });
    return peer;
  }

  private async introduce(): Promise<void> {
    const { user, password } = this.endpoint;
    if (password !== '' || user !== '') await this.ask('AUTH', ...(user === '' ? [] : [user]), password);
    // Without NO-TOUCH, reading would mark all keys as recently used and distort eviction. Errors are ignored, because
    // Redis 7.0 lacks the command.
    await this.tryAsk('CLIENT', 'NO-TOUCH', 'ON');
    const { text } = await this.ask('INFO');
    this.facts = new Map([...infoFields(text), ...(text.includes('skein_version') ? await this.info('raft') : [])]);
    this.dialect = DIALECTS[dialectOfInfo(text)];
  }

  /** Opens a second connection to the same server, or to another node of its cluster or group. */
  openSecondConnection(endpoint = this.endpoint): Promise<Peer> {
    return Peer.connect(this.role, endpoint, this.secrets, this.host);
  }

  close(): void {
    this.link.close();
  }

  get isSkein(): boolean {
    return this.facts.has('skein_version');
  }

  get isRaft(): boolean {
    return this.facts.get('raft_enabled') === '1';
  }

  /**
   * Sends the commands as one pipeline and returns their replies, including error replies. Retries the whole pipeline
   * while the server replies with LOADING.
   */
  async tryAll(commands: readonly Words[]): Promise<Reply[]> {
    for (;;) {
      const replies = await withTimeout(this.exchange(commands), 0, this.host.after).catch((error: Error) => {
        throw new MigrateError(`The connection to the ${this.role} has failed: ${this.redact(error.message)}`);
      });
      if (!replies.some(({ kind, text }) => kind === 'error' && text.startsWith('LOADING'))) return replies;
      showProgress(`The ${this.role} is loading`);
      await this.host.pause(LOADING_POLL_MS);
    }
  }

  private async exchange(commands: readonly Words[]): Promise<Reply[]> {
    const { link } = this;
    link.sendAll(commands);
    const replies: Reply[] = [];
    while (replies.length < commands.length) replies.push(link.take() ?? (await link.next()));
    return replies;
  }

  /**
   * Like `tryAll`, but also works if `isReadOnly` is set: replica-read-only is disabled and re-enabled within the same
   * pipeline. It stays disabled only if this process is killed in the middle of a long write.
   */
  async tryWrites(commands: readonly Words[]): Promise<Reply[]> {
    if (!this.isReadOnly || commands.length === 0) return this.tryAll(commands);
    const readOnly = (word: string): Words => ['CONFIG', 'SET', 'replica-read-only', word];
    const replies = await this.tryAll([readOnly('no'), ...commands, readOnly('yes')]);
    for (const reply of [replies.shift()!, replies.pop()!])
      if (reply.kind === 'error') throw this.refusal('CONFIG', reply);
    return replies;
  }

  /** Works like `tryAll`, but throws at an error reply. */
  async askAll(commands: readonly Words[]): Promise<Reply[]> {
    return this.withoutErrors(commands, await this.tryAll(commands));
  }

  /** Works like `tryWrites`, but throws at an error reply. */
  async writeAll(commands: readonly Words[]): Promise<void> {
    this.withoutErrors(commands, await this.tryWrites(commands));
  }

  private withoutErrors(commands: readonly Words[], replies: Reply[]): Reply[] {
    const failed = replies.findIndex(({ kind }) => kind === 'error');
    if (failed >= 0) throw this.refusal(commands[failed][0], replies[failed]);
    return replies;
  }

  async ask(...words: Words): Promise<Reply> {
    return (await this.askAll([words]))[0];
  }

  /**
   * Runs one command, and returns null for an error reply. Use it for commands that cloud providers and ACL rules often
   * forbid.
   */
  async tryAsk(...words: Words): Promise<Reply | null> {
    const [reply] = await this.tryAll([words]);
    return reply.kind === 'error' ? null : reply;
  }

  /** Returns the error to throw for an error reply to `what`. */
  refusal(what: string, reply: Reply): MigrateError {
    return new MigrateError(`The ${this.role} has refused ${what}: ${this.redact(reply.text)}`);
  }

  /**
   * Removes secrets from an error message. Servers echo arguments in errors; for unknown commands they are truncated
   * and would not match a secret, so that part is removed entirely.
   */
  private redact(text: string): string {
    const withoutArguments = text.replace(/, with args beginning with.*/s, '');
    return this.secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), withoutArguments);
  }

  async info(section: string): Promise<InfoFields> {
    return infoFields((await this.ask('INFO', section)).text);
  }

  /** Returns the value of a setting, or null if the server lacks the setting or rejects CONFIG GET. */
  async setting(name: string): Promise<string | null> {
    return (await this.tryAsk('CONFIG', 'GET', name))?.items[1]?.text ?? null;
  }

  async select(db: number): Promise<void> {
    if (db !== this.db) await this.ask('SELECT', String(db));
    this.db = db;
  }

  /** Returns the number of keys of each database that has any. */
  async keyCounts(): Promise<Map<number, number>> {
    const lines = (await this.ask('INFO', 'keyspace')).text.matchAll(/^db(\d+):keys=([1-9]\d*)/gm);
    return new Map(Array.from(lines, ([, db, keys]) => [Number(db), Number(keys)]));
  }

  async keyCount(): Promise<number> {
    return [...(await this.keyCounts()).values()].reduce((sum, keys) => sum + keys, 0);
  }

  /**
   * Scans all databases. Yields every key that exists for the whole duration of the scan, possibly more than once.
   * Shows a progress bar labelled `title`. `options` are additional SCAN arguments.
   */
  async *scan(title: string, ...options: string[]): AsyncGenerator<KeyBatch> {
    const total = await this.keyCount();
    let done = 0;
    for (const db of (await this.keyCounts()).keys()) {
      let cursor = '0';
      do {
        await this.select(db);
        const [next, found] = (await this.ask('SCAN', cursor, 'COUNT', KEYS_PER_SCAN, ...options)).items;
        cursor = next.text;
        if (found.items.length > 0) yield { db, keys: found.items.map(({ text }) => text) };
        done += found.items.length;
        showBar(title, done, total, 'keys');
      } while (cursor !== '0');
    }
  }
}
