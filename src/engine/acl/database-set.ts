/** The databases that a selector allows: Valkey's rules `alldbs`, `resetdbs` and `db=0,1`. */
import { AclRuleError, SYNTAX } from './rule-error.ts';

const OUT_OF_RANGE = 'The provided database ID is out of range';
const MAX_DATABASE = 2 ** 31 - 1;
const PREFIX = 'db=';

/** An immutable set of database numbers. `withRule` returns a new set. */
export class DatabaseSet {
  /** True if every database of this server is allowed, by `alldbs` or by a complete list. */
  readonly isComplete: boolean;
  /** The numbers in ascending order, or null for `alldbs`. */
  private readonly numbers: ReadonlySet<number> | null;
  private readonly count: number;

  /**
   * `count` is the number of databases of the server. `numbers` lists the allowed databases and may include numbers
   * that do not exist; null allows all databases.
   */
  constructor(count: number, numbers: readonly number[] | null = null) {
    this.count = count;
    this.numbers = numbers === null ? null : new Set(numbers.toSorted((a, b) => a - b));
    this.isComplete = this.numbers === null || [...this.numbers].filter((db) => db < count).length === count;
  }

  /**
   * Returns the set that results from applying a database rule, or null if the rule is of another kind. Throws
   * AclRuleError if the rule is invalid.
   */
  withRule(lowerCaseRule: string): DatabaseSet | null {
    if (lowerCaseRule === 'alldbs') return new DatabaseSet(this.count);
    if (lowerCaseRule === 'resetdbs') return new DatabaseSet(this.count, []);
    if (!lowerCaseRule.startsWith(PREFIX)) return null;
    // Valkey reports a trailing comma before a number that is out of range.
    if (lowerCaseRule.endsWith(',')) throw new AclRuleError(SYNTAX);
    return new DatabaseSet(this.count, lowerCaseRule.slice(PREFIX.length).split(',').map(parseDatabase));
  }

  /**
   * Returns true if `db` is an existing database that is not allowed. Returns false for out-of-range numbers and NaN,
   * so that the command reports its own error.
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
