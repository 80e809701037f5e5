/**
 * The expressions of VSIM … FILTER. They are compiled to postfix order (shunting-yard algorithm), so nested parentheses
 * need no recursion.
 */

import type { Budget } from '../../engine/api/budget.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import { closingQuote, readFields, unescaped, type Value } from './attribute-fields.ts';
import { VectorSetError } from './set-access.ts';

export const MAX_FILTER_BYTES = 256 * 1024;
/**
 * The work of a filter is estimated in nanoseconds, and this many nanoseconds are charged as one budget unit. With this
 * factor a filter exhausts its budget after about a tenth of a second.
 */
const NANOS_PER_UNIT = 4;
const WORK_PER_VALUE = 10;
const WORK_PER_TEXT = 100;
const SHOWN_BYTES = 128;

interface Operator {
  readonly precedence: number;
  readonly apply: (a: Value, b: Value) => number | boolean;
}

type Instruction = Operator | { readonly constant: Value } | { readonly field: number };

function toNumber(value: Value): number {
  if (typeof value !== 'string') return typeof value === 'number' ? value : 0;
  const bytes = Buffer.from(value.trimStart(), 'latin1');
  return parseFloatStrict(bytes, 0, bytes.length) || 0;
}

function isTrue(value: Value): boolean {
  return value !== 0 && value !== '' && value !== null;
}

/** Two strings are compared as strings, and null equals only null. All other values are compared as numbers. */
function areEqual(a: Value, b: Value): boolean {
  if (a === null || b === null || (typeof a === 'string' && typeof b === 'string')) return a === b;
  return toNumber(a) === toNumber(b);
}

function isIn(a: Value, b: Value): boolean {
  if (typeof b === 'string') return typeof a === 'string' && b.includes(a);
  if (!Array.isArray(b)) return false;
  // Converts `a` to a number once, so that a long string is not parsed again for each item.
  const number = a === null ? null : toNumber(a);
  return b.some((item) => areEqual(typeof item === 'string' ? a : number, item));
}

const numeric = (precedence: number, apply: (a: number, b: number) => number | boolean): Operator => ({
  precedence,
  apply: (a, b) => apply(toNumber(a), toNumber(b)),
});

/** Marks an opening parenthesis on the operator stack. It is never applied. */
const OPEN: Operator = { precedence: 0, apply: () => 0 };
const OR: Operator = { precedence: 1, apply: (a, b) => isTrue(a) || isTrue(b) };
const AND: Operator = { precedence: 2, apply: (a, b) => isTrue(a) && isTrue(b) };
const IN: Operator = { precedence: 3, apply: isIn };
const POWER = numeric(6, (a, b) => a ** b);
const NOT: Operator = { precedence: 7, apply: (_, b) => !isTrue(b) };
const BINARY: Readonly<Record<string, Operator>> = {
  or: OR,
  '||': OR,
  and: AND,
  '&&': AND,
  in: IN,
  '**': POWER,
  '==': { precedence: 3, apply: areEqual },
  '!=': { precedence: 3, apply: (a, b) => !areEqual(a, b) },
  '<': numeric(3, (a, b) => a < b),
  '<=': numeric(3, (a, b) => a <= b),
  '>': numeric(3, (a, b) => a > b),
  '>=': numeric(3, (a, b) => a >= b),
  '+': numeric(4, (a, b) => a + b),
  '-': numeric(4, (a, b) => a - b),
  '*': numeric(5, (a, b) => a * b),
  '/': numeric(5, (a, b) => a / b),
  '%': numeric(5, (a, b) => a % b),
};

const TOKEN = {
  space: /[ \t-\r]*/y,
  binary: /\|\||&&|\*\*|[=!<>]=|[-+*/%<>]|(?:or|and|in)(?![a-z])/y,
  prefix: /\(|!|not(?![a-z])/y,
  close: /\)/y,
  field: /\.[\w-]*/y,
  number: /-?\d+(?:\.\d*)?(?:[eE][-+]?\d+)?/y,
  word: /(?:null|true|false)(?![a-z])/y,
  openList: /\[/y,
  comma: /,/y,
  closeList: /]/y,
} as const;

class Compiler {
  readonly program: Instruction[] = [];
  /** Maps each field name in the expression to its index among the values of `readFields`. */
  readonly fields = new Map<string, number>();
  private readonly waiting: Operator[] = [];
  private readonly text: string;
  private at = 0;

  constructor(text: string) {
    this.text = text;
    do this.operand();
    while (this.operator());
    this.emitDownTo(OR.precedence);
    if (this.at < text.length || this.waiting.length > 0) this.fail();
  }

