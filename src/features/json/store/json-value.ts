/**
 * A view of one value in a stored document or in plain compact text, with access to its children. Paths are evaluated
 * on these views. They point into the arena, so they are valid only while the shard's latch is held and until the
 * document changes.
 */

import { equalBytes } from '../../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import { OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../../resp/ascii.ts';
import { decodedLength, decodeString, skipString, skipValue, type Text } from '../text/compact-text.ts';
import { isInteger } from '../text/exact-numbers.ts';
import { TextBuffer, type TextSink } from '../text/text-buffer.ts';
import { ENTRY, NODE, nextReference, nodesInText, REFERENCE, REFERENCE_BYTES, referenceAt, TEXT } from './blocks.ts';
import type { Documents } from './documents.ts';
import { TextWalk } from './text-walk.ts';

/** The type names that JSON.TYPE returns. */
export type JsonKind = 'object' | 'array' | 'string' | 'integer' | 'number' | 'boolean' | 'null';

/** Visiting a value takes about as long as skipping this many bytes. */
export const WORK_PER_VALUE = 32;

/** An upper bound on the heap usage of a JsonValue and its `place`. */
const HEAP_BYTES_PER_VALUE = 192;

/**
 * The text that contains a value: a chunk of `node`, the root block (`node` is 0), or text outside the arena (`block`
 * is 0).
 */
export interface Place extends Text {
  readonly docs: Documents;
  readonly budget: Budget;
  readonly block: Handle;
  readonly node: Handle;
  readonly chunk: number;
}

/** A callback for iterating over values. Returns true to stop the iteration. */
export type Visitor = (value: JsonValue) => unknown;

/** A zero-copy view of the JSON value in buf[start, end). Obtain the root value with `ofDocument` or `ofText`. */
export class JsonValue implements Text {
  readonly place: Place;
  readonly buf: Buffer;
  /** The offset of the member's name if this value is an object member, otherwise equal to `start`. */
  readonly entryStart: number;
  readonly start: number;
  readonly end: number;
  /** The enclosing array or object, or null for the root. */
  readonly parent: JsonValue | null;
  /** The number of enclosing arrays and objects. */
  readonly depth: number;
  /**
   * True if this value is a direct child of the node that owns its chunk, rather than nested in another value within
   * the chunk.
   */
  readonly isOfNode: boolean;
  /** The node that stores this value's contents, or 0 if they are inline in buf[start, end). */
  readonly node: Handle;
  private isHeld = false;
  private knownLength = -1;

  constructor(place: Place, entryStart: number, start: number, end: number, parent: JsonValue | null) {
    this.place = place;
    this.buf = place.buf;
    this.entryStart = entryStart;
    this.start = start;
    this.end = end;
    this.parent = parent;
    this.depth = parent === null ? 0 : parent.depth + 1;
    this.isOfNode = parent !== null && parent.node !== 0;
    this.node = place.buf[start] === REFERENCE ? referenceAt(place.buf, start) : 0;
  }

  /** Returns the root value of the document with this root block. */
  static ofDocument(docs: Documents, root: Handle, budget: Budget): JsonValue {
    return JsonValue.ofText(docs, docs.text(root), budget, root);
  }

  static ofText(docs: Documents, { buf, start, end }: Text, budget: Budget, block: Handle = 0): JsonValue {
    return new JsonValue({ buf, start, end, docs, budget, block, node: 0, chunk: 0 }, start, start, end, null);
  }

  /**
   * Charges the budget for the heap usage of a value that the caller retains, and of its ancestors, which it keeps
   * reachable. Each value is charged once.
   */
  hold(): void {
    if (this.isHeld) return;
    this.isHeld = true;
    this.place.budget.hold(HEAP_BYTES_PER_VALUE);
    this.parent?.hold();
  }

  /** The first byte of the value's text, which identifies its type. */
  get opener(): number {
    return this.node === 0 ? this.buf[this.start] : this.place.docs.word(this.node, NODE.opener);
  }

  get isArray(): boolean {
    return this.opener === OPEN_BRACKET;
  }

  get isObject(): boolean {
    return this.opener === OPEN_BRACE;
  }

  get isString(): boolean {
    return this.opener === QUOTE;
  }

  get isNumber(): boolean {
    return this.opener >= 45 && this.opener <= 57;
  }

  get isNull(): boolean {
    return this.opener === 110;
  }

  get isTrue(): boolean {
    return this.opener === 116;
  }

  get kind(): JsonKind {
    if (this.isNumber) return isInteger(this) ? 'integer' : 'number';
    if (this.isObject) return 'object';
    if (this.isArray) return 'array';
    if (this.isString) return 'string';
    return this.isNull ? 'null' : 'boolean';
  }

  /** A number that uniquely identifies this value within the shard. */
  get address(): number {
    return (this.place.block >>> 0) * 16 + this.start - this.place.start;
  }

  /** The name of a member, with its quotes. */
  get name(): Text {
    return { buf: this.buf, start: this.entryStart, end: this.start - 1 };
  }

  /** Returns the number of elements of an array, members of an object, or decoded UTF-8 bytes of a string. */
  length(): number {
    if (this.node !== 0) return this.place.docs.elements(this.node);
    if (this.knownLength < 0) this.knownLength = this.countInText();
    return this.knownLength;
  }

  private countInText(): number {
    const { buf, end } = this;
    this.place.budget.spend(end - this.start);
    if (this.isString) return decodedLength(buf, this.start + 1, end - 1);
    let count = 0;
    for (let at = this.start + 1; at < end - 1; at = skipValue(buf, at, end) + 1) count++;
    return this.isObject ? count / 2 : count;
  }

