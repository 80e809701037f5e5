/** Reads the records of an archived batch, and tells which of them a restore cannot apply. */
import { quoteWord } from '../../config/settings-words.ts';
import type { Command, CommandTable } from '../../engine/api/command.ts';
import { IDLE_RECORDS } from '../../engine/api/records/idle-records.ts';
import { Args } from '../../resp/args.ts';
import { HASH_SIGN, LF } from '../../resp/ascii.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import { isForeignRecord } from '../../server/persistence/loading/unknown-types.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { Batch } from './segment-file.ts';

const MAX_NAME_BYTES = 64;
/** Valkey and Redis 7.0 propagate these. They concern only the script cache, which no RDB file of Skein contains. */
const SCRIPT_CACHE: ReadonlySet<string> = new Set(['script|load', 'script|flush']);

/** A record of a batch. It is valid only until the next record is read. */
export interface StreamRecord {
  db: number;
  readonly args: Args;
  /** Null if Skein does not know the command. */
  command: Command | null;
  /** The offset of the record in its file. */
  fileOffset: number;
  /** The replication offset of the record's MULTI, or of the record itself if it is in no transaction. */
  offset: number;
}

/** Returns a reader without a limit on the length of an argument. */
export function newReader(): RequestReader {
  return Object.assign(new RequestReader(), { maxBulkBytes: Number.MAX_SAFE_INTEGER });
}

/** Returns true if the record's first word is `name`, which is in lower case. */
export const isNamed = (args: Args, name: string): boolean =>
  args.length(0) === name.length && args.equalsIgnoreCase(0, name);

/** Returns the command of a record, or null. Redis propagates the name that the client sent, even if it is renamed. */
export const commandOf = (commands: CommandTable, args: Args): Command | null =>
  commands.lookup(args) ?? commands.lookupForeign(args);

const isIdle = (command: Command | null): boolean =>
  command !== null && (IDLE_RECORDS.has(command.fullName) || SCRIPT_CACHE.has(command.fullName));

const reader = newReader();
const record: StreamRecord = { db: 0, args: new Args(), command: null, fileOffset: 0, offset: 0 };

/** Calls `visit` for the records of a verified batch that change data, from the replication offset `from` on. */
export function forEachRecord(
  { path, bytes, start, fileOffset }: Batch,
  commands: CommandTable,
  from: number,
  visit: (record: Readonly<StreamRecord>) => void,
): void {
  const { args } = record;
  let multiAt = -1;
  record.db = start.db;
  for (let at = 0, end: number; at < bytes.length; at = end) {
    end = bytes[at] === HASH_SIGN ? bytes.indexOf(LF, at) + 1 : reader.read(bytes, at, bytes.length, args);
    if (end <= at) throw new BackupError(`${path} has an invalid record at byte ${fileOffset + at}.`);
    if (bytes[at] === HASH_SIGN) continue;
    if (isNamed(args, 'multi')) multiAt = at;
    else if (isNamed(args, 'exec')) multiAt = -1;
    else if (isNamed(args, 'select')) record.db = Number(args.text(1));
    else if (start.offset + at >= from) {
      record.command = commandOf(commands, args);
      record.fileOffset = fileOffset + at;
      record.offset = start.offset + (multiAt < 0 ? at : multiAt);
      if (!isIdle(record.command)) visit(record);
    }
  }
}

/**
 * Returns why a restore would stop at this record, or null. The text is the same for all records of one kind. A record
 * that fails only when it runs, for example at a limit of Skein, is not detected.
 */
export function obstacleIn(command: Command | null, args: Args): string | null {
  if (command === null) {
    const name = quoteWord(args.textPrefix(0, MAX_NAME_BYTES).toUpperCase());
    const advice = `If the source has renamed a command to that, restore with --rename-command COMMAND=${name}`;
    return `Skein does not know the command ${name}. ${advice}`;
  }
  if (isIdle(command)) return null;
  if (command.isScript) return 'it is a script. Only the streams of Redis 7 and later can be restored';
  if (isForeignRecord(command, args)) return 'it is a RESTORE of a type that Skein does not support';
  if (command.run !== null && command.arityFits(args.count)) return null;
  return `Skein cannot apply this form of ${command.fullName.replace('|', ' ').toUpperCase()}`;
}

/** Returns a text such as "FLUSHDB of database 3" if the record is a flush, otherwise null. */
export function flushText({ command, db }: Readonly<StreamRecord>): string | null {
  if (command?.fullName === 'flushall') return 'FLUSHALL';
  return command?.fullName === 'flushdb' ? `FLUSHDB of database ${db}` : null;
}
