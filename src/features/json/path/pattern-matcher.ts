/**
 * Runs a program compiled by re2js as a Thompson NFA, and charges a budget for each instruction visited.
 *
 * The matchers of re2js cannot be interrupted, so their worst case (every instruction at every character) would have to
 * be charged in advance. An ordinary pattern such as `\w{1,64}@\w{1,255}` needs a hundredth of that.
 *
 * re2js does not document its instruction set, so package.json pins its version.
 */

import type { RE2JS } from 're2js';
import type { Budget } from '../../../engine/api/budget.ts';
import { LF } from '../../../resp/ascii.ts';

/** The opcodes of re2js. All opcodes from `rune` on consume one code point. */
const OP = { alt: 1, altMatch: 2, capture: 3, assertion: 4, match: 6, nop: 7, rune: 8 } as const;
/** The bits in the argument of an assertion. */
const AT = { lineStart: 1, lineEnd: 2, textStart: 4, textEnd: 8, wordBoundary: 16, noWordBoundary: 32 } as const;
const NO_BYTE = -1;
const WORK_PER_INSTRUCTION = 4;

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

  constructor(compiled: RE2JS) {
    const { prog } = compiled.re2();
    this.instructions = prog.inst;
    this.start = prog.start;
    this.isAnchored = (prog.startCond() & AT.textStart) !== 0;
    this.visited = this.instructions.map(() => 0);
  }

  /** Returns true if the pattern matches somewhere in `subject`, which is valid UTF-8. Throws BudgetError. */
  test(subject: Buffer, budget: Budget): boolean {
    let threads = [this.start];
    let next: number[] = [];
    for (let at = 0; threads.length > 0; at += sequenceLength(subject[at])) {
      if (this.step(subject, at, threads, next, budget)) return true;
      if (at >= subject.length) break;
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
    const codePoint = at < subject.length ? codePointAt(subject, at) : NO_BYTE;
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
      else if (op === OP.assertion && (arg & ~assertionsAt(subject, at)) === 0) threads.push(out);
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

/** Returns the bits of the assertions that hold before the byte at `at`. */
function assertionsAt(subject: Buffer, at: number): number {
  const before = at > 0 ? subject[at - 1] : NO_BYTE;
  const after = at < subject.length ? subject[at] : NO_BYTE;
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
