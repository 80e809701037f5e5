/**
 * Selects the records of the replication stream that a change feed reader receives, and encodes them in the reply
 * format of FEED READ.
 */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import { IDLE_RECORDS } from '../../../engine/api/records/idle-records.ts';
import { unwrapRecord } from '../../../engine/api/records/wrapped-records.ts';
import type { CommandDirectory } from '../../../engine/api/spec/command-info.ts';
import { keyPositions } from '../../../engine/api/spec/command-keys.ts';
import { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { GlobPattern } from '../../../storage/keyspace/patterns/glob-pattern.ts';

/**
 * Accepts a record if any of its keys matches `pattern`. Scripts and changes without keys are accepted regardless of
 * the pattern.
 */
export class FeedChanges {
  private readonly commands: CommandDirectory;
  private readonly pattern: GlobPattern;
  private readonly unwrapped = new Args(16);
  private keys = new Int32Array(16);

  constructor(commands: CommandDirectory, pattern: GlobPattern) {
    this.commands = commands;
    this.pattern = pattern;
  }

  /** Writes `[db, keys, command]`. Returns false, and writes nothing, if the record is filtered out. */
  write(db: number, record: Args, out: ReplyWriter): boolean {
    const args = unwrapRecord(record, this.unwrapped) ? this.unwrapped : record;
    const command = this.commands.lookupOwn(args);
    if (command !== null && IDLE_RECORDS.has(command.fullName)) return false;
    if (args.count > this.keys.length) this.keys = newArray(Int32Array, args.count);
    const { keys } = this;
    // Ignore the declared keys of a script (sent by masters before Redis 7), because a script may change keys that it
    // does not declare.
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
