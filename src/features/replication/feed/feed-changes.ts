/**
 * Decides which records of the replication stream are changes for a reader of the feed, and writes them as it gets
 * them.
 */

import { newArray } from '../../../../native-free-shm/system-room.ts';
import { unwrapRecord } from '../../../engine/api/records/wrapped-records.ts';
import type { CommandDirectory } from '../../../engine/api/spec/command-info.ts';
import { keyPositions } from '../../../engine/api/spec/command-keys.ts';
import { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { GlobPattern } from '../../../storage/keyspace/patterns/glob-pattern.ts';

/** Every other record counts as a change, also one that this server does not know: the feed must have no silent gap. */
const NO_CHANGES: ReadonlySet<string> = new Set(['ping', 'replconf', 'publish', 'spublish']);

/** Passes a record if any of its keys fits `pattern`. Scripts, and changes without keys, pass with every pattern. */
export class FeedChanges {
  private readonly commands: CommandDirectory;
  private readonly pattern: GlobPattern;
  private readonly unwrapped = new Args(16);
  private keys = new Int32Array(16);

  constructor(commands: CommandDirectory, pattern: GlobPattern) {
    this.commands = commands;
    this.pattern = pattern;
  }

  /** Writes `[db, keys, command]`. Returns false, and writes nothing, if the reader does not want the record. */
  write(db: number, record: Args, out: ReplyWriter): boolean {
    const args = unwrapRecord(record, this.unwrapped) ? this.unwrapped : record;
    const command = this.commands.lookupOwn(args);
    if (command !== null && NO_CHANGES.has(command.fullName)) return false;
    if (args.count > this.keys.length) this.keys = newArray(Int32Array, args.count);
    const { keys } = this;
    // A script, which old masters send, may change keys that it does not name.
    const namesKeys = command !== null && !command.isScript && command.arityFits(args.count);
    const count = namesKeys ? Math.max(keyPositions(command, args, keys), 0) : 0;
    if (count > 0 && !this.matches(args, count)) return false;
    const { buf, starts, ends } = args;
    out.array(3);
    out.integer(Math.max(db, 0));
    out.array(count);
    for (let i = 0; i < count; i++) out.bulk(buf, starts[keys[i]], ends[keys[i]]);
    out.array(args.count);
    out.bulkText(args.text(0).toUpperCase());
    for (let i = 1; i < args.count; i++) out.bulk(buf, starts[i], ends[i]);
    return true;
  }

  private matches({ buf, starts, ends }: Args, count: number): boolean {
    const { keys, pattern } = this;
    for (let i = 0; i < count; i++) if (pattern.fits(buf, starts[keys[i]], ends[keys[i]])) return true;
    return false;
  }
}
