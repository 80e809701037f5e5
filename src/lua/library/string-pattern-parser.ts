/**
 * Parses Lua patterns into a linked list of nodes for the matcher (string-patterns.ts).
 *
 * Lua interprets a pattern while matching, so it reports a malformed item only if the match reaches it. To reproduce
 * this, the parser emits a node that throws. Patterns have no alternation: every path to an item passes through all
 * earlier items, so the parser can determine which captures are open at each item.
 */

import { allocate, spend } from '../runtime/limits.ts';
import { ANY, type ByteSet, bracketSet, escaped, single } from './character-classes.ts';
import { ParseCache } from './parse-cache.ts';
import { MAX_CAPTURES, POSITION, TEXT, UNFINISHED } from './string-captures.ts';
import {
  BACK_REFERENCE,
  BALANCED,
  BYTE,
  CLOSE,
  END,
  FRONTIER,
  GREEDY,
  LAZY,
  MALFORMED,
  NEVER,
  ONE,
  OPEN,
  OPTIONAL,
  type Pattern,
  PatternNode,
  SUBJECT_END,
} from './string-pattern-nodes.ts';

const NODE_BYTES = 150;
const NODE_STEPS = 100;

const patterns = new ParseCache((text) => new PatternParser(text).parse());

/** Returns the parsed pattern, usually from a cache. A malformed item throws only when a match reaches it. */
export function patternOf(text: string): Pattern {
  return patterns.get(text);
}

class PatternParser {
  private readonly text: string;
  private at = 0;
  private readonly captures: number[] = [];

  constructor(text: string) {
    // Lua reads the pattern as a C string, so it ends at the first NUL byte.
    const end = text.indexOf('\0');
    this.text = end < 0 ? text : text.slice(0, end);
  }

  parse(): Pattern {
    const isAnchored = this.text.startsWith('^');
    if (isAnchored) this.at++;
    const first = this.item();
    for (let node = first; node.kind !== END && node.kind !== MALFORMED; node = node.next) {
      node.next = this.item();
      spend(NODE_STEPS);
      allocate(NODE_BYTES);
    }
    markFinal(first);
    return { first, isAnchored, firstSet: firstSetOf(first), captures: this.captures, matchStart: 0 };
  }

  private item(): PatternNode {
    const { text, at } = this;
    if (at >= text.length) return new PatternNode(END);
    switch (text[at]) {
      case '(':
        return this.open();
      case ')':
        return this.close();
      case '$':
        if (at + 1 < text.length) break;
        this.at++;
        return new PatternNode(SUBJECT_END);
      case '%': {
        const next = text[at + 1] ?? '';
        if (next === 'b') return this.balanced();
        if (next === 'f') return this.frontier();
        if (next >= '0' && next <= '9') return this.same(Number(next) - 1);
      }
    }
    return this.bytes();
  }

  private open(): PatternNode {
    const isPosition = this.text[this.at + 1] === ')';
    this.at += isPosition ? 2 : 1;
    if (this.captures.length >= MAX_CAPTURES) return errorNode('too many captures');
    const node = new PatternNode(OPEN);
    node.capture = this.captures.push(isPosition ? POSITION : UNFINISHED) - 1;
    return node;
  }

  private close(): PatternNode {
    this.at++;
    const capture = this.captures.lastIndexOf(UNFINISHED);
    if (capture < 0) return errorNode('invalid pattern capture');
    this.captures[capture] = TEXT;
    const node = new PatternNode(CLOSE);
    node.capture = capture;
    return node;
  }

  private same(capture: number): PatternNode {
    this.at += 2;
    const kind = this.captures[capture];
    if (kind === undefined || kind === UNFINISHED) return errorNode('invalid capture index');
    const node = new PatternNode(kind === POSITION ? NEVER : BACK_REFERENCE);
    node.capture = capture;
    return node;
  }

  private balanced(): PatternNode {
    const { text, at } = this;
    if (at + 3 >= text.length) return errorNode('unbalanced pattern');
    const node = new PatternNode(BALANCED);
    node.byte = text.charCodeAt(at + 2);
    node.lastByte = text.charCodeAt(at + 3);
    this.at += 4;
    return node;
  }

  private frontier(): PatternNode {
    this.at += 2;
    if (this.text[this.at] !== '[') return errorNode("missing '[' after '%f' in pattern");
    const set = this.set();
    return typeof set === 'string' ? errorNode(set) : new PatternNode(FRONTIER, set);
  }

  /** Parses one character or set, and its optional quantifier. */
  private bytes(): PatternNode {
    const set = this.set();
    if (typeof set === 'string') return errorNode(set);
    const count = this.text[this.at] ?? '';
    if (count !== '' && '*+-?'.includes(count)) {
      this.at++;
      const node = new PatternNode(count === '?' ? OPTIONAL : count === '-' ? LAZY : GREEDY, set);
      node.min = count === '+' ? 1 : 0;
      return node;
    }
    const byte = this.text.charCodeAt(this.at - 1);
    if (set !== single(byte)) return new PatternNode(ONE, set);
    const node = new PatternNode(BYTE, set);
    node.byte = byte;
    node.text = String.fromCharCode(byte);
    return node;
  }

  /**
   * Parses a single-byte matcher: a literal, `.`, a class or a bracket set. Returns an error message if it is
   * malformed.
   */
  private set(): ByteSet | string {
    const { text, at } = this;
    const byte = text.charCodeAt(at);
    this.at++;
    switch (text[at]) {
      case '.':
        return ANY;
      case '%':
        if (++this.at > text.length) return "malformed pattern (ends with '%')";
        return escaped(text.charCodeAt(at + 1));
      case '[': {
        // A `]` in the first position is a member of the set and does not close it.
        let end = at + (text[at + 1] === '^' ? 2 : 1);
        do {
          if (end >= text.length) return "malformed pattern (missing ']')";
          if (text[end++] === '%' && end < text.length) end++;
        } while (text[end] !== ']');
        this.at = end + 1;
        return bracketSet(text, at, end);
      }
      default:
        return single(byte);
    }
  }
}

function errorNode(message: string): PatternNode {
  const node = new PatternNode(MALFORMED);
  node.text = message;
  return node;
}

/** Returns the first node, starting at `node`, that does not open or close a capture. */
function skipCaptureNodes(node: PatternNode): PatternNode {
  while (node.kind === OPEN || node.kind === CLOSE) node = node.next;
  return node;
}

/** Returns true if the item must consume at least one byte of its `set`. */
function needsByte({ kind, min }: PatternNode): boolean {
  return kind === ONE || kind === BYTE || (kind === GREEDY && min > 0);
}

function firstSetOf(first: PatternNode): ByteSet | null {
  const node = skipCaptureNodes(first);
  return needsByte(node) && node.set !== ANY ? node.set : null;
}

/**
 * Marks the greedy repetitions that never need backtracking, because the pattern ends after them or the next item
 * matches a disjoint set, as in `%d+:`.
 */
function markFinal(first: PatternNode): void {
  for (let node = first; node.kind !== END && node.kind !== MALFORMED; node = node.next) {
    if (node.kind !== GREEDY) continue;
    spend(NODE_STEPS);
    const next = skipCaptureNodes(node.next);
    const ends = needsByte(next) && next.set.every((bit, byte) => bit === 0 || node.set[byte] === 0);
    node.isFinal = next.kind === END || ends;
  }
}
