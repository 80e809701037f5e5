/** The contents of a model's memory. Each distinct content is stored once, and a state refers to it by its number. */

const MAX_SLOTS = 1024;

/** Words by address. All are 0 at first. */
export interface Memory {
  get(address: string): number;
  /** Returns 0, the result of a step that has none. */
  set(address: string, value: number): 0;
}

/** Gives consecutive numbers to values. */
export class Numbering<Key, Value> {
  readonly values: Value[] = [];
  private readonly numbers = new Map<Key, number>();

  of(key: Key, value: Value): number {
    let number = this.numbers.get(key);
    if (number === undefined) this.numbers.set(key, (number = this.values.push(value) - 1));
    return number;
  }
}

/** All contents. `get` and `set` access the content with the number `current`; `set` then moves to another content. */
export class Memories implements Memory {
  current = 0;
  private readonly slots = new Numbering<string, string>();
  private readonly contents = new Numbering<string, readonly number[]>();
  /** By content and by `value * MAX_SLOTS + slot`: the content that results from that write. */
  private readonly writes: Map<number, number>[] = [];
  private readonly onWrite: (address: string, old: number, value: number) => void;

  /** `onWrite` is called once for each distinct write that changes a content. */
  constructor(onWrite: Memories['onWrite']) {
    this.onWrite = onWrite;
    this.contents.of('', []);
  }

  get(address: string): number {
    return this.contents.values[this.current][this.slots.of(address, address)] ?? 0;
  }

  set(address: string, value: number): 0 {
    const old = this.get(address);
    if (old === value) return 0;
    const slot = this.slots.of(address, address);
    const writes = (this.writes[this.current] ??= new Map());
    const key = value * MAX_SLOTS + slot;
    if (!writes.has(key)) {
      this.onWrite(address, old, value);
      const words = [...this.contents.values[this.current]];
      while (words.length < slot) words.push(0);
      words[slot] = value;
      // Without trailing zeros, equal contents have equal arrays.
      while (words.at(-1) === 0) words.pop();
      writes.set(key, this.contents.of(words.join(), words));
    }
    this.current = writes.get(key)!;
    return 0;
  }
}
