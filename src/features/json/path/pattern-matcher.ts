/**
 * Runs a program compiled by re2js as a Thompson NFA, and charges a budget for each instruction visited. Its steps are
 * cached as a lazy DFA, as in RE2, so that most characters cost one lookup. A search that leaves the bounded cache
 * continues with the NFA.
 *
 * The matchers of re2js cannot be interrupted, so their worst case (every instruction at every character) would have to
 * be charged in advance. An ordinary pattern such as `\w{1,64}@\w{1,255}` needs a hundredth of that.
 *
 * re2js does not document its instruction set, so package.json pins its version.
 */

import type { RE2JS } from 're2js';
import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import { LF } from '../../../resp/ascii.ts';

/** The opcodes of re2js. All opcodes from `rune` on consume one code point. */
const OP = { alt: 1, altMatch: 2, capture: 3, assertion: 4, match: 6, nop: 7, rune: 8 } as const;
/** The bits in the argument of an assertion. */
const AT = { lineStart: 1, lineEnd: 2, textStart: 4, textEnd: 8, wordBoundary: 16, noWordBoundary: 32 } as const;
const NO_BYTE = -1;
const WORK_PER_INSTRUCTION = 4;

/** The limits of the DFA, which together keep it below 1 MB. */
const MAX_STATES = 512;
const MAX_STATE_THREADS = 64;
const MAX_WIDE_TRANSITIONS = 4096;
/** A state has a transition for each ASCII character, and one for the end of the text. */
const END_COLUMN = 128;
const COLUMNS = END_COLUMN + 1;
const CODE_POINTS = 0x110000;
/** A transition leads to one of these results, or to the number of a state. No transition leads to state 0. */
const TRANSITION = { unknown: 0, match: -1, failure: -2 } as const;

interface Instruction {
  readonly op: number;
  /** The index of the next instruction. */
  readonly out: number;
  /** The second branch of an alternation, or the bits of an assertion. */
  readonly arg: number;
  matchRune(codePoint: number): boolean;
}

/** A matcher for one compiled pattern. It remains usable after a search was aborted by a BudgetError. */
export class PatternMatcher {
  private readonly instructions: readonly Instruction[];
  private readonly start: number;
  private readonly isAnchored: boolean;
  /** For each instruction, the last generation that visited it. Each position of each search is a new generation. */
  private readonly visited: number[];
  private generation = 0;
  /** The threads of each state of the DFA. State 0 is that at the start of the text. */
  private readonly states: (readonly number[])[];
  private readonly stateNumbers = new Map<string, number>();
  private transitions: Int16Array = new Int16Array(COLUMNS);
  /** The transitions for characters beyond ASCII, by state * CODE_POINTS + code point. */
  private readonly wideTransitions = new Map<number, number>();
  private reached = 0;
  /** The text of the running search is subject[textStart, textEnd). */
  private textStart = 0;
  private textEnd = 0;

  constructor(compiled: RE2JS) {
    const { prog } = compiled.re2();
    this.instructions = prog.inst;
    this.start = prog.start;
    this.isAnchored = (prog.startCond() & AT.textStart) !== 0;
    this.visited = this.instructions.map(() => 0);
    this.states = [[this.start]];
  }

  /** Returns true if the pattern matches somewhere in subject[start, end), which is valid UTF-8. Throws BudgetError. */
  test(subject: Buffer, budget: Budget, start = 0, end = subject.length): boolean {
    this.textStart = start;
    this.textEnd = end;
    for (let state = 0, at = start; ; at += sequenceLength(subject[at])) {
      at = this.followKnown(state, subject, at);
      const { reached } = this;
      state = this.transitionOf(reached, subject, at, budget);
      if (state > 0) continue;
      budget.spend(at - start);
      if (state === TRANSITION.unknown) return this.testByNfa([...this.states[reached]], subject, at, budget);
      return state === TRANSITION.match;
    }
  }

  /** Returns the transition of a state for the character at `at`, and caches it. It stays unknown without room. */
  private transitionOf(state: number, subject: Buffer, at: number, budget: Budget): number {
    const { wideTransitions } = this;
    if (at < this.textEnd && subject[at] >= END_COLUMN) {
      const key = state * CODE_POINTS + codePointAt(subject, at);
      if (wideTransitions.size < MAX_WIDE_TRANSITIONS && !wideTransitions.has(key))
        wideTransitions.set(key, this.explore(state, subject, at, budget));
      return wideTransitions.get(key) ?? TRANSITION.unknown;
    }
    const index = state * COLUMNS + (at < this.textEnd ? subject[at] : END_COLUMN);
    const next = this.transitions[index] || this.explore(state, subject, at, budget);
    return (this.transitions[index] = next);
  }

