/**
 * The group version is the highest format and protocol version that all members support. A log entry, message, call or
 * file that an older release cannot read may be used only if `allUnderstand` returns true. docs/internals/formats.md
 * lists the versions.
 *
 * Invariant 1: the leader of region 0 raises the version only while every member, including learners, has announced
 *              that version on an open link. A new group starts with the version of its founder.
 *
 * Invariant 2: like a membership change, a new version takes effect as soon as it is appended to the log. From then on
 *              the node rejects connections from older releases.
 */
import type { Members } from './core/raft-types.ts';

/** The version assumed for a peer that announces no version. */
export const FIRST_VERSION = 1;
/** The highest group version that this release supports. */
export const OWN_VERSION = 7;
/** From this version on, a log may contain values in parts (src/engine/api/records/part-records.ts). */
export const VERSION_WITH_PARTS = 6;
/** From this version on, a log may contain receipts (failover/receipt-record.ts). */
export const VERSION_WITH_RECEIPTS = 7;

/** Returns the version of a group, given the members of its region 0. */
export function versionOf(members: Members): number {
  return members.version ?? FIRST_VERSION;
}

/** Returns true if every member supports `version`, given the members of region 0. */
export function allUnderstand(members: Members, version: number): boolean {
  return versionOf(members) >= version;
}
