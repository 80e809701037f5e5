/**
 * Refuses the writes that an earlier program cannot apply, while the group may still have such a member
 * (../group-version.ts).
 */
import type { Transaction } from '../../../engine/api/session/transaction.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { Args } from '../../../resp/args.ts';
import { hasPayloadForm, payloadType } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_TYPE } from '../../../storage/keyspace/rdb/rdb-types.ts';
import { moduleId } from '../../../storage/keyspace/rdb/rdb-unknown.ts';
import { groupVersion } from '../group-view.ts';
import type { RaftWords } from '../raft-memory.ts';

/** What each version adds. The commands or values of a further type need a further version. */
const ADDED = {
  3: 'JSON, Bloom filters, vector sets and search indexes',
  4: 'Suggestions, further options of indexes and further values of modules',
  5: 'Chunks of Bloom filters',
};
type Version = keyof typeof ADDED;
const NEWEST: Version = 5;
/** The forms of values of modules that a program of version 3 reads. */
const FORMS_OF_VERSION_3 = [moduleId('ReJSON-RL', 3), moduleId('SkeinBlom', 1), moduleId('SkeinVect', 1)];
/** A payload with the value of a module has its type and the mark of a long number before the id. */
const MODULE_ID_AT = 2;

/** These are two neighbouring words of FT.CREATE. The exceptions are English, and a field that is named `language`. */
const OPTIONS_OF_VERSION_4 = /^(indexall (en|dis)able|language (?!(english|as|text|tag|numeric|geo|vector)$).*)$/i;
const MAX_OPTION_BYTES = 16;

const queued = new Args();

/** Returns false if no arguments can make the command a newer write. */
export function mayBeNewer({ isWrite, parent, spec, payloadArg }: CommandInfo): boolean {
  return isWrite && (payloadArg !== 0 || (parent?.spec ?? spec).module !== undefined);
}

/** Returns true once the group has a version in which everything may be written. */
export function takesNewerWrites(raft: RaftWords): boolean {
  return groupVersion(raft) >= NEWEST;
}

/** Returns the error for a command that must wait until the group has a later version, or null. Its arity must fit. */
export function refuseNewerWrite(raft: RaftWords, command: CommandInfo, args: Args): string | null {
  const version = mayBeNewer(command) ? versionFor(command, args) : null;
  if (version === null || groupVersion(raft) >= version) return null;
  return `TRYAGAIN ${ADDED[version]} cannot be written until the group has version ${version}. All members must be upgraded and running`;
}

/** Works like refuseNewerWrite for all queued commands. */
export function refuseNewerTransaction(raft: RaftWords, multi: Transaction): string | null {
  let at = 0;
  for (const command of multi.commands) {
    at = multi.load(at, queued);
    const refusal = refuseNewerWrite(raft, command, queued);
    if (refusal !== null) return refusal;
  }
  return null;
}

/** RESTORE is newer only with the value of a module. */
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
