/**
 * The suggestion dictionaries of one shard. The caller must hold the shard's latch. A dictionary uses the large
 * encoding of a sorted set with all scores 0, so its members are in byte order:
 *
 *   member   | text in lower case | 0 | original text, if different | 0 | payload | character count, 16 bits | score, Float32 |
 *
 * Invariant 1: no text contains a NUL byte. The members that share a prefix are therefore adjacent, and each suggestion
 *              is identified by its name: the member up to and including the second NUL.
 * Invariant 2: no score is NaN.
 */

import { joinBuffers } from '../../../../native-free-shm/available-memory.ts';
import type { Arena } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { LEX_END, LexRange } from '../../../storage/types/sorted-sets/score-range.ts';
import { SortedSetIndex } from '../../../storage/types/sorted-sets/sorted-set-index.ts';
import type { ValueKind } from '../../../storage/types/value-kind.ts';
import { lowerCase } from '../definitions/schema.ts';

export const TYPE_SUGGESTIONS = 11;
export const MAX_TEXT_BYTES = 1024;
export const MAX_PAYLOAD_BYTES = 15 * 2 ** 20;
const SCORE_BYTES = 4;
const TAIL_BYTES = 2 + SCORE_BYTES;

export interface Suggestion {
  /** A latin1 string, with one character per byte. */
  readonly text: string;
  readonly score: number;
  /** Empty if the suggestion has no payload. */
  readonly payload: Buffer;
}

/** Returns the `SuggestionStore` of this keyspace's shard. */
export function suggestionStoreOf(ks: Keyspace): SuggestionStore {
  return ks.values.kind(TYPE_SUGGESTIONS) as SuggestionStore;
}

/** Splits a latin1 string into UTF-8 characters: each is a byte followed by its continuation bytes. */
export function lettersOf(text: string): string[] {
  return text.match(/.[\x80-\xbf]*/gs) ?? [];
}

function nameOfText(text: string): string {
  const lower = lowerCase(text);
  return `${lower}\0${lower === text ? '' : text}\0`;
}

/** Encodes a suggestion as a member, in a new buffer. The text must not contain a NUL byte. */
export function memberOf({ text, score, payload }: Suggestion): Buffer {
  const member = joinBuffers([Buffer.from(nameOfText(text), 'latin1'), payload, Buffer.alloc(TAIL_BYTES)]);
  member.writeUInt16LE(lettersOf(text).length, member.length - TAIL_BYTES);
  member.writeFloatLE(score, member.length - SCORE_BYTES);
  return member;
}

/** Decodes a member. The returned payload is a view of `member`. */
export function suggestionOf(member: Buffer): Suggestion {
  const first = member.indexOf(0);
  const second = member.indexOf(0, first + 1);
  const text = member.toString('latin1', first + 1, second) || member.toString('latin1', 0, first);
  const payload = member.subarray(second + 1, member.length - TAIL_BYTES);
  return { text, score: member.readFloatLE(member.length - SCORE_BYTES), payload };
}

/**
 * Operations on the suggestion dictionaries in one arena. A dictionary is identified by its root block, and a
 * suggestion by its member's entry.
 */
export class SuggestionStore implements ValueKind {
  readonly index: SortedSetIndex;
  private readonly arena: Arena;
  private readonly range = new LexRange();

  constructor(arena: Arena, hasher: HalfSipHash) {
    this.arena = arena;
    this.index = new SortedSetIndex(arena, hasher);
    this.range.minKind = LEX_END.included;
  }

  /** Returns the entry of the suggestion with this text, or 0. */
  find(root: Handle, text: string): Handle {
    return text.includes('\0') ? 0 : this.findName(root, nameOfText(text));
  }

  /** Returns the entry with this name (see `nameOf`), or 0. */
  findName(root: Handle, name: string): Handle {
    const entry = this.entryAt(root, this.countBefore(root, name));
    return entry !== 0 && this.nameOf(entry) === name ? entry : 0;
  }

  /**
   * Returns an entry's name: its member up to the payload, as latin1. Names are unique and sort in the same order as
   * the members.
   */
  nameOf(entry: Handle): string {
    const buf = this.arena.buf[segmentOf(entry)];
    const start = this.index.memberStart(entry);
    return buf.toString('latin1', start, buf.indexOf(0, buf.indexOf(0, start) + 1) + 1);
  }

  /** Counts the members that sort before `bytes`. */
  countBefore(root: Handle, bytes: string): number {
    this.range.buf = Buffer.from(bytes, 'latin1');
    this.range.minEnd = bytes.length;
    return this.index.countBelowLex(root, this.range);
  }

  /** Counts the members that sort before `prefix` or start with it. */
  countUpTo(root: Handle, prefix: string): number {
    let end = prefix.length;
    while (prefix[end - 1] === '\xff') end--;
    if (end === 0) return this.count(root);
    return this.countBefore(root, prefix.slice(0, end - 1) + String.fromCharCode(prefix.charCodeAt(end - 1) + 1));
  }

  /** Returns the entry at a rank, or 0 if the rank is out of range. */
  entryAt(root: Handle, rank: number): Handle {
    const { tree } = this.index;
    return tree.seekRank(this.index.treeOf(root), rank) ? tree.entry() : 0;
  }

  /**
   * Returns the entry after the one that `entryAt` or `nextEntry` last returned, or 0. Any lookup in between
   * invalidates the position.
   */
  nextEntry(): Handle {
    const { tree } = this.index;
    return tree.next() ? tree.entry() : 0;
  }

  /** Returns a view of an entry's member, valid until the dictionary changes. */
  member(entry: Handle): Buffer {
    return this.arena.buf[segmentOf(entry)].subarray(this.index.memberStart(entry), this.endOf(entry));
  }

  scoreOf(entry: Handle): number {
    return this.arena.view[segmentOf(entry)].getFloat32(this.endOf(entry) - SCORE_BYTES, true);
  }

  letterCount(entry: Handle): number {
    return this.arena.view[segmentOf(entry)].getUint16(this.endOf(entry) - TAIL_BYTES, true);
  }

  /**
   * Returns an upper bound on the bytes that `add` allocates. If `root` is 0, the bound includes creating the
   * dictionary.
   */
  growthBytes(root: Handle, member: Buffer): number {
    return this.index.growthBytes(root, 1, member.length);
  }

  /** Inserts a member. The dictionary must not already contain its text. */
  add(root: Handle, member: Buffer): void {
    this.index.insert(root, member, 0, member.length, 0);
  }

  encodingName(): string {
    return 'raw';
  }

  count(root: Handle): number {
    return this.index.count(root);
  }

  freeEffort(root: Handle): number {
    return this.count(root);
  }

  releaseStep(root: Handle, _encoding: number, budget: number): boolean {
    return this.index.releaseStep(root, budget);
  }

  memoryBytes(root: Handle, _encoding: number, samples: number): number {
    return this.index.memoryBytes(root, samples);
  }

  private endOf(entry: Handle): number {
    return this.index.memberStart(entry) + this.index.memberBytes(entry);
  }
}
