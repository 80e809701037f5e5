/** Reads keys at both servers, and decides whether they are equal. */
import { quoteWord } from '../../config/settings-words.ts';
import { STREAM_TYPE } from '../../storage/keyspace/data-types/stream-type.ts';
import { MAX_EXPIRY_MS } from '../../storage/keyspace/entry.ts';
import { isNewerRdbVersion } from '../../storage/keyspace/rdb/rdb-types.ts';
import { type CommandCopy, readWithCommands } from './command-copy.ts';
import { type Fingerprint, Fingerprints, ownInspector, type Unreadable } from './fingerprints.ts';
import { keyName, type Omissions } from './omissions.ts';
import {
  foreignTypeOf,
  formOf,
  hasKnownForm,
  hasSameBytes,
  isTimedSet,
  PayloadError,
  versionOf,
} from './payload-inspector.ts';
import { type KeyBatch, MigrateError, type Peer, type Words } from './peer.ts';

/** The replies to one batch of DUMPs lie in the memory of the source, which must not run short of it. */
const BATCH_BYTES = 8 << 20;
/** The size of a key if the source forbids MEMORY USAGE. */
const ASSUMED_BYTES = 128 << 10;
/** Two reads are never at the same time, so what expires this soon may be gone at only one server. */
const EXPIRY_MARGIN_MS = 1000;
const PERSISTENT = '-1';
const ABSENT = '-2';

export interface Value {
  readonly payload: string;
  /** The unix ms at which the key expires, or 0. It is a text, because it may exceed 2^53. */
  readonly expiry: string;
}

/** Works on batches of keys of one database, and changes the selected database of the peers. */
export class KeyValues {
  readonly source: Peer;
  readonly target: Peer;
  readonly omissions: Omissions;
  readonly aliases: readonly string[] | null;
  /** The name of the first key whose encoding a replica could neither read nor skip, or null. */
  unknownEncoding: string | null = null;
  /** True once a payload of the source has had a newer RDB version than Skein knows. */
  hasNewerVersion = false;
  private readonly inspector = ownInspector();
  private readonly fingerprints = new Fingerprints();
  /** How far the later of the servers' clocks is ahead of this machine's, in ms. */
  private readonly clockLeadMs: number;

  constructor(
    source: Peer,
    target: Peer,
    omissions: Omissions,
    clockLeadMs: number,
    aliases: readonly string[] | null,
  ) {
    this.source = source;
    this.target = target;
    this.omissions = omissions;
    this.aliases = aliases;
    this.clockLeadMs = clockLeadMs;
  }

  /** Cuts a batch into parts whose values have a bounded size, unless a part is a single key. */
  async split({ db, keys }: KeyBatch): Promise<KeyBatch[]> {
    await this.source.select(db);
    const sizes = await this.source.tryAll(keys.map((key) => ['MEMORY', 'USAGE', key]));
    const parts: string[][] = [];
    let bytes = Number.POSITIVE_INFINITY;
    for (const [i, { kind, text }] of sizes.entries()) {
      const size = kind === 'error' ? ASSUMED_BYTES : Number(text);
      bytes += size;
      if (bytes > BATCH_BYTES) {
        parts.push([]);
        bytes = size;
      }
      parts.at(-1)!.push(keys[i]);
    }
    return parts.map((part) => ({ db, keys: part }));
  }

  /**
   * Returns the values at the source as payloads that Skein reads, and notes the omissions. A key is null if it is
   * absent or cannot move. `decodesAll` also finds unknown encodings inside a known form; after the first unknown
   * encoding that is always done.
   */
  async atSource(batch: KeyBatch, decodesAll = false): Promise<(Value | null)[]> {
    const { db, keys } = batch;
    const values = await read(this.source, batch);
    const doubted = [...values.keys()].filter((i) => {
      if (values[i] === null) return false;
      this.hasNewerVersion ||= isNewerRdbVersion(versionOf(values[i].payload));
      return decodesAll || this.unknownEncoding !== null || !hasKnownForm(values[i].payload);
    });
    const results = await this.fingerprints.of(doubted.map((i) => [values[i]!.payload, 0, true] as const));
    const failed = doubted.flatMap((i, at) => {
      const result = results[at];
      return typeof result === 'string' || result === null ? [] : [{ i, error: result }];
    });
    const copies =
      failed.length === 0
        ? []
        : await readWithCommands(
            this.source,
            failed.map(({ i }) => keys[i]),
          );
    for (const [at, { i, error }] of failed.entries())
      values[i] = this.rebuilt(db, keys[i], values[i]!, error, copies[at]);
    for (const [i, value] of values.entries())
      if (value !== null && named(db, keys[i], () => this.isLossy(value))) this.omissions.recordLossy(db, keys[i]);
    return values;
  }

  /** Returns a value whose payload is unreadable with the payload of its copy, or null if there is no copy. */
  private rebuilt(db: number, key: string, value: Value, error: Unreadable, copy: CommandCopy): Value | null {
    const { type, commands } = copy;
    const foreignType = foreignTypeOf(value.payload);
    if (commands !== null || (foreignType ?? error.foreignType) === null) this.unknownEncoding ??= keyName(db, key);
    if (commands === null) {
      this.omissions.recordUnknown(db, key, foreignType ?? `${type}: ${error.errorText}`);
      return null;
    }
    if (copy.isLossy || isTimedSet(value.payload)) this.omissions.recordLossy(db, key);
    const payload = named(db, key, () => this.inspector.payloadAfter(key, commands));
    return payload === null ? null : { ...value, payload };
  }

