/**
 * The version of a group says what all its members understand. A log entry, message, call or file that an earlier
 * program cannot read may be used only if `allUnderstand` says so. docs/internals/formats.md lists the versions.
 *
 * Invariant 1: the leader of region 0 raises the version only while every member, also every learner, has announced it
 *              on an open link. A new group has the version of its founder.
 * Invariant 2: the version counts as soon as it is in the log, like the members. From then on the node refuses older
 *              programs.
 */
import type { Members } from './core/raft-types.ts';

/** Programs of this version announce nothing. */
export const FIRST_VERSION = 1;
/** The highest version that this program understands. */
export const OWN_VERSION = 5;

/** Returns the version of a group, given the members of its region 0. */
export function versionOf(members: Members): number {
  return members.version ?? FIRST_VERSION;
}

/** Returns true if every member understands `version`, given the members of region 0. */
export function allUnderstand(members: Members, version: number): boolean {
  return versionOf(members) >= version;
}
