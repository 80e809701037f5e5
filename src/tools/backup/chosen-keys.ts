/**
 * `skein restore --into`: copies chosen keys of loaded data into a running server.
 *
 * Invariant 1: the only write command is one RESTORE for each chosen key. So each key appears whole, and without
 *              REPLACE the target itself keeps a key that a client has written meanwhile.
 * Invariant 2: every obstacle that can be foreseen is reported before the first write.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { TYPE_TIME_SERIES } from '../../features/time-series/series-root.ts';
import { seriesStoreOf } from '../../features/time-series/series-store.ts';
import { dataTypeOf } from '../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { GlobPattern } from '../../storage/keyspace/patterns/glob-pattern.ts';
import { isLossyIn, payloadOf, payloadUpTo } from '../../storage/keyspace/rdb/rdb-payload.ts';
import type { OfflineData } from '../check/offline-data.ts';
import { addressText } from '../cli/cluster-nodes.ts';
import { restoreCommand } from '../migrate/key-values.ts';
import { counted, say, showBar } from '../migrate/migrate-screen.ts';
import { examples, keyName, Omissions } from '../migrate/omissions.ts';
import type { Peer } from '../migrate/peer.ts';
import { typesLackingAt } from '../migrate/server-survey.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { KeyRouter } from './key-router.ts';
import type { KeyChoice } from './restore-options.ts';

const BATCH_KEYS = 500;
const BATCH_BYTES = 4 << 20;
/** The longest byte string that V8 can hold, less room for the rest of the command. */
const MAX_PAYLOAD_BYTES = 2 ** 29 - 2 ** 20;
/** Only a value that takes more memory than this is serialized to check its size. No server's limit is lower. */
const LARGE_VALUE_BYTES = 1 << 18;
const MEMORY_SAMPLES = 16;
/** Without a terminal, progress is a line this often. */
const PROGRESS_MS = 5000;

interface ChosenKey {
  readonly ks: Keyspace;
  readonly db: number;
  readonly entry: Handle;
  /** Its memory, which approximates the size of its payload, and its memory at the target. */
  readonly bytes: number;
  /** True if the target had the key when it was checked. */
  exists: boolean;
}

function keyOf({ ks, entry }: Pick<ChosenKey, 'ks' | 'entry'>): string {
  ks.key(entry);
  return ks.kBuf.toString('latin1', ks.kStart, ks.kEnd);
}

const nameOf = (key: ChosenKey): string => keyName(key.db, keyOf(key));
const namesOf = (keys: readonly ChosenKey[]): string => examples(keys.slice(0, BATCH_KEYS).map(nameOf));
const hasExpired = ({ ks, entry }: ChosenKey): boolean => ks.unexpiredParts(entry, Date.now()) === 0;
const hasRules = ({ ks, entry }: ChosenKey): boolean =>
  ks.typeOf(entry) === TYPE_TIME_SERIES && seriesStoreOf(ks).links.rulesOf(ks.structure(entry)).length > 0;

/** Returns the keys that match, sorted by database. */
export function chooseKeys({ access }: OfflineData, choice: KeyChoice): ChosenKey[] {
  const patterns = choice.patterns.map((text) => {
    const pattern = new GlobPattern();
    pattern.set(Buffer.from(text, 'latin1'), 0, text.length);
    return pattern;
  });
  const keys: ChosenKey[] = [];
  for (const ks of access.spaces)
    for (const db of ks.openDatabases.filter((one) => (choice.db ?? one) === one))
      ks.forEach(db, (entry) => {
        ks.key(entry);
        if (patterns.some((pattern) => pattern.fits(ks.kBuf, ks.kStart, ks.kEnd)))
          keys.push({ ks, db, entry, bytes: ks.uncompressedMemoryOf(entry, MEMORY_SAMPLES), exists: false });
      });
  return keys.sort((a, b) => a.db - b.db);
}

/** One run of `--into`. Call `run` once. */
export class KeyRestore {
  private readonly router: KeyRouter;
  private readonly choice: KeyChoice;
  private readonly omissions: Omissions;
  /** The keys by their outcome, or with --dry-run by the outcome that they would have. */
  private readonly done: Record<'create' | 'replace' | 'keep' | 'expired', ChosenKey[]> = {
    create: [],
    replace: [],
    keep: [],
    expired: [],
  };

