/** The databases that a selector allows: Valkey's rules `alldbs`, `resetdbs` and `db=0,1`. */
import { AclRuleError, SYNTAX } from './rule-error.ts';

const OUT_OF_RANGE = 'The provided database ID is out of range';
const MAX_DATABASE = 2 ** 31 - 1;
const PREFIX = 'db=';

/** An immutable set of database numbers: `after` returns a new one. */
export class DatabaseSet {
  /** True if every database of this server is allowed, by `alldbs` or by a complete list. */
  readonly isComplete: boolean;
  /** The numbers in ascending order, or null for `alldbs`. */
  private readonly numbers: ReadonlySet<number> | null;
  private readonly count: number;

  /**
   * `count` is the number of databases that the server has. `numbers` may name others, too. Without it, all are
   * allowed.
   */
  constructor(count: number, numbers: readonly number[] | null = null) {
    this.count = count;
    this.numbers = numbers === null ? null : new Set(numbers.toSorted((a, b) => a - b));
    this.isComplete = this.numbers === null || [...this.numbers].filter((db) => db < count).length === count;
  }

  /**
   * Returns the set that a rule puts in the place of this one, or null if it is another kind of rule. Throws
   * AclRuleError.
   */
  after(lowerCaseRule: string): DatabaseSet | null {
    if (lowerCaseRule === 'alldbs') return new DatabaseSet(this.count);
    if (lowerCaseRule === 'resetdbs') return new DatabaseSet(this.count, []);
    if (!lowerCaseRule.startsWith(PREFIX)) return null;
    return new DatabaseSet(this.count, lowerCaseRule.slice(PREFIX.length).split(',').map(parseDatabase));
  }

  /**
   * Returns true if `db` is a database of this server that is not allowed. Any other number, and NaN, gets the error of
   * its command.
   */
  refuses(db: number): boolean {
    return this.numbers !== null && db >= 0 && db < this.count && !this.numbers.has(db);
  }

  /** True for `alldbs`, which is the default. */
  get isDefault(): boolean {
    return this.numbers === null;
  }

  /** The rule as ACL GETUSER shows it: '' if no database is allowed. */
  get text(): string {
    if (this.numbers === null) return 'alldbs';
    return this.numbers.size === 0 ? '' : PREFIX + [...this.numbers].join(',');
  }
}

function parseDatabase(word: string): number {
  if (!/^[+-]?\d+$/.test(word)) throw new AclRuleError(SYNTAX);
  const db = Number(word);
  if (db < 0 || db > MAX_DATABASE) throw new AclRuleError(OUT_OF_RANGE);
  return db;
}
