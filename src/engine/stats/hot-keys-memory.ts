/**
 * The state of HOTKEYS, for all workers; see src/engine/api/session/hot-keys.ts.
 *
 *   control  Float64: the numbers of CONTROL
 *   totals   Float64, TOTALS for each worker: microseconds and bytes of all commands, then those of the sampled ones,
 *            then those in the chosen slots
 *   slots    Uint8 for each slot: 1 if SLOTS has chosen it
 */
import { SLOTS } from '../../storage/keyspace/slot.ts';
import { createHotKeyTable, type HotKeyTableMemory } from './hot-key-table.ts';

export const CONTROL = {
  state: 0,
  byTime: 1,
  byTraffic: 2,
  count: 3,
  ratio: 4,
  beganMs: 5,
  /** The time at which tracking ends. It is Infinity while tracking lasts until HOTKEYS STOP. */
  endsMs: 6,
  /**
   * The user and system CPU time of the process, in microseconds. While tracking, these are the values at its start;
   * after it stops, the time used during it.
   */
  user: 7,
  system: 8,
  /** 1 if only the commands of some slots are tracked. */
  hasSlots: 9,
} as const;
const CONTROL_NUMBERS = 10;

/** The number of Float64 totals per worker, which fills one cache line. */
export const TOTALS = 8;

export interface HotKeysMemory {
  control: SharedArrayBuffer;
  totals: SharedArrayBuffer;
  slots: SharedArrayBuffer;
  table: HotKeyTableMemory;
}

/** Allocates the shared state of HOTKEYS, with tracking off. */
export function createHotKeys(workers: number): HotKeysMemory {
  return {
    control: new SharedArrayBuffer(CONTROL_NUMBERS * 8),
    totals: new SharedArrayBuffer(workers * TOTALS * 8),
    slots: new SharedArrayBuffer(SLOTS),
    table: createHotKeyTable(),
  };
}
