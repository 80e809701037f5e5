/**
 * `skein restore --history`. It replays the archive, because only the data shows whether a record such as LPOP, FLUSHDB
 * or SWAPDB has removed the key.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { fromByteString, quoteWord } from '../../config/settings-words.ts';
import { keysWithSpecs } from '../../engine/api/spec/command-keys.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import type { OfflineData } from '../check/offline-data.ts';
import { say } from '../migrate/migrate-screen.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { timelineNumbered } from './archive-choice.ts';
import { type ArchiveFile, filesOf, type Timeline, timeText } from './archive-files.ts';
import { type Archive, ArchiveReplay, NO_LIMIT } from './archive-replay.ts';
import { damageText, orDamage } from './archive-survey.ts';
import { shellWord } from './backup-options.ts';
import type { StateChoice } from './restore-options.ts';
import type { StreamRecord } from './stream-records.ts';

/** The last time that `Date` can format. A key can expire later. */
const MAX_DATE_MS = 8.64e15;

/** The key in one database. */
interface Presence {
  readonly entry: Handle;
  readonly expiry: number;
}

/** Prints the history of `key`, a byte string. Throws BackupError if the history is empty or incomplete. */
export function showHistory(archive: Archive, choice: StateChoice, key: string, db: number | null): void {
  const history = new KeyHistory(archive, key, db);
  const timelines = choice.timeline === null ? archive.timelines : [timelineNumbered(archive, choice.timeline)];
  for (const timeline of timelines) history.follow(timeline, choice.untilMs);
  const { lastLoss } = history;
  if (lastLoss !== null) {
    const pattern = shellWord(fromByteString(key).replace(/[*?[\]\\]/g, '\\$&'));
    const destination = `--match${key.startsWith('-') ? '=' : ' '}${pattern} --db ${lastLoss.db} --into redis://HOST:PORT`;
    say(`To bring back the key as it was before it was last deleted:\n  ${archive.commandFor(lastLoss, destination)}`);
  }
  if (!history.isComplete)
    throw new BackupError('The history is incomplete, because parts of the archive cannot be read.');
  if (history.hasEvents) return;
  const isNarrowed = db !== null || choice.timeline !== null || Number.isFinite(choice.untilMs);
  const scope = isNarrowed ? ' in the part that --db, --timeline or --until has chosen' : '';
  throw new BackupError(`The archive has no key ${quoteWord(key)}${scope}. --history takes no pattern.`);
}

class KeyHistory {
  hasEvents = false;
  isComplete = true;
  /** The state before the latest deletion that can be undone, or null. */
  lastLoss: { timeline: number; untilMs: number; db: number } | null = null;
  private readonly archive: Archive;
  private readonly key: Buffer;
  private readonly db: number | null;
  private present = new Map<number, Presence>();
  /** When the key last appeared in each database, in Unix ms. */
  private readonly createdMs = new Map<number, number>();
  /** The end of what has been replayed so far. */
  private end = { timeline: 0, untilMs: 0 };

  constructor(archive: Archive, key: string, db: number | null) {
    this.archive = archive;
    this.key = Buffer.from(key, 'latin1');
    this.db = db;
  }

  /** Prints the events of a timeline. After damage it continues with the next snapshot. */
  follow(timeline: Timeline, untilMs: number): void {
    const snapshots = filesOf(timeline, 'snapshot');
    let reached = -1;
    for (const snapshot of snapshots) {
      if (snapshot.ms > untilMs || snapshot.offset <= reached) continue;
      const damage = orDamage(() => {
        const replay = new ArchiveReplay(this.archive, { timeline, ms: untilMs, offset: NO_LIMIT });
        replay.loadRdb(snapshot);
        this.compareSnapshot(replay.data, timeline, snapshot);
        replay.observer = (record, receivedMs) => {
          if (!this.mayChange(record)) return;
          // A snapshot can have a write before the stream has delivered it.
          const ms = Math.min(receivedMs, snapshots.find(({ offset }) => offset > record.offset)?.ms ?? NO_LIMIT);
          this.compareRecord(replay.data, timeline, record, ms);
        };
        const damage = replay.applyStream();
        reached = damage === null ? NO_LIMIT : replay.offset;
        this.end = { timeline: timeline.number, untilMs: replay.receivedMs };
        replay.release();
        return damage;
      });
      if (!(damage instanceof DamageError)) continue;
      this.isComplete = false;
      say(`WARNING: Writes are missing here: ${damageText(damage)}`);
    }
  }

