/** The SCAN family as iterators. */
import { skeinError } from '../errors.ts';
import { scannedScores, tuples } from './values/shapes.ts';

/** One iteration: the words of each step, and the elements of its reply. */
export class Scan {
  isDone = false;
  private cursor: unknown = '0';
  /** CommandRunner.epoch at the first step. */
  private epoch: number | undefined;
  private readonly head: readonly unknown[];
  private readonly tail: unknown[] = [];

  /** `head` has the words before the cursor. */
  constructor(head: readonly unknown[], options: object = {}) {
    this.head = head;
    for (const [name, value] of Object.entries(options)) {
      if (!['match', 'count', 'type'].includes(name))
        throw skeinError('SKEIN_INVALID_ARGUMENT', `An iterator has no option ${name}`);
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

  scanIterator(options?: object): I {
    return this.iterate(new Scan(['SCAN'], options));
  }

  hscanIterator(key: unknown, options?: object): I {
    return this.iterate(new Scan(['HSCAN', key], options));
  }

  sscanIterator(key: unknown, options?: object): I {
    return this.iterate(new Scan(['SSCAN', key], options));
  }

  zscanIterator(key: unknown, options?: object): I {
    return this.iterate(new Scan(['ZSCAN', key], options));
  }
}