  constructor(router: KeyRouter, choice: KeyChoice) {
    this.router = router;
    this.choice = choice;
    this.omissions = new Omissions({ ...choice, skipsUnknownTypes: false, acceptedMissing: [] });
  }

  /** Copies the keys, and prints what it has done, also if it fails. Throws BackupError and MigrateError. */
  async run(keys: readonly ChosenKey[]): Promise<void> {
    const { choice, done, omissions } = this;
    const shares = await this.check(keys);
    const obstacles: string[] = [];
    for (const [peer, share] of shares) obstacles.push(...(await this.obstaclesAt(peer, share)));
    obstacles.push(...omissions.obstacles());
    if (done.expired.length === keys.length)
      obstacles.push(`All matching keys have expired since: ${namesOf(done.expired)}.`);
    if (obstacles.length > 0) throw new BackupError([...obstacles, 'Nothing was changed.'].join('\n'));
    omissions.list();
    const wanted = [...shares.values()].flat().sort((a, b) => a.db - b.db);
    try {
      if (choice.isDryRun) this.pretend(wanted);
      else await this.copy(wanted);
    } catch (error) {
      say('The restore has stopped. Run the command again to finish it.');
      throw error;
    } finally {
      this.summarize(keys.length);
    }
  }

  /** Asks which keys exist, and returns the keys that each node is to receive. */
  private async check(keys: readonly ChosenKey[]): Promise<Map<Peer, ChosenKey[]>> {
    const shares = new Map<Peer, ChosenKey[]>();
    for (const batch of this.batchesOf(keys, 'Checking')) {
      const names = batch.map(keyOf);
      await this.router.run(
        batch[0].db,
        names,
        (i) => ['EXISTS', names[i]],
        (i, { peer, reply }) => {
          const key = batch[i];
          if (reply.kind === 'error') throw peer.refusal(`EXISTS of ${nameOf(key)}`, reply);
          key.exists = reply.text === '1';
          if (key.exists && !this.choice.replaces) return void this.done.keep.push(key);
          if (!shares.has(peer)) shares.set(peer, []);
          shares.get(peer)!.push(key);
        },
      );
    }
    return shares;
  }

  private async obstaclesAt(peer: Peer, keys: readonly ChosenKey[]): Promise<string[]> {
    const obstacles: string[] = [];
    const name = `The target at ${addressText(peer.endpoint)}`;
    const lacking = await typesLackingAt(peer);
    const stranded = keys.filter(
      ({ ks, entry }) => ks.typeOf(entry) !== TYPE_STRING && lacking.has(dataTypeOf(ks.typeOf(entry)).name),
    );
    if (stranded.length > 0)
      obstacles.push(`${name} cannot read the type of ${counted(stranded.length, 'keys')}: ${namesOf(stranded)}.`);
    const limit = Math.min(Number(await peer.setting('proto-max-bulk-len')) || Infinity, MAX_PAYLOAD_BYTES);
    const huge = keys.filter(
      ({ ks, entry, bytes }) => bytes > LARGE_VALUE_BYTES && !payloadUpTo(limit, ks, entry, true),
    );
    if (huge.length > 0)
      obstacles.push(`${name} takes no value over ${counted(limit, 'bytes')} (proto-max-bulk-len): ${namesOf(huge)}.`);
    if (!peer.isSkein)
      for (const key of keys)
        if (isLossyIn(key.ks, key.entry, peer.dialect)) this.omissions.recordLossy(key.db, keyOf(key));
    const ruled = peer.isSkein ? [] : keys.filter(hasRules);
    const lossText = `${name} drops the compaction rules of ${counted(ruled.length, 'keys')}: ${namesOf(ruled)}.`;
    if (ruled.length > 0 && this.choice.acceptsLosses) say(`WARNING: ${lossText} Use TS.CREATERULE.`);
    else if (ruled.length > 0) obstacles.push(`${lossText} --accept-losses restores the series without them.`);
    const memory = await peer.info('memory');
    const max = Number(memory.get('maxmemory'));
    const used = Number(memory.get('used_memory')) - Number(memory.get('mem_not_counted_for_evict') ?? 0);
    const compresses = memory.get('string_compression') === 'yes';
    const sizeOf = ({ ks, entry, bytes }: ChosenKey) => (compresses ? ks.memoryOf(entry, MEMORY_SAMPLES) : bytes);
    const needed = keys.reduce((sum, key) => sum + (key.exists ? 0 : sizeOf(key)), 0);
    const evicts = memory.get('maxmemory_policy') !== 'noeviction';
    if (max > 0 && needed > 0 && used + needed > max && !(evicts && this.choice.acceptsLosses))
      obstacles.push(
        `${name} has no room for about ${counted(needed, 'bytes')}. Raise its maxmemory.` +
          (compresses ? ' With --string-compression yes, this check counts the compressed sizes.' : '') +
          (evicts ? ' --accept-losses lets it evict other keys.' : ''),
      );
    return obstacles;
  }

