/** Reads keys from the source and the target, compares them, and copies them. */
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
  isSeries,
  isTimedSet,
  PayloadError,
  versionOf,
} from './payload-inspector.ts';
import { type KeyBatch, MigrateError, type Peer, type Words } from './peer.ts';
import { linker, readLinks } from './series-rules.ts';

/** Limits the total size of one batch of DUMPs, because the source buffers their replies in memory. */
const BATCH_BYTES = 8 << 20;
/** The size assumed for each key if the source does not allow MEMORY USAGE. */
const ASSUMED_BYTES = 128 << 10;
/**
 * The two servers are never read at exactly the same time, so data that expires within this margin may be missing on
 * only one of them.
 */
const EXPIRY_MARGIN_MS = 1000;
const PERSISTENT = '-1';
const ABSENT = '-2';

export interface Value {
  readonly payload: string;
  /** The key's expiry time in Unix ms, or '0' for none. It is a string, because it may exceed 2^53. */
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
  /** True once a time series has been read from the source. */
  hasSeries = false;
  private readonly inspector = ownInspector();
  private readonly fingerprints = new Fingerprints();
  /** How far the more advanced of the two server clocks is ahead of this machine's clock, in ms. */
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

  /**
   * Splits a batch into smaller batches whose values total at most BATCH_BYTES. A larger key gets a batch of its own.
   */
  async split({ db, keys }: KeyBatch): Promise<KeyBatch[]> {
    await this.source.select(db);
    const sizes = await this.source.tryAll(keys.map((key) => ['MEMORY', 'USAGE', key]));
    const lengths = await this.plainLengths(keys);
    const parts: string[][] = [];
    let bytes = Number.POSITIVE_INFINITY;
    for (const [i, { kind, text }] of sizes.entries()) {
      const size = Math.max(kind === 'error' ? ASSUMED_BYTES : Number(text), lengths.get(keys[i]) ?? 0);
      bytes += size;
      if (bytes > BATCH_BYTES) {
        parts.push([]);
        bytes = size;
      }
      parts.at(-1)!.push(keys[i]);
    }
    return parts.map((part) => ({ db, keys: part }));
  }

  /** Returns the lengths of the strings if the source compresses them, because MEMORY USAGE then shows less. */
  private async plainLengths(keys: readonly string[]): Promise<Map<string, number>> {
    const { source } = this;
    if (source.facts.get('string_compression') !== 'yes' && !Number(source.facts.get('compressed_strings')))
      return new Map();
    const types = await source.askAll(keys.map((key) => ['TYPE', key]));
    const strings = keys.filter((_, i) => types[i].text === 'string');
    const lengths = await source.tryAll(strings.map((key) => ['STRLEN', key]));
    return new Map(lengths.map(({ kind, text }, i) => [strings[i], kind === 'error' ? ASSUMED_BYTES : Number(text)]));
  }

  /**
   * Reads the values from the source as payloads that Skein can decode, and records any omissions. An entry is null if
   * the key is absent or cannot be migrated.
   *
   * By default, only payloads of an unknown RDB type are decoded. With `decodesAll`, or once an unknown encoding has
   * been seen, every payload is decoded, which also detects unknown encodings within a known RDB type.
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
    await this.addLinks(batch, values);
    for (const [i, value] of values.entries())
      if (value !== null && withKeyInError(db, keys[i], () => this.isLossy(value)))
        this.omissions.recordLossy(db, keys[i]);
    return values;
  }

  /** Adds their compaction rules to the time series among `values`, unless the source's payloads contain them. */
  private async addLinks({ db, keys }: KeyBatch, values: (Value | null)[]): Promise<void> {
    const series = [...values.keys()].filter((i) => values[i] !== null && isSeries(values[i].payload));
    this.hasSeries ||= series.length > 0;
    if (series.length === 0 || this.source.isSkein || !this.target.isSkein) return;
    const links = await readLinks(this.source, { db, keys: series.map((i) => keys[i]) });
    for (const [at, i] of series.entries()) {
      const [link, value] = [linker(db, keys[i], links[at]), values[i]!];
      if (link === null) continue;
      try {
        values[i] = { ...value, payload: this.inspector.changed(value.payload, link) };
      } catch (error) {
        // The comparison reports a series that Skein cannot read.
        if (!(error instanceof PayloadError)) throw error;
      }
    }
  }

