/** Decides when a follower may serve a read. A consistency token lists a commit index for each region: `0:17,1:4`. */
import { MODE, READ_MODE, type SharedRaftState, type SharedRegionState, STATUS } from './raft-memory.ts';
import { firstShardOf, parentOfRegion } from './region-layout.ts';

/** The read consistency that a connection has chosen. RaftClient documents the fields. */
export interface ReadChoice {
  readonly readMode: number;
  readonly staleMs: number;
  readonly afterToken: string;
}

/** Limits the heap memory that a connection's token can use. A token that lists all regions is shorter than this. */
const MAX_TOKEN_LENGTH = 8192;
const TOKEN = /^\d{1,3}:\d{1,15}(,\d{1,3}:\d{1,15}){0,1023}$/;

/** Returns the token for the current commit indexes of these regions. */
export function tokenOf(regions: readonly SharedRegionState[]): string {
  return regions.map(({ number, status }) => `${number}:${status[STATUS.committed]}`).join();
}

/**
 * Returns the token's log indexes, indexed by region, or null if the token is malformed. Several tokens may be joined
 * by commas; the highest index of each region is used.
 */
export function parseToken(token: string): number[] | null {
  if (token.length > MAX_TOKEN_LENGTH || !TOKEN.test(token)) return null;
  const indexes: number[] = [];
  for (const part of token.split(',')) {
    const [region, index] = part.split(':').map(Number);
    indexes[region] = Math.max(indexes[region] ?? 0, index);
  }
  return indexes;
}

// The last parsed token is cached, because all commands of a quantum use the same token.
let lastToken = '';
let lastIndexes: number[] = [];

/**
 * Returns the token's log index for a region. A region that the token does not list was split off later, so the index
 * of its parent region is used.
 */
function indexIn(token: string, region: number): number {
  if (token !== lastToken) lastIndexes = parseToken((lastToken = token))!;
  return lastIndexes[region] ?? (region === 0 ? 0 : indexIn(token, parentOfRegion(region)));
}

/** Returns true if the last parsed token lists a region that this node has not yet split off from `region`. */
function lacksSplit({ regionOfShard }: SharedRaftState, region: number): boolean {
  for (let other = region + 1; other < lastIndexes.length; other++)
    if (lastIndexes[other] > 0 && regionOfShard[firstShardOf(other, regionOfShard.length)] === region) return true;
  return false;
}

/**
 * Returns true if this node is a follower of the region and its data is recent enough for the connection's read mode
 * (`stale` or `after`).
 */
export function followerServes(
  raft: SharedRaftState,
  { mode, status, number }: SharedRegionState,
  choice: ReadChoice,
  uptimeMs: number,
): boolean {
  if (mode !== MODE.following) return false;
  if (choice.readMode === READ_MODE.after)
    return status[STATUS.applied] >= indexIn(choice.afterToken, number) && !lacksSplit(raft, number);
  return choice.readMode === READ_MODE.stale && uptimeMs - status[STATUS.freshAtMs] <= choice.staleMs;
}