  /**
   * Returns the keys of a part of `split` that differ. With `isStrict` it also returns those that only might: keys that
   * are about to expire, and streams, whose delivery counts and producers are not compared.
   */
  async differing(batch: KeyBatch, isStrict = false): Promise<string[]> {
    const [originals, copies] = await Promise.all([this.atSource(batch), read(this.target, batch)]);
    const nowMs = isStrict ? 0 : Date.now() + this.clockLeadMs + EXPIRY_MARGIN_MS;
    const different = new Set<string>();
    const unsure: { key: string; isPlain: boolean; values: Value[] }[] = [];
    for (const [i, key] of batch.keys.entries()) {
      const [original, copy] = [originals[i], copies[i]];
      if (original !== null && copy !== null) {
        if (original.expiry === copy.expiry && hasSameBytes(original.payload, copy.payload)) continue;
        if (isStrict && STREAM_TYPE.rdbTypes.includes(formOf(original.payload))) {
          different.add(key);
          continue;
        }
      }
      const isPlain = original !== null && named(batch.db, key, () => this.isLossy(original));
      unsure.push({ key, isPlain, values: [original, copy].filter((value) => isAlive(value, nowMs)) });
    }
    const requests = unsure.flatMap(({ isPlain, values }) =>
      values.map(({ payload }) => [payload, nowMs, isPlain] as const),
    );
    const fingerprints = (await this.fingerprints.of(requests)).values();
    for (const { key, values } of unsure) {
      // A key that is absent has no content, and neither has a hash whose fields have all expired.
      const contents = values.flatMap((value) => {
        const fingerprint = fingerprints.next().value as Fingerprint;
        if (typeof fingerprint === 'string') return `${expiryOf(value)} ${fingerprint}`;
        if (fingerprint === null) return [];
        if (fingerprint.foreignType === null) throw unreadable(batch.db, key, fingerprint.errorText);
        this.omissions.recordUnknown(batch.db, key, `${fingerprint.foreignType}: ${fingerprint.errorText}`);
        return [];
      });
      if (contents[0] !== contents[1]) different.add(key);
    }
    return batch.keys.filter((key) => different.has(key));
  }

  /** Returns the keys of a batch of the target that the source does not have. */
  async absentAtSource({ db, keys }: KeyBatch): Promise<string[]> {
    await this.source.select(db);
    const counts = await this.source.askAll(keys.map((key) => ['EXISTS', key]));
    return keys.filter((_, i) => counts[i].text === '0');
  }

  /** Gives the target the source's values of the keys of a part of `split`. Only those that `isWanted` are copied. */
  async copy(batch: KeyBatch, isWanted: (value: Value | null) => boolean = () => true): Promise<void> {
    const { target } = this;
    const { db, keys } = batch;
    const commands = (await this.atSource(batch)).flatMap((value, i): Words[] => {
      if (!isWanted(value)) return [];
      if (value === null) return [['DEL', keys[i]]];
      return [['RESTORE', keys[i], value.expiry, this.payloadForTarget(db, keys[i], value), 'REPLACE', 'ABSTTL']];
    });
    await target.select(db);
    for (const [i, reply] of (await target.tryWrites(commands)).entries()) {
      if (reply.kind !== 'error') continue;
      const [name, key] = commands[i];
      // A server may refuse a hash whose fields have all expired on the way. Then nothing is missing.
      if ((await this.differing({ db, keys: [key] })).length === 0) continue;
      throw target.refusal(`${name} of ${quoteWord(key)}`, reply);
    }
  }

  /** Returns the payload that the target can restore. */
  private payloadForTarget(db: number, key: string, { payload }: Value): string {
    return this.target.isSkein ? payload : named(db, key, () => this.inspector.convert(payload, this.target.dialect));
  }

  private isLossy({ payload }: Value): boolean {
    return !this.target.isSkein && this.inspector.isLossy(payload, this.target.dialect);
  }
}

function expiryOf({ expiry }: Value): number {
  return Math.min(Number(expiry), MAX_EXPIRY_MS);
}

function isAlive(value: Value | null, nowMs: number): value is Value {
  return value !== null && (expiryOf(value) === 0 || expiryOf(value) > nowMs);
}

async function read(peer: Peer, { db, keys }: KeyBatch): Promise<(Value | null)[]> {
  await peer.select(db);
  const commands: string[][] = [];
  for (const key of keys) commands.push(['DUMP', key], ['PEXPIRETIME', key]);
  const replies = await peer.askAll(commands);
  return keys.map((_, i) => {
    const [dump, expiry] = [replies[2 * i], replies[2 * i + 1].text];
    if (dump.kind === 'nil' || expiry === ABSENT) return null;
    return { payload: dump.text, expiry: expiry === PERSISTENT ? '0' : expiry };
  });
}

/** Adds the key to the error of a payload. */
function named<T>(db: number, key: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof PayloadError)) throw error;
    throw unreadable(db, key, error.message);
  }
}

function unreadable(db: number, key: string, reason: string): MigrateError {
  return new MigrateError(`The value of ${keyName(db, key)} cannot be read: ${reason}`);
}
