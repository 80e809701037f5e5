/** The SCAN family as iterators. */
import { refuseSurplus, usageError } from './usage/argument-errors.ts';
import { scannedScores, tuples } from './values/shapes.ts';

/** One iteration: the words of each step, and the elements of its reply. */
export class Scan {
  isDone = false;
  private cursor: unknown = '0';
  /** CommandRunner.epoch at the first step. */
  private epoch: number | undefined;
  private readonly head: readonly unknown[];
  private readonly tail: unknown[] = [];

  /** `head` has the words before the cursor, and `given` the remaining arguments of the method. */
  constructor(head: readonly [name: string, key?: unknown], [options = {}, ...surplus]: readonly unknown[]) {
    this.head = head;
    const method = `${head[0].toLowerCase()}Iterator`;
    const usage = `${method}(${head.length > 1 ? 'key, { match, count }' : '{ match, count, type }'})`;
    if (typeof options !== 'object' || options === null) throw usageError(method, 'takes an object of options', usage);
    refuseSurplus(surplus, method, usage);
    for (const [name, value] of Object.entries(options)) {
      if (!['match', 'count', 'type'].includes(name)) throw usageError(method, `has no option ${name}`, usage);
      if (value !== undefined) this.tail.push(name, value);
    }
  }

  get words(): unknown[] {
    return [...this.head, this.cursor, ...this.tail];
  }

  /**
   * Takes the reply to `words`. Returns its keys or members, its pairs of field and value, or its scored members.
   * If the runner's `epoch` has changed, the iteration begins again.
   */
  take(reply: unknown, epoch?: number): unknown[] {
    if (epoch !== this.epoch) {
      this.epoch = epoch;
      this.cursor = '0';
      return [];
    }
    const [cursor, found] = reply as [unknown, unknown[]];
    const [name] = this.head;
    this.cursor = cursor;
    this.isDone = String(cursor) === '0';
    return name === 'HSCAN' ? tuples(found) : name === 'ZSCAN' ? scannedScores(found) : found;
  }
}

/** What all forms of a database have in common. `I` is the kind of iterator. */
export abstract class Scans<I> {
  protected abstract iterate(scan: Scan): I;
  protected abstract describe(): string;

  [Symbol.for('nodejs.util.inspect.custom')](): string {
    return this.describe();
  }

  scanIterator(...given: unknown[]): I {
    return this.iterate(new Scan(['SCAN'], given));
  }

  hscanIterator(key: unknown, ...given: unknown[]): I {
    return this.iterate(new Scan(['HSCAN', key], given));
  }

  sscanIterator(key: unknown, ...given: unknown[]): I {
    return this.iterate(new Scan(['SSCAN', key], given));
  }

  zscanIterator(key: unknown, ...given: unknown[]): I {
    return this.iterate(new Scan(['ZSCAN', key], given));
  }
}
