/**
 * Rejects writes that an older release cannot apply, as long as the group may still contain such a member
 * (../group-version.ts).
 */
import type { Transaction } from '../../../engine/api/session/transaction.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { Args } from '../../../resp/args.ts';
import { hasPayloadForm, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../../storage/keyspace/rdb/rdb-unknown.ts';
import { groupVersion } from '../group-view.ts';
import type { SharedRaftState } from '../raft-memory.ts';

/** The features that each group version adds. The commands or values of a new data type require a new version. */
const ADDED = {
  3: 'JSON, Bloom filters, vector sets and search indexes',
  4: 'Suggestions, further options of indexes and further values of modules',
  5: 'Chunks of Bloom filters',
};
type Version = keyof typeof ADDED;
const NEWEST: Version = 5;
/** The module value encodings that a release of group version 3 can read. */
const FORMS_OF_VERSION_3 = [moduleId('ReJSON-RL', 3), moduleId('SkeinBlom', 1), moduleId('SkeinVect', 1)];
/** The offset of the module id in a DUMP payload, after the RDB type byte and the 64-bit length prefix. */
const MODULE_ID_AT = 2;

/**
 * Matches two adjacent FT.CREATE arguments that require version 4. Does not match LANGUAGE english, or a field named
 * `language`.
 */
const OPTIONS_OF_VERSION_4 = /^(indexall (en|dis)able|language (?!(english|as|text|tag|numeric|geo|vector)$).*)$/i;
const MAX_OPTION_BYTES = 16;

const queued = new Args();

/** Returns false if older releases can apply the command regardless of its arguments. */
export function mayBeNewer({ isWrite, parent, spec, payloadArg }: CommandInfo): boolean {
  return isWrite && (payloadArg !== 0 || (parent?.spec ?? spec).module !== undefined);
}

/** Returns true once the group version permits all writes. */
export function takesNewerWrites(raft: SharedRaftState): boolean {
  return groupVersion(raft) >= NEWEST;
}

/**
 * Returns the error for a command that requires a higher group version, or null. The command's arity must have been
 * checked.
 */
export function refuseNewerWrite(raft: SharedRaftState, command: CommandInfo, args: Args): string | null {
  const version = mayBeNewer(command) ? versionFor(command, args) : null;
  if (version === null || groupVersion(raft) >= version) return null;
  return `TRYAGAIN ${ADDED[version]} cannot be written until the group has version ${version}. All members must be upgraded and running`;
}

/** Works like refuseNewerWrite for all queued commands. */
export function refuseNewerTransaction(raft: SharedRaftState, multi: Transaction): string | null {
  let at = 0;
  for (const command of multi.commands) {
    at = multi.load(at, queued);
    const refusal = refuseNewerWrite(raft, command, queued);
    if (refusal !== null) return refusal;
  }
  return null;
}

/**
 * Returns the group version that a write requires, or null if any version can apply it. RESTORE requires a version only
 * if its payload is a module value.
 */
function versionFor({ parent, spec, payloadArg }: CommandInfo, args: Args): Version | null {
  const { buf, starts, ends } = args;
  if (spec.name === 'bf.loadchunk') return 5;
  if (spec.name === 'ft.create' && hasNewerOption(args)) return 4;
  if ((parent?.spec ?? spec).module !== undefined) return (spec.group as string) === 'suggestion' ? 4 : 3;
  const [start, end] = [starts[payloadArg], ends[payloadArg]];
  if (!hasPayloadForm(buf, start, end) || payloadType(buf, start, end) !== RDB_TYPE.moduleValue) return null;
  return FORMS_OF_VERSION_3.includes(buf.readBigUInt64BE(start + MODULE_ID_AT)) ? 3 : 4;
}

function hasNewerOption(args: Args): boolean {
  const word = (arg: number): string => args.textPrefix(arg, MAX_OPTION_BYTES);
  for (let arg = 3; arg < args.count; arg++)
    if (OPTIONS_OF_VERSION_4.test(`${word(arg - 1)} ${word(arg)}`)) return true;
  return false;
}
