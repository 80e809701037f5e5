/**
 * Draws random keys from a server, with their sizes and string values. It sends ordinary commands, so the ACL rules of
 * the connection's user apply. It changes neither the data nor the access times and counts on which eviction depends.
 */
import type { Reply } from '../../resp/reply-decoder.ts';
import type { ServerSample } from '../interval.ts';

/** The sample ends at the first of these limits. The last pipeline can exceed the bytes and the time. */
export const SAMPLE_LIMITS = { draws: 4000, bytes: 24 << 20, ms: 3000 };
const MAX_DRAWS_PER_PIPELINE = 128;
/** A pipeline reads at most this many bytes of values, or one larger value. */
const PIPELINE_BYTES = 256 << 10;
/** After this many draws for each key, 95 % of the keys have been seen. */
const MAX_DRAWS_PER_KEY = 3;

type Words = readonly string[];

/** Sends commands in one pipeline, and returns their replies. Each character of a text is one byte. */
export type RunCommands = (commands: readonly Words[]) => Promise<Reply[]>;

/** The server has replied with an error, for example because the user may not read all keys. */
export class SampleRefusedError extends Error {}

type KeyTest = (name: string, db: number) => boolean;

interface Database {
  readonly index: number;
  readonly keys: number;
  readonly expires: number;
  drawn: number;
}

interface DrawnKey {
  readonly db: number;
  readonly name: string;
  /** True if most keys of its database have an expiry time. */
  readonly mayExpire: boolean;
}

export interface SampledKey extends DrawnKey {
  /** The reply of MEMORY USAGE. */
  readonly bytes: number;
  /** The value, if the key is a string that is not too large. */
  readonly value: Buffer | null;
}

/** Returns the databases that have keys. */
export function databasesOf(info: ServerSample['info']): Database[] {
  return [...info].flatMap(([field, text]) => {
    const found = /^db(\d+):keys=([1-9]\d*),expires=(\d+)/.exec(`${field}:${text}`);
    return found === null
      ? []
      : { index: Number(found[1]), keys: Number(found[2]), expires: Number(found[3]), drawn: 0 };
  });
}

/** Draws one sample. It leaves its connection with CLIENT NO-TOUCH ON, and possibly in another database. */
export class RandomKeys {
  private readonly run: RunCommands;
  private readonly info: ServerSample['info'];
  private readonly maxStringBytes: number;
  private readonly accepts: KeyTest;
  private readonly seen = new Set<string>();
  private selected = 0;

  /**
   * `info` has the default sections of INFO. A string that uses more than `maxStringBytes` is not read. `accepts` is
   * called once for each distinct key that is drawn, and a key that it rejects is skipped.
   */
  constructor(run: RunCommands, info: ServerSample['info'], maxStringBytes: number, accepts: KeyTest = () => true) {
    this.accepts = accepts;
    this.run = run;
    this.info = info;
    this.maxStringBytes = maxStringBytes;
  }

  /** Yields distinct keys in random order. Throws SampleRefusedError. */
  async *draw(): AsyncGenerator<SampledKey> {
    const databases = databasesOf(this.info);
    const total = databases.reduce((sum, { keys }) => sum + keys, 0);
    const maxDraws = Math.min(SAMPLE_LIMITS.draws, MAX_DRAWS_PER_KEY * total);
    const endMs = performance.now() + SAMPLE_LIMITS.ms;
    if (total > 0) await this.prepare();
    let bytes = 0;
    for (let draws = 0; draws < maxDraws;) {
      // The pipelines start small, so that a user who may read only some keys leaves few entries in ACL LOG.
      draws += Math.min(draws + 1, MAX_DRAWS_PER_PIPELINE, maxDraws - draws);
      const keys = await this.drawKeys(databases, draws / total);
      bytes += keys.reduce((sum, { name }) => sum + name.length, 0);
      for await (const key of this.read(keys)) {
        yield key;
        bytes += key.value?.length ?? 0;
        if (bytes >= SAMPLE_LIMITS.bytes || performance.now() >= endMs) return;
      }
      if (bytes >= SAMPLE_LIMITS.bytes || performance.now() >= endMs) return;
    }
  }

