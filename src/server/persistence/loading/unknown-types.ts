/**
 * Implements the skip-unknown-types setting: skips values and records from another server whose types Skein does not
 * support, and logs their keys.
 */
import type { SettingsStore } from '../../../config/settings-store.ts';
import { quoteWord } from '../../../config/settings-words.ts';
import type { Command } from '../../../engine/api/command.ts';
import { hidesUserData, REDACTED } from '../../../engine/stats/user-data.ts';
import type { Args } from '../../../resp/args.ts';
import type { SkippedKey } from '../../../storage/files/rdb/rdb-walk.ts';
import { isForeignRdbType, writesForeignValues } from '../../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { hasPayloadForm, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { DamagedRdbError, RdbReader } from '../../../storage/types/encodings/rdb-reader.ts';

const REMEMBERED_KEYS = 1000;
const MAX_BYTES_SHOWN = 1024;

/**
 * Decides which records to skip, and logs skipped keys. The caller must not hold a latch, because the methods write to
 * the log.
 */
export class UnknownTypes {
  private readonly settings: SettingsStore;
  private readonly warn: (text: string) => void;
  /** Recently logged keys, so that a key is logged once instead of once per record. */
  private readonly logged = new Set<string>();

  constructor(settings: SettingsStore, warn: (text: string) => void) {
    this.settings = settings;
    this.warn = warn;
  }

  get areSkipped(): boolean {
    return this.settings.flag('skip-unknown-types');
  }

  /** True if `rdb-version-check` is `strict`, which rejects RDB files of newer versions. */
  get refusesNewerVersions(): boolean {
    return this.settings.text('rdb-version-check') === 'strict';
  }

  /** Logs a key that was skipped while loading an RDB file. */
  readonly logSkippedKey = ({ db, key, type }: SkippedKey): void => this.log(db, key, `the unknown type ${type}`);

  /** Returns true if the record must be skipped, and logs its key. `command` is null for an unknown command. */
  skipsRecord(command: Command | null, args: Args, db: number): boolean {
    if (!isForeignRecord(command, args) || !this.areSkipped) return false;
    const key = args.textPrefix(1, MAX_BYTES_SHOWN);
    if (this.logged.has(`${db} ${key}`)) return true;
    if (this.logged.size === REMEMBERED_KEYS) this.logged.clear();
    this.logged.add(`${db} ${key}`);
    this.log(db, key, `an unknown type that ${args.textPrefix(0, MAX_BYTES_SHOWN)} writes`);
    return true;
  }

  private log(db: number, key: string, type: string): void {
    this.warn(
      `Left out: key ${hidesUserData(this.settings) ? REDACTED : quoteWord(key)} in database ${db}, of ${type}`,
    );
  }
}

/** Returns true if the record writes a value of a type that Skein does not support. */
export function isForeignRecord(command: Command | null, args: Args): boolean {
  if (command === null) return args.count > 1 && writesForeignValues(args.textPrefix(0, MAX_BYTES_SHOWN));
  if (!command.fullName.startsWith('restore') || !command.arityFits(args.count)) return false;
  const [start, end] = [args.starts[3], args.ends[3]];
  if (!hasPayloadForm(args.buf, start, end)) return false;
  // A corrupt payload is not treated as foreign, so that RESTORE itself reports the error.
  try {
    return isForeignRdbType(payloadType(args.buf, start, end), new RdbReader(args.buf, start + 1, end));
  } catch (error) {
    if (error instanceof DamagedRdbError) return false;
    throw error;
  }
}