  private find({ access }: OfflineData): Map<number, Presence> {
    const [{ key }, [ks]] = [this, access.spaces];
    const hash = ks.hasher.hash(key, 0, key.length);
    const found = new Map<number, Presence>();
    for (const db of ks.openDatabases) {
      const entry = (this.db ?? db) === db ? ks.find(db, hash, key, 0, key.length) : 0;
      if (entry !== 0) found.set(db, { entry, expiry: ks.expiryOf(entry) });
    }
    return found;
  }

  private compareSnapshot(data: OfflineData, timeline: Timeline, { ms }: ArchiveFile): void {
    const [before, after] = [this.present, this.find(data)];
    const source = `the snapshot of timeline ${timeline.number}`;
    for (const [db, { expiry }] of before) {
      if (after.has(db)) continue;
      const hasExpired = expiry !== NO_EXPIRY && expiry <= ms;
      this.print(ms, db, hasExpired ? 'expired' : 'missing', `in the gap before ${source}`);
      if (!hasExpired) this.lastLoss = { ...this.end, db };
    }
    for (const [db, { expiry }] of after) {
      this.print(ms, db, 'exists', `in ${source}${expiryText(expiry)}`);
      this.createdMs.set(db, ms);
    }
    this.present = after;
  }

  /** A record without keys, such as FLUSHALL or SWAPDB, can change any key. */
  private mayChange({ command, args }: Readonly<StreamRecord>): boolean {
    for (let i = 1; i < args.count; i++) if (this.isKeyAt(args, i)) return true;
    return command!.spec.keys.length === 0;
  }

  private isKeyAt(args: StreamRecord['args'], i: number): boolean {
    return args.length(i) === this.key.length && this.key.compare(args.buf, args.starts[i], args.ends[i]) === 0;
  }

  private compareRecord(data: OfflineData, timeline: Timeline, record: Readonly<StreamRecord>, ms: number): void {
    const { args, command } = record;
    const [before, after] = [this.present, this.find(data)];
    const cause = `by ${command!.fullName.replace('|', ' ').toUpperCase()}`;
    for (const [db, { expiry }] of before) {
      if (after.has(db)) continue;
      // The source propagates the expiry of a key as its deletion.
      if (expiry !== NO_EXPIRY && expiry <= ms) this.print(ms, db, 'expired', `at ${timeText(expiry)}`);
      else {
        this.print(ms, db, 'deleted', cause);
        if (this.createdMs.get(db)! < ms) this.lastLoss = { timeline: timeline.number, untilMs: ms - 1, db };
      }
    }
    const keys = keysWithSpecs(command!, args) ?? [];
    const isWritten = keys.some(({ at, spec }) => this.isKeyAt(args, at) && !spec.flags.includes('RO'));
    for (const [db, { entry, expiry }] of after) {
      const old = before.get(db);
      if (old?.entry === entry && !(isWritten && db === record.db)) continue;
      if (old === undefined) this.createdMs.set(db, ms);
      const ttl = expiry === (old?.expiry ?? NO_EXPIRY) ? '' : expiryText(expiry) || ', no longer expires';
      this.print(ms, db, old === undefined ? 'created' : 'written', cause + ttl);
    }
    this.present = after;
  }

  private print(ms: number, db: number, event: string, details: string): void {
    this.hasEvents = true;
    say(`${timeText(ms)}  db ${db}  ${event} ${details}`);
  }
}

const expiryText = (expiry: number): string =>
  expiry === NO_EXPIRY ? '' : `, expires at ${timeText(Math.min(expiry, MAX_DATE_MS))}`;
