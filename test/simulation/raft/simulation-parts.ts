/**
 * The interfaces of those components of a simulated node that have two implementations: a model, and the production
 * code.
 */
import type { Timing } from '../../../src/features/raft/core/raft-types.ts';
import type { DiskState, RegionData, RegionStore } from '../../../src/features/raft/region-ports.ts';
import type { ShardRange } from '../../../src/storage/shard/shard-range.ts';
import type { SimulatedProcess } from './simulated-process.ts';

export const TIMING: Timing = {
  heartbeatMs: 50,
  electionMs: 150,
  defaultPromiseMs: 150,
  storedPromiseMs: 150,
  drift: 0.05,
};
export const SHARDS = 4;
export const STALE_MS = 200;

export const shardOfKey = (key: number): number => key % SHARDS;

export interface Token {
  readonly region: number;
  readonly index: number;
}

export type ReadMode = 'log' | 'index' | 'lease' | 'stale';

/** Keys and values are numbers; a missing key counts as 0. */
export type Request =
  | { readonly kind: 'get'; readonly key: number; readonly mode: ReadMode | Token }
  | { readonly kind: 'set'; readonly key: number; readonly value: number }
  | { readonly kind: 'incr'; readonly key: number; readonly session: number; readonly sequence: number };

/** `refused` means that the request had no effect. */
export type Reply = { readonly value: number; readonly token: Token } | 'refused' | 'unknown';
export type Answer = (reply: Reply) => void;

/** The in-memory data of a process, and the commands that operate on it. */
export interface Database {
  open(region: number, shards: ShardRange): RegionData;
  execute(request: Request, answer: Answer): void;
  /** Returns a string that is equal for equal data. */
  digest(): string;
}

export interface Disk {
  state: DiskState;
  regions(): number[];
  open(region: number, process: SimulatedProcess): RegionStore;
  readFile(path: string): Buffer;
  /** Writes and syncs, or throws. */
  writeFile(path: string, bytes: Buffer): void;
  /** Returns the disk that the next process finds. Later changes to this disk do not affect it. */
  afterCrash(process: SimulatedProcess): Disk;
}

export interface NodeDeps {
  /** The npm script that runs seeds with these parts. */
  readonly script: string;
  newDisk(): Disk;
  newDatabase(process: SimulatedProcess): Database;
}

export function diskError(state: DiskState): Error {
  const code = state === 'full' ? 'ENOSPC' : 'EIO';
  return Object.assign(new Error(code), { code });
}
