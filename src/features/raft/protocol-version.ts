/**
 * The version of the protocol between members. This release speaks no other version. docs/internals/formats.md
 * describes how a later version joins a group of this version. The files have a format of their own
 * (store/node-identity.ts).
 */
export const PROTOCOL_VERSION = 7;