  private pretend(keys: readonly ChosenKey[]): void {
    for (const key of keys) this.done[key.exists ? 'replace' : 'create'].push(key);
    for (const outcome of ['create', 'replace', 'keep'] as const)
      for (const key of this.done[outcome]) say(`${outcome} ${nameOf(key)}`);
  }

  private async copy(keys: readonly ChosenKey[]): Promise<void> {
    const { done, choice } = this;
    for (const batch of this.batchesOf(keys, 'Restoring')) {
      const names = batch.map(keyOf);
      let refusal: Error | undefined;
      await this.router.run(
        batch[0].db,
        names,
        (i, peer) => {
          const { ks, db, entry } = batch[i];
          const { buf, pos } = payloadOf(ks, entry, true);
          const value = { payload: buf.toString('latin1', 0, pos), expiry: String(Math.max(ks.expiryOf(entry), 0)) };
          return restoreCommand(peer, db, names[i], value, choice.replaces);
        },
        (i, { peer, reply }) => {
          const key = batch[i];
          if (reply.kind !== 'error') done[key.exists ? 'replace' : 'create'].push(key);
          else if (reply.text.startsWith('BUSYKEY')) done.keep.push(key);
          // A server may reject a hash whose fields have all expired in transit.
          else if (hasExpired(key)) done.expired.push(key);
          else refusal ??= peer.refusal(`RESTORE of ${nameOf(key)}`, reply);
        },
      );
      if (refusal !== undefined) throw refusal;
    }
  }

  /**
   * Yields keys of one database at a time, and shows the progress. It leaves out expired keys, because their RESTORE
   * would delete the target's key.
   */
  private *batchesOf(keys: readonly ChosenKey[], title: string): Generator<ChosenKey[], void, void> {
    let shownMs = performance.now();
    for (let at = 0; at < keys.length;) {
      const batch: ChosenKey[] = [];
      const [{ db }, end] = [keys[at], Math.min(at + BATCH_KEYS, keys.length)];
      for (let bytes = 0; at < end && keys[at].db === db && bytes < BATCH_BYTES; bytes += keys[at++].bytes)
        (hasExpired(keys[at]) ? this.done.expired : batch).push(keys[at]);
      if (batch.length > 0) yield batch;
      showBar(title, at, keys.length, 'keys');
      if (process.stderr.isTTY || performance.now() - shownMs < PROGRESS_MS) continue;
      shownMs = performance.now();
      process.stderr.write(`${title}: ${at.toLocaleString('en-US')} of ${counted(keys.length, 'keys')}\n`);
    }
  }

  private summarize(matching: number): void {
    const { create, replace, keep, expired } = this.done;
    const { isDryRun, target } = this.choice;
    const count = ({ length }: readonly ChosenKey[]): string => length.toLocaleString('en-US');
    say(
      `${isDryRun ? 'Would restore' : 'Restored'} ${counted(create.length + replace.length, 'keys')} into ${addressText(target)}. ` +
        `Of ${matching.toLocaleString('en-US')} that match: ${count(create)} created, ${count(replace)} replaced, ` +
        `${count(keep)} kept, ${count(expired)} expired.`,
    );
    if (keep.length > 0) say(`Kept, because they exist: ${namesOf(keep)}. --replace overwrites them.`);
    if (expired.length > 0) say(`Left out, because they have expired since: ${namesOf(expired)}.`);
    if (isDryRun) say('Nothing was changed.');
  }
}
