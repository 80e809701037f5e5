/** A parsed pattern: a chain of nodes. */
import { ANY, type ByteSet } from './character-classes.ts';

// What a node does.
/** The match is complete. */
export const END = 0;
/** Matches one byte of `set`. */
export const ONE = 1;
/** Matches the one byte `byte`. */
export const BYTE = 2;
/** Matches as many bytes of `set` as possible, at least `min`. */
export const MANY = 3;
/** Matches as few bytes of `set` as possible. */
export const FEW = 4;
/** Matches one byte of `set`, or none. */
export const MAYBE = 5;
/** Capture `capture` begins. */
export const OPEN = 6;
/** Capture `capture` ends. */
export const CLOSE = 7;
/** Matches the same text as capture `capture`. */
export const SAME = 8;
/** Matches from `byte` to the `lastByte` that belongs to it. */
export const BALANCED = 9;
/** Matches between a byte outside and one inside of `set`. */
export const FRONTIER = 10;
/** The subject ends. */
export const SUBJECT_END = 11;
/** Nothing matches. */
export const NEVER = 12;
/** The pattern is malformed: `text` says how. */
export const MISTAKE = 13;

/**
 * One item of a pattern. `kind` says which fields count. The matcher writes to it, so it serves one match at a time.
 */
export class PatternNode {
  readonly kind: number;
  readonly set: ByteSet;
  byte = 0;
  lastByte = 0;
  min = 0;
  capture = 0;
  /** What MISTAKE reports, or the character of BYTE. */
  text = '';
  next: PatternNode = this;
  /** True if giving bytes back cannot help, since none of `set` can follow. */
  isFinal = false;

  // The matcher's notes: where it can go back to.
  /** The node to go back to after this one. */
  earlier: PatternNode | null = null;
  /** How far this node has come. */
  position = 0;
  /** The lowest position that MANY may go back to. */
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
}
