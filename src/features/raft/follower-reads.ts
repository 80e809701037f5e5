/** When a follower may serve a read. A token names a commit index for each region: `0:17,1:4`. */
import { MODE, type RaftWords, READ_MODE, type RegionWords, STATUS } from './raft-memory.ts';
import { firstShardOf, parentOfRegion } from './region-layout.ts';

/** The choice of a connection. Session describes the fields. */
export interface ReadChoice {
  readonly readMode: number;
  readonly staleMs: number;
  readonly afterToken: string;
}

/** A connection keeps its token on the heap. One that names all regions is shorter. */
const MAX_TOKEN_LENGTH = 8192;
const TOKEN = /^\d{1,3}:\d{1,15}(,\d{1,3}:\d{1,15}){0,1023}$/;

export function tokenOf(regions: readonly RegionWords[]): string {
  return regions.map(({ number, status }) => `${number}:${status[STATUS.committed]}`).join();
}

/** The indexes by region. Tokens may be joined by commas: the highest index counts. Null: it is no token. */
export function parseToken(token: string): number[] | null {
  if (token.length > MAX_TOKEN_LENGTH || !TOKEN.test(token)) return null;
  const indexes: number[] = [];
  for (const part of token.split(',')) {
    const [region, index] = part.split(':').map(Number);
    indexes[region] = Math.max(indexes[region] ?? 0, index);
  }
  return indexes;
}

// the commands of a batch have the same token
let lastToken = '';
let lastIndexes: number[] = [];

/** A region that the token does not name was split off later, and its log begins with that of its parent. */
function indexIn(token: string, region: number): number {
  if (token !== lastToken) lastIndexes = parseToken((lastToken = token))!;
  return lastIndexes[region] ?? (region === 0 ? 0 : indexIn(token, parentOfRegion(region)));
}

/** The last token names a region whose shards this node still counts to `region`. */
function lacksSplit({ regionOfShard }: RaftWords, region: number): boolean {
  for (let other = region + 1; other < lastIndexes.length; other++)
    if (lastIndexes[other] > 0 && regionOfShard[firstShardOf(other, regionOfShard.length)] === region) return true;
  return false;
}

export function followerServes(
  raft: RaftWords,
  { mode, status, number }: RegionWords,
  choice: ReadChoice,
  uptimeMs: number,
): boolean {
  if (mode !== MODE.following) return false;
  if (choice.readMode === READ_MODE.after)
    return status[STATUS.applied] >= indexIn(choice.afterToken, number) && !lacksSplit(raft, number);
  return choice.readMode === READ_MODE.stale && uptimeMs - status[STATUS.freshAtMs] <= choice.staleMs;
}
