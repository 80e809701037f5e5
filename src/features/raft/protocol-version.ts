/**
 * The version of the Raft protocol, and the format of a member's directory. This release speaks no other version, but
 * opens the directories of all earlier ones, which belong to development builds. docs/internals/formats.md describes
 * how a later version joins a group of this version.
 */
export const PROTOCOL_VERSION = 7;