  /**
   * Replaces an unreadable payload with one built from `copy`, which was read with ordinary commands. Returns null if
   * the key could not be copied that way or no longer exists.
   */
  private rebuilt(db: number, key: string, value: Value, error: Unreadable, copy: CommandCopy): Value | null {
    const { type, commands } = copy;
    const foreignType = foreignTypeOf(value.payload);
    if (commands !== null || (foreignType ?? error.foreignType) === null) this.unknownEncoding ??= keyName(db, key);
    if (commands === null) {
      this.omissions.recordUnknown(db, key, foreignType ?? `${type}: ${error.errorText}`);
      return null;
    }
    if (copy.isLossy || isTimedSet(value.payload)) this.omissions.recordLossy(db, key);
    const payload = withKeyInError(db, key, () => this.inspector.payloadAfter(key, commands));
    return payload === null ? null : { ...value, payload };
  }

  /**
   * Returns the keys that differ between the servers. `batch` must come from `split`. With `isStrict`, also returns
   * keys that might differ: keys that are about to expire, and streams with different payloads, because their delivery
   * counts and producers are not compared.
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
      // The payloads of another target lack the rules of a series, which series-rules.ts compares instead.
      const lacksRules = original !== null && !this.target.isSkein && isSeries(original.payload);
      const isPlain = lacksRules || (original !== null && withKeyInError(batch.db, key, () => this.isLossy(original)));
      unsure.push({ key, isPlain, values: [original, copy].filter((value) => isAlive(value, nowMs)) });
    }
    const requests = unsure.flatMap(({ isPlain, values }) =>
      values.map(({ payload }) => [payload, nowMs, isPlain] as const),
    );
    const fingerprints = (await this.fingerprints.of(requests)).values();
    for (const { key, values } of unsure) {
      // An absent key and a hash whose fields have all expired both yield no content, so they compare as equal.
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

  /** Given a batch of the target's keys, returns the keys that do not exist on the source. */
  async absentAtSource({ db, keys }: KeyBatch): Promise<string[]> {
    await this.source.select(db);
    const counts = await this.source.askAll(keys.map((key) => ['EXISTS', key]));
    return keys.filter((_, i) => counts[i].text === '0');
  }

  /**
   * Copies keys from the source to the target with RESTORE, and deletes keys that the source lacks. `batch` must come
   * from `split`. Values for which `isWanted` returns false are skipped.
   */
  async copy(batch: KeyBatch, isWanted: (value: Value | null) => boolean = () => true): Promise<void> {
    const { target } = this;
    const { db, keys } = batch;
    const commands = (await this.atSource(batch)).flatMap((value, i): Words[] => {
      if (!isWanted(value)) return [];
      if (value === null) return [['DEL', keys[i]]];
      return [restoreCommand(target, db, keys[i], value, true)];
    });
    await target.select(db);
    for (const [i, reply] of (await target.tryWrites(commands)).entries()) {
      if (reply.kind !== 'error') continue;
      const [name, key] = commands[i];
      // A server may reject a hash whose fields have all expired in transit. That is harmless, so fail only if the key
      // really differs.
      if ((await this.differing({ db, keys: [key] })).length === 0) continue;
      throw target.refusal(`${name} of ${quoteWord(key)}`, reply);
    }
  }

  private isLossy({ payload }: Value): boolean {
    return !this.target.isSkein && this.inspector.isLossy(payload, this.target.dialect);
  }
}

/**
 * Returns the command that creates a key at the target, with a payload that the target can read. Unless it `replaces`
 * an existing key, the target then replies with BUSYKEY. Throws MigrateError.
 */
export function restoreCommand(target: Peer, db: number, key: string, value: Value, replaces: boolean): Words {
  const payload = target.isSkein
    ? value.payload
    : withKeyInError(db, key, () => ownInspector().convert(value.payload, target.dialect));
  return ['RESTORE', key, value.expiry, payload, ...(replaces ? ['REPLACE'] : []), 'ABSTTL'];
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

/** Runs `work`, and converts a PayloadError to a MigrateError that names the key. */
function withKeyInError<T>(db: number, key: string, work: () => T): T {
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
