/** What a seed decides before a run starts. */
import { createHash } from 'node:crypto';
import type { Plant } from '../../../support/planted-server.ts';
import type { Options } from '../../../support/server-process.ts';
import { dice } from '../../checkers/concurrent-clients.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';

const SHARDS = 8;

export interface Pace {
  /** The clients start this many requests at once, every `burstMs`. */
  readonly burst: number;
  readonly burstMs: number;
  /** Only a few requests start while more than this many have no reply. */
  readonly crowd: number;
  /** The group must serve this many operations at the start, and after each repair. */
  readonly progress: number;
}

export interface RunPlan {
  readonly seed: number;
  /** A run continues until it has lasted this long, had this many faults, and seen a leader change. */
  readonly seconds: number;
  readonly faults: number;
  readonly machines: number;
  /** The number of members at the start. */
  readonly members: number;
  /** Splits during the run can create up to this many regions. */
  readonly regions: number;
  readonly electionMs: number;
  readonly settings: Options;
  readonly pace?: Pace;
  /** Options of Node.js for the servers. */
  readonly nodeOptions?: readonly string[];
  /** Restricts the run to these kinds of faults. */
  readonly kinds?: readonly string[];
  readonly plants?: readonly Plant[];
}

export const pick = <T>(roll: Roll, items: readonly T[]): T => items[roll(items.length)];

/** Hashes the seed, because neighbouring seeds of `dice` give the same or similar numbers. */
export function diceFor(seed: number, purpose: string): Roll {
  return dice(createHash('sha1').update(`${seed} ${purpose}`).digest().readInt32LE());
}

/** Odd seeds have several regions. */
export function planOf(seed: number, seconds = 30): RunPlan {
  const roll = diceFor(seed, 'plan');
  const regions = seed % 2 === 0 ? 1 : 4;
  const members = pick(roll, [3, 3, 3, 5]);
  const settings = {
    shards: SHARDS,
    workers: pick(roll, [1, 2]),
    'raft-regions': Math.min(regions, 2),
    'raft-redirect': roll(regions === 1 ? 6 : 2) === 0 ? 'moved' : 'proxy',
    'raft-snapshot-after': pick(roll, ['64kb', '512kb', '4mb']),
    'raft-log-keep': pick(roll, [0, 0, '1mb']),
  };
  const electionMs = pick(roll, [300, 300, 600]);
  return { seed, seconds, faults: 10, machines: Math.max(members, 4), members, regions, electionMs, settings };
}
