/** What a measurement of bench/server/scripts/script-speed.ts consists of. */
import type { Contender } from '../../support/compare-servers.ts';

export interface Stats {
  readonly perSecond: number;
  /** CPU microseconds of the server for each of them. */
  readonly cpuMicros: number;
}

export interface Task {
  readonly part: string;
  /** What is measured, one name for each of the figures. */
  readonly names: readonly string[];
  /** A run takes so long that its milliseconds say more than the number per second. */
  readonly inMs: boolean;
  readonly run: (contender: Contender) => Promise<readonly Stats[]>;
}
