/** Sequential parsing of command arguments. All strings are latin1, with one character per byte. */

import type { Budget } from '../../engine/api/budget.ts';
import type { Args } from '../../resp/args.ts';
import { SearchError, shown } from './search-error.ts';

/** The size of a search command is limited because all its arguments are converted to JavaScript strings. */
const MAX_COMMAND_BYTES = 16 * 2 ** 20;
const MAX_ARGUMENTS = 200_000;
const HEAP_BYTES_PER_WORD = 64;
const MAX_KEYWORD_BYTES = 32;

/**
 * Returns all arguments as strings, including the command name, and charges them to `budget`. Throws a CommandError if
 * they exceed the limits.
 */
export function textsOf(args: Args, budget: Budget): string[] {
  if (args.count > MAX_ARGUMENTS || args.ends[args.count - 1] - args.starts[0] > MAX_COMMAND_BYTES)
    throw new SearchError(
      `ERR a search command can have at most ${MAX_ARGUMENTS} arguments and ${MAX_COMMAND_BYTES} bytes`,
    );
  // Charge twice the size, because a parser may make one more copy of each argument.
  budget.hold(2 * (args.ends[args.count - 1] - args.starts[0]) + args.count * HEAP_BYTES_PER_WORD);
  return Array.from({ length: args.count }, (_, i) => args.text(i));
}

/**
 * A cursor over a command's arguments. The consuming methods throw SearchError if the argument is missing or invalid;
 * `what` names the option in that error.
 */
export class ArgumentCursor {
  private readonly texts: readonly string[];
  private at: number;

  constructor(texts: readonly string[], first = 0) {
    this.texts = texts;
    this.at = first;
  }

  get isDone(): boolean {
    return this.at >= this.texts.length;
  }

  /** The index of the next argument. */
  get position(): number {
    return this.at;
  }

  /**
   * The next argument in upper case, without consuming it. Empty if no argument is left or the argument is too long to
   * be a keyword.
   */
  get keyword(): string {
    const text = this.texts[this.at] ?? '';
    return text.length > MAX_KEYWORD_BYTES ? '' : text.toUpperCase();
  }

  next(what: string): string {
    if (this.isDone) throw new SearchError(`Bad arguments for ${what}: Expected an argument, but none provided`);
    return this.texts[this.at++];
  }

  /**
   * Consumes the next argument and returns true if it equals `keyword`, ignoring case. `keyword` must be upper case.
   */
  takes(keyword: string): boolean {
    if (this.keyword !== keyword) return false;
    this.at++;
    return true;
  }

  /** Consumes and returns one of the upper-case keywords in `choices`. */
  choice<Choice extends string>(what: string, choices: readonly Choice[]): Choice {
    const choice = choices.find((one) => this.takes(one));
    if (choice !== undefined) return choice;
    throw new SearchError(`Bad arguments for ${what}: '${shown(this.next(what))}' is not one of ${choices.join(', ')}`);
  }

  number(what: string): number {
    const value = numberOf(this.next(what));
    if (Number.isNaN(value)) throw notConverted(what);
    return value;
  }

  integer(what: string): number {
    const text = this.next(what);
    if (!/^[+-]?\d{1,20}$/.test(text)) throw notConverted(what);
    return Number(text);
  }

  /** Consumes a non-negative integer. */
  count(what: string): number {
    const value = this.integer(what);
    if (value < 0) throw new SearchError(`Bad arguments for ${what}: Value is outside acceptable bounds`);
    return value;
  }

  /** Consumes a count followed by that many arguments, and returns those arguments. */
  list(what: string): string[] {
    const count = this.count(what);
    if (count > this.texts.length - this.at)
      throw new SearchError(`Bad arguments for ${what}: Expected an argument, but none provided`);
    this.at += count;
    return this.texts.slice(this.at - count, this.at);
  }

  /** Returns the "Unknown argument" error for the next argument. */
  unknown(): SearchError {
    return new SearchError(`Unknown argument \`${shown(this.texts[this.at])}\``);
  }
}

function notConverted(what: string): SearchError {
  return new SearchError(`Bad arguments for ${what}: Could not convert argument to expected type`);
}

/** Parses a decimal number, or `inf` or `infinity` with an optional sign. Returns NaN for any other string. */
export function numberOf(text: string): number {
  if (text.length > 400) return Number.NaN;
  if (/^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text)) return Number(text);
  if (!/^[+-]?inf(inity)?$/i.test(text)) return Number.NaN;
  return text[0] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}
