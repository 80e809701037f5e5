/** Reads the arguments of a command one after the other. All texts are latin1, one character per byte. */

import type { Budget } from '../../engine/api/budget.ts';
import type { Args } from '../../resp/args.ts';
import { SearchError, shown } from './search-error.ts';

/** All arguments of a command become strings, so their size is limited. */
const MAX_COMMAND_BYTES = 16 * 2 ** 20;
const MAX_WORDS = 200_000;
const HEAP_BYTES_PER_WORD = 64;
const MAX_KEYWORD_BYTES = 32;

/** Returns all arguments, with the name of the command. Throws a CommandError if they are too long. */
export function textsOf(args: Args, budget: Budget): string[] {
  if (args.count > MAX_WORDS || args.ends[args.count - 1] - args.starts[0] > MAX_COMMAND_BYTES)
    throw new SearchError(
      `ERR a search command can have at most ${MAX_WORDS} arguments and ${MAX_COMMAND_BYTES} bytes`,
    );
  // A parser may copy each text once more.
  budget.hold(2 * (args.ends[args.count - 1] - args.starts[0]) + args.count * HEAP_BYTES_PER_WORD);
  return Array.from({ length: args.count }, (_, i) => args.text(i));
}

/** Each method throws SearchError if its argument is missing or wrong. `what` names the option in that error. */
export class Words {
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

  /** The next argument in capitals, without taking it. It is empty at the end, and if it is too long for a keyword. */
  get keyword(): string {
    const text = this.texts[this.at] ?? '';
    return text.length > MAX_KEYWORD_BYTES ? '' : text.toUpperCase();
  }

  next(what: string): string {
    if (this.isDone) throw new SearchError(`Bad arguments for ${what}: Expected an argument, but none provided`);
    return this.texts[this.at++];
  }

  /** Takes the next argument if it is this keyword, which is given in capitals. */
  takes(keyword: string): boolean {
    if (this.keyword !== keyword) return false;
    this.at++;
    return true;
  }

  /** Takes one of these keywords. */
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

  /** Takes a whole number that is not negative. */
  count(what: string): number {
    const value = this.integer(what);
    if (value < 0) throw new SearchError(`Bad arguments for ${what}: Value is outside acceptable bounds`);
    return value;
  }

  /** Takes a count, and as many arguments. */
  list(what: string): string[] {
    const count = this.count(what);
    if (count > this.texts.length - this.at)
      throw new SearchError(`Bad arguments for ${what}: Expected an argument, but none provided`);
    this.at += count;
    return this.texts.slice(this.at - count, this.at);
  }

  /** Returns the error for the next argument, which no option has taken. */
  unknown(): SearchError {
    return new SearchError(`Unknown argument \`${shown(this.texts[this.at])}\``);
  }
}

function notConverted(what: string): SearchError {
  return new SearchError(`Bad arguments for ${what}: Could not convert argument to expected type`);
}

/**
 * Returns the number that a text stands for, in decimal notation or as `inf` with an optional sign. Returns NaN for any
 * other text.
 */
export function numberOf(text: string): number {
  if (text.length > 400) return Number.NaN;
  if (/^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text)) return Number(text);
  if (!/^[+-]?inf(inity)?$/i.test(text)) return Number.NaN;
  return text[0] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}