  /** Follows the known transitions of ASCII characters to further states. Returns their end, and sets `reached`. */
  private followKnown(from: number, subject: Buffer, start: number): number {
    const { transitions } = this;
    let state = from | 0;
    let at = start | 0;
    for (const { textEnd } = this; at < textEnd && subject[at] < END_COLUMN; at++) {
      const next = transitions[state * COLUMNS + subject[at]];
      if (next <= 0) break;
      state = next;
    }
    this.reached = state;
    return at;
  }

  /** Computes a transition with the NFA. */
  private explore(state: number, subject: Buffer, at: number, budget: Budget): number {
    const next: number[] = this.isAnchored ? [] : [this.start];
    if (this.step(subject, at, [...this.states[state]], next, budget)) return TRANSITION.match;
    if (at >= this.textEnd || next.length === 0) return TRANSITION.failure;
    if (next.length > MAX_STATE_THREADS) return TRANSITION.unknown;
    const threads = [...new Set(next)].sort((a, b) => a - b);
    // The assertions of the next step depend on this character, so its kind belongs to the state.
    const name = `${subject[at] === LF} ${isWordByte(subject[at])} ${threads}`;
    if (!this.stateNumbers.has(name) && this.states.length < MAX_STATES) this.addState(name, threads);
    return this.stateNumbers.get(name) ?? TRANSITION.unknown;
  }

  private addState(name: string, threads: readonly number[]): void {
    const { states, transitions } = this;
    if (states.length * COLUMNS === transitions.length) {
      this.transitions = newArray(Int16Array, Math.min(4 * states.length, MAX_STATES) * COLUMNS);
      this.transitions.set(transitions);
    }
    this.stateNumbers.set(name, states.push(threads) - 1);
  }

  /** Continues a search whose threads are at `from`. */
  private testByNfa(threads: number[], subject: Buffer, from: number, budget: Budget): boolean {
    let next: number[] = [];
    for (let at = from; threads.length > 0; at += sequenceLength(subject[at])) {
      if (this.step(subject, at, threads, next, budget)) return true;
      if (at >= this.textEnd) break;
      const emptied = threads;
      threads = next;
      next = emptied;
      if (!this.isAnchored) threads.push(this.start);
    }
    return false;
  }

  /**
   * Advances the NFA by one character: drains `threads`, and adds to `next` the successors of the threads that accept
   * the character at `at`. Returns true on a match.
   */
  private step(subject: Buffer, at: number, threads: number[], next: number[], budget: Budget): boolean {
    const { instructions, visited } = this;
    const generation = ++this.generation;
    const codePoint = at < this.textEnd ? codePointAt(subject, at) : NO_BYTE;
    const before = at > this.textStart ? subject[at - 1] : NO_BYTE;
    const after = at < this.textEnd ? subject[at] : NO_BYTE;
    let isMatch = false;
    let count = 0;
    while (threads.length > 0 && !isMatch) {
      const index = threads.pop()!;
      if (visited[index] === generation) continue;
      visited[index] = generation;
      count++;
      const instruction = instructions[index];
      const { op, out, arg } = instruction;
      if (op >= OP.rune) {
        if (instruction.matchRune(codePoint)) next.push(out);
      } else if (op === OP.alt || op === OP.altMatch) threads.push(out, arg);
      else if (op === OP.capture || op === OP.nop) threads.push(out);
      else if (op === OP.assertion && (arg & ~assertionsBetween(before, after)) === 0) threads.push(out);
      else isMatch = op === OP.match;
    }
    budget.spend(count * WORK_PER_INSTRUCTION);
    return isMatch;
  }
}

function sequenceLength(firstByte: number): number {
  return firstByte < 0xc0 ? 1 : firstByte < 0xe0 ? 2 : firstByte < 0xf0 ? 3 : 4;
}

function codePointAt(subject: Buffer, at: number): number {
  const length = sequenceLength(subject[at]);
  let codePoint = length === 1 ? subject[at] : subject[at] & (0x7f >> length);
  for (let i = 1; i < length; i++) codePoint = (codePoint << 6) | (subject[at + i] & 0x3f);
  return codePoint;
}

/** Returns the bits of the assertions that hold between two bytes. NO_BYTE stands for an end of the text. */
function assertionsBetween(before: number, after: number): number {
  let bits: number = isWordByte(before) === isWordByte(after) ? AT.noWordBoundary : AT.wordBoundary;
  if (before === NO_BYTE) bits |= AT.textStart | AT.lineStart;
  if (before === LF) bits |= AT.lineStart;
  if (after === NO_BYTE) bits |= AT.textEnd | AT.lineEnd;
  if (after === LF) bits |= AT.lineEnd;
  return bits;
}

/** Returns true for `[0-9A-Za-z_]`. */
function isWordByte(byte: number): boolean {
  return (byte >= 48 && byte <= 57) || (byte >= 65 && byte <= 90) || (byte >= 97 && byte <= 122) || byte === 95;
}
