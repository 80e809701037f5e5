/**
 * Refuses the writes that an earlier program cannot apply, while the group may still have such a member
 * (../group-version.ts).
 */
import type { Transaction } from '../../../engine/api/session/transaction.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { Args } from '../../../resp/args.ts';
import { hasPayloadForm, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { groupVersion } from '../group-view.ts';
import type { RaftWords } from '../raft-memory.ts';

/**
 * This version adds JSON, Bloom filters, vector sets and search indexes. The commands of a further module need a
 * further version.
 */
const VERSION_WITH_MODULES = 3;
const NOT_YET =
  `TRYAGAIN JSON, Bloom filters, vector sets and search indexes cannot be written until the group has version ${VERSION_WITH_MODULES}. ` +
  'All members must be upgraded and running';

const queued = new Args();

/** Returns false if no arguments can make the command a newer write. */
export function mayBeNewer({ isWrite, parent, spec, payloadArg }: CommandInfo): boolean {
  return isWrite && (payloadArg !== 0 || (parent?.spec ?? spec).module !== undefined);
}

/** Returns true once the group has the version in which the values of modules may be written. */
export function takesNewerWrites(raft: RaftWords): boolean {
  return groupVersion(raft) >= VERSION_WITH_MODULES;
}

/** Returns the error for a command that must wait until the group takes newer writes, or null. Its arity must fit. */
export function refuseNewerWrite(command: CommandInfo, args: Args): string | null {
  return mayBeNewer(command) && isNewer(command, args) ? NOT_YET : null;
}

/** Works like refuseNewerWrite for all queued commands. */
export function refuseNewerTransaction(multi: Transaction): string | null {
  let at = 0;
  for (const command of multi.commands) {
    at = multi.load(at, queued);
    if (refuseNewerWrite(command, queued) !== null) return NOT_YET;
  }
  return null;
}

/** RESTORE is newer only with the value of a module. */
function isNewer({ parent, spec, payloadArg }: CommandInfo, args: Args): boolean {
  if ((parent?.spec ?? spec).module !== undefined) return true;
  const [start, end] = [args.starts[payloadArg], args.ends[payloadArg]];
  return hasPayloadForm(args.buf, start, end) && payloadType(args.buf, start, end) === RDB_TYPE.moduleValue;
}
