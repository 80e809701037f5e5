import { crc32 } from 'node:zlib';

/** Makes random choices that are reproducible from a seed. */
export class SeededChoice {
  private state: number;

  constructor(seed: number) {
    this.state = Math.imul(seed, 0x9e3779b1) >>> 0;
    this.fraction();
  }

  /** Returns a number in [0, 1), using mulberry32. */
  fraction(): number {
    this.state = (this.state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(this.state ^ (this.state >>> 15), this.state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  chance(likelihood: number): boolean {
    return this.fraction() < likelihood;
  }

  /** Returns an integer from `min` to `max`, inclusive. */
  between(min: number, max: number): number {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }

  one<T>(values: readonly T[]): T {
    return values[Math.floor(this.fraction() * values.length)];
  }
}

/** The number of seeds in a block of `stratifiedChoice`. */
export const BLOCK_SEEDS = 4;

/** Returns the seeds of block number `block`. */
export function seedsOfBlock(block: number): number[] {
  return Array.from({ length: BLOCK_SEEDS }, (_, i) => block * BLOCK_SEEDS + i);
}

/**
 * Draws a choice that lasts for a whole run, such as the number of shards. The seeds of one block draw without
 * replacement (Latin hypercube sampling), so a few runs cover the values. Choices of different names are independent.
 */
export function stratifiedChoice<T>(seed: number, name: string, values: readonly T[]): T {
  const choice = new SeededChoice(crc32(`${name} ${Math.floor(seed / BLOCK_SEEDS)}`));
  const left: T[] = [];
  for (let run = 0; ; run++) {
    if (left.length === 0) left.push(...values);
    const [value] = left.splice(choice.between(0, left.length - 1), 1);
    if (run === seed % BLOCK_SEEDS) return value;
  }
}
