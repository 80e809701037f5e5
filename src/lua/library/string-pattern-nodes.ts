/** The representation of a parsed pattern: a linked list of nodes. */
import { ANY, type ByteSet } from './character-classes.ts';

// Node kinds.
/** The match is complete. */
export const END = 0;
/** Matches one byte of `set`. */
export const ONE = 1;
/** Matches the one byte `byte`. */
export const BYTE = 2;
/** `*` and `+`: matches as many bytes of `set` as possible, and at least `min`. */
export const GREEDY = 3;
/** `-`: matches as few bytes of `set` as possible. */
export const LAZY = 4;
/** `?`: matches one byte of `set`, or none. */
export const OPTIONAL = 5;
/** Starts capture number `capture`. */
export const OPEN = 6;
/** Ends capture number `capture`. */
export const CLOSE = 7;
/** `%1` to `%9`: matches the same string as capture number `capture`. */
export const BACK_REFERENCE = 8;
/** `%b`: matches from the opening `byte` to the corresponding closing `lastByte`. */
export const BALANCED = 9;
/** `%f`: matches the position between a byte that is not in `set` and a byte that is. */
export const FRONTIER = 10;
/** `$`: matches the end of the subject string. */
export const SUBJECT_END = 11;
/** Never matches. Used for a back-reference to a position capture. */
export const NEVER = 12;
/** The pattern is malformed at this point. Reaching the node throws the error message in `text`. */
export const MALFORMED = 13;

/**
 * One item of a pattern. `kind` determines which fields are used. The matcher stores its backtracking state in the
 * node, so only one match can use the node at a time.
 */
export class PatternNode {
  readonly kind: number;
  readonly set: ByteSet;
  byte = 0;
  lastByte = 0;
  min = 0;
  capture = 0;
  /** The error message of a MALFORMED node, or the character of a BYTE node. */
  text = '';
  next: PatternNode = this;
  /**
   * True if backtracking into this repetition cannot help, because the pattern ends after it or the next item matches
   * no byte of `set`.
   */
  isFinal = false;

  // Backtracking state, written by the matcher.
  /** The previous choice point, to which the matcher backtracks when this node has no alternative left. */
  previousChoice: PatternNode | null = null;
  /** The subject position from which this node tries its next alternative. */
  position = 0;
  /** The lowest position to which a GREEDY node may backtrack. */
  lowest = 0;

  constructor(kind: number, set: ByteSet = ANY) {
    this.kind = kind;
    this.set = set;
  }
}

export interface Pattern {
  first: PatternNode;
  isAnchored: boolean;
  /** The bytes that a match can begin with, or null if they are not known. */
  firstSet: ByteSet | null;
  /** The kind of each capture. */
  captures: number[];
  /** The start offset of the most recent match, written by the matcher. */
  matchStart: number;
}