  /** Parses an operand with the opening parentheses and negations before it, and the closing parentheses after it. */
  private operand(): void {
    for (let prefix = this.take(TOKEN.prefix); prefix !== null; prefix = this.take(TOKEN.prefix))
      this.waiting.push(prefix === '(' ? OPEN : NOT);
    const name = this.take(TOKEN.field)?.slice(1);
    if (name === undefined)
      this.program.push({ constant: this.take(TOKEN.openList) ? this.restOfList() : this.scalar() });
    else {
      const field = this.fields.get(name) ?? this.fields.size;
      this.fields.set(name, field);
      this.program.push({ field });
    }
    while (this.take(TOKEN.close)) {
      this.emitDownTo(OR.precedence);
      if (this.waiting.pop() !== OPEN) this.fail();
    }
  }

  private operator(): boolean {
    const word = this.take(TOKEN.binary);
    if (word === null) return false;
    const operator = BINARY[word];
    // Only `**` is right-associative.
    this.emitDownTo(operator.precedence + (operator === POWER ? 1 : 0));
    this.waiting.push(operator);
    return true;
  }

  private emitDownTo(precedence: number): void {
    while ((this.waiting.at(-1)?.precedence ?? 0) >= precedence) this.program.push(this.waiting.pop() as Operator);
  }

  private restOfList(): Value[] {
    const items: Value[] = [];
    while (!this.take(TOKEN.closeList)) {
      items.push(this.scalar());
      if (!this.take(TOKEN.comma) && this.text[this.at] !== ']') this.fail();
    }
    return items;
  }

  private scalar(): Value {
    const number = this.take(TOKEN.number);
    if (number !== null) return Number(number);
    const word = this.take(TOKEN.word);
    if (word !== null) return word === 'null' ? null : Number(word === 'true');
    const { text, at } = this;
    const end = text[at] === '"' || text[at] === "'" ? closingQuote(text, at) : -1;
    if (end < 0) this.fail();
    this.at = end + 1;
    return unescaped(text.slice(at + 1, end));
  }

  /** Skips white space. Returns the token if it comes next, otherwise null. */
  private take(token: RegExp): string | null {
    TOKEN.space.lastIndex = this.at;
    TOKEN.space.test(this.text);
    this.at = token.lastIndex = TOKEN.space.lastIndex;
    const found = token.exec(this.text)?.[0] ?? null;
    this.at += found?.length ?? 0;
    return found;
  }

  private fail(): never {
    const near = this.text.slice(this.at) || this.text;
    throw new VectorSetError(`ERR syntax error in FILTER expression near: ${near.slice(0, SHOWN_BYTES)}`);
  }
}

/** Estimates the nanoseconds for comparing a value once. Each string in a list may have to be parsed as a number. */
function weight(value: Value): number {
  if (Array.isArray(value)) return value.reduce((sum: number, item) => sum + weight(item), WORK_PER_VALUE);
  return typeof value === 'string' ? WORK_PER_TEXT + value.length : WORK_PER_VALUE;
}

function workOf(operator: Operator, a: Value, b: Value): number {
  const searchesText = operator === IN && typeof a === 'string' && typeof b === 'string';
  return weight(a) + weight(b) + (searchesText ? (a.length * b.length) / WORK_PER_VALUE : 0);
}

/** One compiled expression. `matches` charges the work of its operators to `budget`. */
export class Filter {
  /** An estimate of the nanoseconds that the last `matches` took. */
  work = 0;
  private readonly program: readonly Instruction[];
  private readonly fields: ReadonlyMap<string, number>;
  private readonly budget: Budget;

  /** `text` is latin1, with one character per byte. Throws a VectorSetError on a syntax error. */
  constructor(text: string, budget: Budget) {
    this.budget = budget;
    ({ program: this.program, fields: this.fields } = new Compiler(text));
  }

  /**
   * Evaluates the expression for the JSON attributes of one element. Returns false if the attributes lack any field
   * that the expression names, even in a branch that does not affect the result. Throws a CommandError if the work
   * exceeds its limit.
   */
  matches(attributes: string): boolean {
    const values = readFields(attributes, this.fields);
    this.work = attributes.length * 4;
    if (values === null) return false;
    const stack: Value[] = [];
    for (const instruction of this.program) {
      if ('constant' in instruction) stack.push(instruction.constant);
      else if ('field' in instruction) stack.push(values[instruction.field]);
      else {
        const b = stack.pop() as Value;
        const a = instruction === NOT ? 0 : (stack.pop() as Value);
        const nanos = workOf(instruction, a, b);
        this.work += nanos;
        this.budget.spend(nanos / NANOS_PER_UNIT);
        stack.push(Number(instruction.apply(a, b)));
      }
    }
    return isTrue(stack[0]);
  }
}
