/** A node's Raft directory and its identity file. The identity file is written as the last step of the first start. */

import { type Files, OWNER_ONLY, replaceFile } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import type { Random } from '../../../env/random.ts';
import { UnknownDataError } from '../../../storage/files/damage.ts';
import type { NodeId } from '../core/raft-types.ts';
import { checkedJson, readCheckedJson } from './checked-json.ts';
import { damage } from './store-disk.ts';

export const IDENTITY_FILE = 'identity';
export const RESERVE_FILE = 'reserve';
const CANDIDATE_FILE = 'candidate';
/**
 * The format of all files in the directory, which the identity file records. Each earlier format is a subset of this
 * one, so the same code reads them all.
 */
const DIRECTORY_FORMAT = 7;

/** The group configuration, fixed for all members when the group is created. */
export interface GroupConfig {
  readonly id: string;
  /** The shared secret with which members authenticate each other. */
  readonly secret: string;
  readonly shards: number;
  readonly databases: number;
  readonly hashKey: [number, number];
  /** The election timeout of members that configure none. */
  readonly electionMs: number;
  /**
   * The setting durability-rule. If members used different rules, one member's snapshot could lack keys that another
   * member's log entries modify.
   */
  readonly rules?: string;
}

export interface NodeIdentity {
  readonly group: GroupConfig;
  readonly node: NodeId;
  /**
   * Seeds the checksums of log entry headers, so that no client can write a value that looks like a valid log entry.
   */
  readonly salt: number;
  /**
   * The longest period for which this node may have promised to ignore vote requests (../node-timing.ts). Defaults to
   * the group's `electionMs`.
   */
  readonly promiseMs?: number;
  /**
   * Set by `raft-rescue`: the id of the former group, and whether the logs have already been changed to list this node
   * as the only member.
   */
  readonly rescue?: { readonly from: string; readonly isDone: boolean };
}

/** Returns a random id and secret for a new group, both in hexadecimal. */
export function newGroupKeys(random: Random): Pick<GroupConfig, 'id' | 'secret'> {
  return { id: random.hex(16), secret: random.hex(32) };
}

/** Returns a random id from 1 to 2^31 - 1. */
export function newNodeId(random: Random): NodeId {
  return 1 + (random.uint32() % (2 ** 31 - 1));
}

/**
 * Returns the persisted id of a node that has no identity file yet, creating the id if necessary. It must survive
 * restarts, because a group may already have made it a voter.
 */
export function candidateId({ files, random }: Pick<Host, 'files' | 'random'>, directory: string): NodeId {
  const node = readCheckedJson<{ node: NodeId }>(files, `${directory}/${CANDIDATE_FILE}`)?.node ?? newNodeId(random);
  replaceFile(files, directory, CANDIDATE_FILE, checkedJson({ node }));
  return node;
}

/**
 * Removes the file written by `candidateId`. Called before the node votes, so that a later first start cannot reuse the
 * id.
 */
export function removeCandidate(files: Files, directory: string): void {
  if (!files.exists(`${directory}/${CANDIDATE_FILE}`)) return;
  files.remove(`${directory}/${CANDIDATE_FILE}`);
  files.syncDirectory(directory);
}

/** Returns the stored identity, or null if the node has none yet. Throws DamageError. */
export function readIdentity(files: Files, directory: string): NodeIdentity | null {
  const path = `${directory}/${IDENTITY_FILE}`;
  const stored = readCheckedJson<NodeIdentity & { format: number }>(files, path);
  if (stored === null) return null;
  const { format, ...identity } = stored;
  if (!(format >= 1 && format <= DIRECTORY_FORMAT))
    throw new UnknownDataError(path, 0, `it has format ${format}`, 'Use a newer version of Skein.');
  return identity;
}

/**
 * Replaces the identity file. Only its owner may read it, because the group secret allows impersonating any user on any
 * member.
 */
export function writeIdentity(files: Files, directory: string, identity: NodeIdentity): void {
  replaceFile(files, directory, IDENTITY_FILE, checkedJson({ format: DIRECTORY_FORMAT, ...identity }), OWNER_ONLY);
}

/** Returns the path of a region's directory inside the node's `directory`. */
export function regionDirectory(directory: string, region: number): string {
  return `${directory}/region-${region}`;
}

/** Returns the regions that have a directory, in ascending order. Throws DamageError. */
export function storedRegions(files: Files, directory: string): number[] {
  if (!files.exists(regionDirectory(directory, 0)))
    throw damage(regionDirectory(directory, 0), 0, 'the directory is missing');
  const names = files.list(directory).filter((name) => /^region-\d+$/.test(name));
  return names.map((name) => Number(name.slice('region-'.length))).sort((a, b) => a - b);
}
