/**
 * The setting skip-unknown-types: leaves out the values and records of another server whose types Skein does not have,
 * and logs their keys.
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

/** Its methods log, so no latch may be held. */
export class UnknownTypes {
  private readonly settings: SettingsStore;
  private readonly warn: (text: string) => void;
  /** Recent keys, so that each is logged once and not for each of its records. */
  private readonly logged = new Set<string>();

  constructor(settings: SettingsStore, warn: (text: string) => void) {
    this.settings = settings;
    this.warn = warn;
  }

  get areSkipped(): boolean {
    return this.settings.flag('skip-unknown-types');
  }

  /** True if the setting rdb-version-check refuses snapshots of newer RDB versions. */
  get refusesNewerVersions(): boolean {
    return this.settings.text('rdb-version-check') === 'strict';
  }

  /** Logs a key that the load of an RDB file has left out. */
  readonly markKey = ({ db, key, type }: SkippedKey): void => this.log(db, key, `the unknown type ${type}`);

  /** Returns true if the record must be left out. `command` is null if it is not known. */
  skipsRecord(command: Command | null, args: Args, db: number): boolean {
    if (!isForeign(command, args) || !this.areSkipped) return false;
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

function isForeign(command: Command | null, args: Args): boolean {
  if (command === null) return args.count > 1 && writesForeignValues(args.textPrefix(0, MAX_BYTES_SHOWN));
  if (!command.fullName.startsWith('restore') || !command.arityFits(args.count)) return false;
  const [start, end] = [args.starts[3], args.ends[3]];
  if (!hasPayloadForm(args.buf, start, end)) return false;
  // RESTORE itself reports a payload that is damaged.
  try {
    return isForeignRdbType(payloadType(args.buf, start, end), new RdbReader(args.buf, start + 1, end));
  } catch (error) {
    if (error instanceof DamagedRdbError) return false;
    throw error;
  }
}
