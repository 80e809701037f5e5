/** The SCAN family as iterators. */
import { rejectExtraArguments, usageError } from './usage/argument-errors.ts';
import { scannedScores, tuples } from './values/shapes.ts';

/** The state of one SCAN iteration. It builds the command for each step, and extracts the elements from each reply. */
export class Scan {
  isDone = false;
  private cursor: unknown = '0';
  /** CommandRunner.epoch at the first step. */
  private epoch: number | undefined;
  private readonly head: readonly unknown[];
  private readonly tail: unknown[] = [];

  /**
   * `head` contains the command arguments before the cursor. The second parameter contains the remaining arguments of
   * the iterator method.
   */
  constructor(head: readonly [name: string, key?: unknown], [options = {}, ...surplus]: readonly unknown[]) {
    this.head = head;
    const method = `${head[0].toLowerCase()}Iterator`;
    const usage = `${method}(${head.length > 1 ? 'key, { match, count }' : '{ match, count, type }'})`;
    if (typeof options !== 'object' || options === null) throw usageError(method, 'takes an object of options', usage);
    rejectExtraArguments(surplus, method, usage);
    for (const [name, value] of Object.entries(options)) {
      if (!['match', 'count', 'type'].includes(name)) throw usageError(method, `has no option ${name}`, usage);
      if (value !== undefined) this.tail.push(name, value);
    }
  }

  get words(): unknown[] {
    return [...this.head, this.cursor, ...this.tail];
  }

  /**
   * Consumes the reply to `words`, and advances the cursor. Returns the page's keys, members, field-value pairs or
   * scored members. If the runner's `epoch` has changed, the iteration restarts.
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

/**
 * The base class of the synchronous and promise-based databases, which provides the scan iterators. `I` is the iterator
 * type.
 */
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
