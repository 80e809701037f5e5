/** The parameters of a fault run, which are derived from its seed before the run starts. */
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
  /** While more than this many requests are outstanding, each burst starts only a few requests. */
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
  /** Node.js command-line options for the servers and the run's own process. */
  readonly nodeOptions?: readonly string[];
  /** Restricts the run to these kinds of faults. */
  readonly kinds?: readonly string[];
  readonly plants?: readonly Plant[];
}

export const pick = <T>(roll: Roll, items: readonly T[]): T => items[roll(items.length)];

/** Returns a random number generator for one `purpose`, independent of those for other purposes. */
export function diceFor(seed: number, purpose: string): Roll {
  return dice(createHash('sha1').update(`${seed} ${purpose}`).digest().readInt32LE());
}

/** Derives a run plan from a seed. Plans for odd seeds use several regions. */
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
