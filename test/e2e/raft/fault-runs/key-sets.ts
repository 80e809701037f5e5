/** Keys that are used together for a short time. Short histories keep the checkers fast. */
import { SLOTS, slotOf } from '../../../../src/storage/keyspace/slot.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';

const ACTIVE = 3;
const USES = 40;
const MAX_UNDECIDED = 6;

export interface KeySet {
  /** The slot range that contains all keys of this set. No region split divides it. */
  readonly area: number;
  readonly keys: readonly string[];
  uses: number;
  /** The number of commands that are in flight or have an unknown outcome. */
  undecided: number;
}

export class KeySets {
  readonly all: KeySet[] = [];
  private readonly active: KeySet[] = [];
  private readonly prefix: string;
  private readonly areas: number;
  private readonly roll: Roll;

  constructor(prefix: string, areas: number, roll: Roll) {
    this.prefix = prefix;
    this.areas = areas;
    this.roll = roll;
  }

  next(): KeySet {
    const place = this.roll(ACTIVE);
    let set = this.active[place];
    if (set === undefined || set.uses >= USES || set.undecided >= MAX_UNDECIDED) set = this.active[place] = this.make();
    set.uses++;
    return set;
  }

  private make(): KeySet {
    const area = this.all.length % this.areas;
    const keys: string[] = [];
    for (let i = 0; keys.length < 3; i++) {
      const key = `${this.prefix}${this.all.length}:${i}`;
      if (Math.floor((slotOf(Buffer.from(key), 0, key.length) * this.areas) / SLOTS) === area) keys.push(key);
    }
    const set = { area, keys, uses: 0, undecided: 0 };
    this.all.push(set);
    return set;
  }
}
