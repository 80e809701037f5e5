/** A connection to the source or the target. All texts are byte strings. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Reply } from '../../resp/reply-decoder.ts';
import { DIALECTS, type Dialect, dialectOfInfo } from '../../storage/keyspace/rdb/dialects.ts';
import { ServerLink } from '../cli/server-link.ts';
import { type InfoFields, infoFields, inTime } from '../tune/server-questions.ts';
import { showProgress } from '../tune/tune-screen.ts';
import type { Endpoint } from './migrate-options.ts';
import { showBar } from './migrate-screen.ts';

const KEYS_PER_SCAN = '1000';
const LOADING_POLL_MS = 100;

export type Words = readonly string[];

/** The move cannot go on. The message is for the operator, and has no password. */
export class MigrateError extends Error {}

/** Some keys of one database. */
export interface KeyBatch {
  readonly db: number;
  readonly keys: readonly string[];
}

/** Get it by `open`. Its errors are MigrateErrors, from which the secrets are removed. */
export class Peer {
  readonly role: 'source' | 'target';
  readonly endpoint: Endpoint;
  /** The reply to INFO when the connection was made. */
  facts: InfoFields = new Map();
  /** What the server can read. */
  dialect: Dialect = DIALECTS['redis-7'];
  /** True while the server is a replica that refuses the writes of clients. */
  isReadOnly = false;
  private readonly link: ServerLink;
  private readonly secrets: readonly string[];
  private db = 0;

  private constructor(role: Peer['role'], endpoint: Endpoint, link: ServerLink, secrets: readonly string[]) {
    this.role = role;
    this.endpoint = endpoint;
    this.link = link;
    this.secrets = secrets.filter((secret) => secret !== '');
  }

  /**
   * Connects and logs in. In a Raft group it goes on to the leader. `secrets` are removed from errors. Throws
   * MigrateError, like all methods.
   */
  static async open(role: Peer['role'], endpoint: Endpoint, secrets: readonly string[]): Promise<Peer> {
    const first = await Peer.connect(role, endpoint, secrets);
    const { facts } = first;
    if (!first.isRaft || facts.get('role') === 'master') return first;
    first.close();
    if (facts.get('master_link_status') !== 'up')
      throw new MigrateError(`The Raft group of the ${role} has no leader.`);
    const leader = { host: facts.get('master_host')!, port: Number(facts.get('master_port')) };
    return Peer.connect(role, { ...endpoint, ...leader }, secrets);
  }

  private static async connect(role: Peer['role'], endpoint: Endpoint, secrets: readonly string[]): Promise<Peer> {
    const { host, port, user, password } = endpoint;
    const link = await inTime(ServerLink.open(endpoint)).catch((error: Error) => {
      throw new MigrateError(`The ${role} at ${host}:${port} cannot be reached: ${error.message}`);
    });
    const peer = new Peer(role, endpoint, link, secrets);
    if (password !== '') await peer.ask('AUTH', ...(user === '' ? [] : [user]), password);
    // Otherwise all keys would count as recently used, and eviction would choose badly. Redis 7.0 lacks the command.
    await peer.tryAsk('CLIENT', 'NO-TOUCH', 'ON');
    const { text } = await peer.ask('INFO');
    peer.facts = new Map([...infoFields(text), ...(text.includes('skein_version') ? await peer.info('raft') : [])]);
    peer.dialect = DIALECTS[dialectOfInfo(text)];
    return peer;
  }

  /** Opens a second connection to the same server. */
  another(): Promise<Peer> {
    return Peer.connect(this.role, this.endpoint, this.secrets);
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
   * Sends the commands in one write, and returns their replies, also errors. They are repeated while the server loads
   * its data.
   */
  async tryAll(commands: readonly Words[]): Promise<Reply[]> {
    for (;;) {
      const replies = await inTime(this.exchange(commands)).catch((error: Error) => {
        throw new MigrateError(`The connection to the ${this.role} has failed: ${this.censored(error.message)}`);
      });
      if (!replies.some(({ kind, text }) => kind === 'error' && text.startsWith('LOADING'))) return replies;
      showProgress(`The ${this.role} is loading`);
      await pause(LOADING_POLL_MS);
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
   * Works like `tryAll`, also at a server that `isReadOnly`. That is lifted and restored in the same write, so only a
   * kill in the middle of a long write leaves it lifted.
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

  /** Returns null for an error reply. It is for commands that cloud providers and ACL rules often forbid. */
  async tryAsk(...words: Words): Promise<Reply | null> {
    const [reply] = await this.tryAll([words]);
    return reply.kind === 'error' ? null : reply;
  }

  /** Returns the error to throw for an error reply to `what`. */
  refusal(what: string, reply: Reply): MigrateError {
    return new MigrateError(`The ${this.role} has refused ${what}: ${this.censored(reply.text)}`);
  }

  /** Servers repeat arguments in their errors, those of unknown commands in a shortened form. */
  private censored(text: string): string {
    const withoutArguments = text.replace(/, with args beginning with.*/s, '');
    return this.secrets.reduce((rest, secret) => rest.replaceAll(secret, '***'), withoutArguments);
  }

  async info(section: string): Promise<InfoFields> {
    return infoFields((await this.ask('INFO', section)).text);
  }

  /** Returns the value of a setting, or null if the server does not have it or does not tell. */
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
   * Yields all keys that exist from its beginning to its end, some perhaps twice. It shows its progress under `title`.
   * `options` are further words for SCAN.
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