  /** Returns the text of one chunk of this value's node. */
  placeOf(chunk: number): Place {
    const { docs, budget } = this.place;
    const block = docs.entry(this.node, chunk, ENTRY.block);
    const { buf, start, end } = docs.text(block);
    return { buf, start, end, docs, budget, block, node: this.node, chunk };
  }

  /**
   * Visits the members of an object, or the elements of an array from index `first` on. Returns true if the visitor
   * stopped the iteration.
   */
  each(visit: Visitor, first = 0): boolean {
    for (let child = this.child(first); child !== null; child = child.nextSibling())
      if (visit(child) === true) return true;
    return false;
  }

  /** Returns the element of an array at `index`, or with index 0 the first member of an object. Otherwise null. */
  child(index: number): JsonValue | null {
    if (!this.isArray && !this.isObject) return null;
    if (this.node === 0) return this.childIn(this.place, this.start + 1, this.end - 1, index);
    return this.childFromChunk(this.place.docs.chunkWithElement(this.node, index), index);
  }

  /** Returns the next element or member of the parent, or null. This value must not be the root. */
  nextSibling(): JsonValue | null {
    const { place } = this;
    const parent = this.parent!;
    if (!this.isOfNode) return parent.childIn(place, this.end + 1, parent.end - 1, 0);
    return parent.childIn(place, this.end + 1, place.end, 0) ?? parent.childFromChunk(place.chunk + 1, 0);
  }

  /** Returns the first child that is in `chunk` or a later chunk and has at least this index, or null. */
  private childFromChunk(chunk: number, index: number): JsonValue | null {
    const { docs } = this.place;
    for (; chunk < docs.chunks(this.node); chunk++) {
      const place = this.placeOf(chunk);
      const child = this.childIn(place, place.start, place.end, index - docs.elementsBefore(this.node, chunk));
      if (child !== null) return child;
    }
    return null;
  }

  private childIn(place: Place, from: number, end: number, skipped: number): JsonValue | null {
    const { buf, budget } = place;
    let at = from;
    for (; skipped > 0 && at < end; skipped--) at = skipValue(buf, at, end) + 1;
    if (at > from) budget.spend(at - from);
    if (at >= end) return null;
    const start = this.isObject ? skipString(buf, at, end) + 1 : at;
    const valueEnd = skipValue(buf, start, end);
    budget.spend(valueEnd - at + WORK_PER_VALUE);
    return new JsonValue(place, at, start, valueEnd, this);
  }

  /** Returns an element of an array, or null. A negative index counts from the end. */
  element(index: number): JsonValue | null {
    if (!this.isArray) return null;
    if (index < 0) index += this.length();
    return index < 0 ? null : this.child(index);
  }

  /** Returns a member of an object, or null. `name` is compact text with its quotes. */
  member(name: Text): JsonValue | null {
    if (!this.isObject) return null;
    if (this.node === 0) return this.memberIn(this.place, this.start + 1, this.end - 1, name);
    const { docs, budget } = this.place;
    budget.spend(name.end - name.start + WORK_PER_VALUE);
    for (const id of docs.names.chunksWith(this.node, docs.hasher.hash(name.buf, name.start, name.end))) {
      const place = this.placeOf(docs.chunkWithId(this.node, id));
      const found = this.memberIn(place, place.start, place.end, name);
      if (found !== null) return found;
    }
    return null;
  }

  private memberIn(place: Place, from: number, end: number, name: Text): JsonValue | null {
    const { buf } = place;
    const length = name.end - name.start;
    let found: JsonValue | null = null;
    let at = from;
    while (at < end && found === null) {
      const nameEnd = skipString(buf, at, end);
      const valueEnd = skipValue(buf, nameEnd + 1, end);
      if (nameEnd - at === length && equalBytes(buf, at, name.buf, name.start, length))
        found = new JsonValue(place, at, nameEnd + 1, valueEnd, this);
      at = valueEnd + 1;
    }
    place.budget.spend(at - from + WORK_PER_VALUE);
    return found;
  }

  /** Writes the value's compact text to `out`, expanding references to nodes. */
  write(out: TextSink): void {
    const { buf, end, place } = this;
    if (place.block === 0 || place.docs.word(place.block, TEXT.references) === 0) return out.raw(buf, this.start, end);
    const walk = new TextWalk(new LiveView(place.docs.arena), out);
    for (let at = this.start; at < end; at += REFERENCE_BYTES) {
      const from = at;
      at = nextReference(buf, at, end);
      out.raw(buf, from, at);
      if (at === end) return;
      walk.beginNode(referenceAt(buf, at));
      walk.step(Number.POSITIVE_INFINITY);
    }
  }

  /** Returns the nodes that the value's text references directly. */
  nodes(): Handle[] {
    return nodesInText(this);
  }

  /** Returns a copy of the value's compact text, with all references expanded. */
  copy(): Text {
    const { docs, block } = this.place;
    const isDocument = this.parent === null && block !== 0;
    const out = new TextBuffer(isDocument ? docs.documentBytes(block) : this.end - this.start);
    this.write(out);
    this.place.budget.spend(out.end);
    return { buf: out.buf, start: 0, end: out.end };
  }

  /** Returns the decoded UTF-8 bytes of a string value. The result may alias arena memory. */
  string(): Buffer {
    this.place.budget.spend(this.end - this.start + WORK_PER_VALUE);
    return decodeString(this.node === 0 ? this : this.copy());
  }
}

/** Counts the bytes that are written to it. */
export class ByteCount implements TextSink {
  bytes = 0;

  raw(_buf: Buffer, start: number, end: number): void {
    this.bytes += end - start;
  }

  byte(): void {
    this.bytes++;
  }
}