  private async prepare(): Promise<void> {
    const isClusterReplica = this.info.get('cluster_enabled') === '1' && this.info.get('role') === 'slave';
    await this.ask([[0, ['CLIENT', 'NO-TOUCH', 'ON']]]);
    if (isClusterReplica && this.info.get('raft_enabled') !== '1') await this.ask([[0, ['READONLY']]]);
  }

  /** Draws from each database until it has had `share` of its keys in draws. Returns the keys that are new. */
  private async drawKeys(databases: readonly Database[], share: number): Promise<DrawnKey[]> {
    const from: (Database & { readonly turn: number })[] = [];
    for (const db of databases)
      for (; db.drawn < Math.round(share * db.keys); db.drawn++) from.push({ ...db, turn: (db.drawn + 0.5) / db.keys });
    // Interleave the databases, because a limit can end the sample after any key.
    from.sort((a, b) => a.turn - b.turn);
    const names = await this.ask(from.map(({ index }) => [index, ['RANDOMKEY']]));
    return from.flatMap(({ index: db, keys, expires }, i) => {
      const { kind, text: name } = names[i];
      if (kind === 'nil' || this.seen.has(`${db} ${name}`)) return [];
      this.seen.add(`${db} ${name}`);
      return this.accepts(name, db) ? { db, name, mayExpire: 2 * expires > keys } : [];
    });
  }

  /** Yields the keys that still exist, with their sizes and values. */
  private async *read(keys: readonly DrawnKey[]): AsyncGenerator<SampledKey> {
    const facts = await this.ask(
      keys.flatMap(({ db, name }) => [
        [db, ['TYPE', name]],
        [db, ['MEMORY', 'USAGE', name]],
      ]),
    );
    const waiting = keys.flatMap((key, i) => {
      const bytes = Number(facts[2 * i + 1].text);
      const isRead = facts[2 * i].text === 'string' && bytes <= this.maxStringBytes;
      return bytes > 0 ? { key: { ...key, bytes }, isRead } : [];
    });
    while (waiting.length > 0) {
      let bytes = 0;
      const end = waiting.findIndex(({ key, isRead }) => (bytes += isRead ? key.bytes : 0) > PIPELINE_BYTES);
      const part = waiting.splice(0, end < 0 ? waiting.length : Math.max(1, end));
      // Unlike GET, GETRANGE bounds the reply even if the value has grown since MEMORY USAGE.
      const strings = part.filter(({ isRead }) => isRead).map(({ key }) => key);
      const values = await this.ask(strings.map((key) => [key.db, ['GETRANGE', key.name, '0', String(key.bytes)]]));
      for (const { key, isRead } of part) {
        const reply = isRead ? values.shift()! : null;
        yield { ...key, value: reply?.kind === 'string' ? Buffer.from(reply.text, 'latin1') : null };
      }
    }
  }

  /** Runs each command in its database. Throws for any error but that of a key whose type has just changed. */
  private async ask(commands: readonly (readonly [db: number, words: Words])[]): Promise<Reply[]> {
    if (commands.length === 0) return [];
    const pipeline: Words[] = [];
    for (const [db, words] of commands) {
      if (db !== this.selected) pipeline.push(['SELECT', String((this.selected = db))]);
      pipeline.push(words);
    }
    const replies = await this.run(pipeline);
    const failed = replies.findIndex(({ kind, text }) => kind === 'error' && !text.startsWith('WRONGTYPE'));
    // An error can quote a key, and clients choose key names, so it is made safe for a terminal.
    if (failed >= 0) throw new SampleRefusedError(replies[failed].text.slice(0, 200).replace(/[^ -~]/g, '?'));
    return replies.filter((_, i) => pipeline[i][0] !== 'SELECT');
  }
}
