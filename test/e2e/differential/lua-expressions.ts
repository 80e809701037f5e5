/** Generates random expressions over the variables in scope. */
import { type Code, Expression, sourceOf } from './lua-code.ts';
import { ENDS, EXPRESSIONS, type Kind, MAY_FAIL, PATTERN_SETS, QUOTED, WRONG } from './lua-grammar.ts';
import { SeededChoice } from './seeded-choice.ts';

export interface Variable {
  readonly name: string;
  readonly kind: Kind | 'function';
  /** Only functions have parameters and a result. */
  readonly parameters?: readonly Kind[];
  readonly result?: Kind;
}

export const PLAIN: readonly Kind[] = [
  'number',
  'string',
  'boolean',
  'numbers',
  'strings',
  'record',
  'number',
  'string',
];
const MAX_DEPTH = 3;

export class LuaExpressions {
  protected readonly choice: SeededChoice;
  protected variables: readonly Variable[] = [];
  /** The probability that a subexpression has the wrong type. */
  protected risk = 0;

  constructor(seed: number) {
    this.choice = new SeededChoice(seed);
  }

  protected atRisk<T>(risk: number, make: () => T): T {
    const before = this.risk;
    this.risk = risk;
    const made = make();
    this.risk = before;
    return made;
  }

  protected expression(kind: string, depth = 0): Code {
    if (this.choice.chance(this.risk)) return new Expression(this.choice.one(WRONG));
    return this.rightExpression(kind, depth);
  }

  /**
   * Generates a value that will be stored. Concatenated strings are truncated, also inside tables, so that they cannot
   * keep growing.
   */
  protected stored(kind: Kind, depth = 0): Code {
    const value = this.expression(kind, depth);
    return ['string', 'strings', 'record', 'any'].includes(kind) ? ['cut(', value, ')'] : value;
  }

  protected expressions(max: number): Code[] {
    return Array.from({ length: this.choice.between(0, max) }, () => this.expression('any', 1));
  }

  /** Fills the placeholders of the template with expressions. */
  protected filled(template: string, depth = 1): Code {
    const parts = template.split(/(\$[a-z]+!?)/);
    return parts.map((part, at) => {
      if (!part.startsWith('$')) return part;
      const code = this.hole(part.slice(1), depth);
      const isPrefix = /^([:[(]|\.[^.])/.test(parts[at + 1]);
      const isName = /^(?!(nil|true|false)$)[a-z]\w*$/.test(sourceOf(code));
      return isPrefix && !isName ? ['(', code, ')'] : code;
    });
  }

  private rightExpression(kind: string, depth: number): Code {
    const known = this.variables.filter((one) => one.kind === kind);
    const chance = depth >= MAX_DEPTH || kind === 'object' ? 0.9 : 0.4;
    if (known.length > 0 && this.choice.chance(chance)) return new Expression(this.choice.one(known).name);
    const functions = this.variables.filter((one) => one.result === kind);
    if (functions.length > 0 && this.choice.chance(0.2)) return this.call(this.choice.one(functions), depth + 1);
    const isEnd = depth >= MAX_DEPTH || EXPRESSIONS[kind] === undefined || this.choice.chance(0.2 + depth * 0.15);
    const template = isEnd ? this.choice.one(ENDS[kind]) : this.template(kind);
    const code = this.filled(template, depth + 1);
    // Without parentheses the expression may parse differently, but it is still valid.
    const isBare = isEnd || depth === 0 || (kind === 'number' && this.choice.chance(0.5));
    return new Expression(isBare || !template.includes(' ') ? code : ['(', code, ')']);
  }

  private template(kind: string): string {
    const mayFail = MAY_FAIL[kind] !== undefined && this.choice.chance(this.risk * 3);
    return this.choice.one((mayFail ? MAY_FAIL : EXPRESSIONS)[kind]);
  }

  private call({ name, parameters = [] }: Variable, depth: number): Code {
    const given = parameters.filter(() => this.risk === 0 || this.choice.chance(0.95));
    return new Expression([`${name}(`, ...separated(given.map((kind) => this.stored(kind, depth))), ')']);
  }

  private hole(name: string, depth: number): Code {
    if (name === 'anypattern') return `'${this.pattern()}'`;
    if (QUOTED[name] !== undefined) return `'${this.choice.one(QUOTED[name])}'`;
    return name.endsWith('!') ? this.rightExpression(name.slice(0, -1), depth) : this.expression(name, depth);
  }

  private pattern(): string {
    if (this.choice.chance(0.2)) return this.choice.one(QUOTED['badpattern']);
    const item = () => this.choice.one(PATTERN_SETS) + this.choice.one(['', '', '+', '*', '-', '?']);
    const items = Array.from({ length: this.choice.between(1, 3) }, item);
    return this.choice.chance(0.3) ? `(${items[0]})${items.slice(1).join('')}` : items.join('');
  }
}

export function separated(values: readonly Code[]): Code[] {
  return values.flatMap((value, at) => (at === 0 ? [value] : [', ', value]));
}
