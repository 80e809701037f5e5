/**
 * Tries a write on a draft of a sketch. The work of an insertion depends on the insertions before it, and a work limit
 * must not end a command halfway (rule "one budget").
 */
import type { Budget } from '../../engine/api/budget.ts';
import type { Sketch } from './sketch.ts';
import type { SketchShape } from './sketch-type.ts';

/** The heap of one changed byte, word or string. */
const HEAP_BYTES_PER_CHANGE = 48;

/** What insertions use of a sketch. */
export type SketchCells = Pick<
  Sketch,
  'bytes' | 'get' | 'set' | 'byte' | 'setByte' | 'word' | 'setWord' | 'resize' | 'string' | 'setString' | 'swapStrings'
>;

/** Keeps the changes to a sketch on the heap. It is accessed either by bytes or by words, and can only grow. */
export class SketchDraft implements SketchCells {
  bytes: number;
  private readonly base: Sketch | null;
  private readonly baseBytes: number;
  private readonly budget: Budget;
  private readonly fields: number[];
  private readonly cells = new Map<number, number>();
  private readonly strings = new Map<number, Buffer | null>();

  /** `base` is an existing sketch, or the shape of one that the command will create. Changes throw BudgetError. */
  constructor(base: Sketch | SketchShape, budget: Budget) {
    this.base = 'root' in base ? base : null;
    this.fields = 'root' in base ? [] : [...base.fields];
    this.bytes = base.bytes;
    this.baseBytes = this.base?.bytes ?? 0;
    this.budget = budget;
  }

  get(field: number): number {
    return (this.fields[field] ??= this.base!.get(field));
  }

  set(field: number, value: number): void {
    this.fields[field] = value;
  }

  byte(at: number): number {
    return this.cells.get(at) ?? (at < this.baseBytes ? this.base!.byte(at) : 0);
  }

  setByte(at: number, value: number): void {
    this.change(this.cells, at, value);
  }

  word(index: number): number {
    return this.cells.get(index) ?? this.base!.word(index);
  }

  setWord(index: number, value: number): void {
    this.change(this.cells, index, value);
  }

  resize(bytes: number): void {
    this.bytes = bytes;
  }

  string(index: number): Buffer | null {
    return this.strings.has(index) ? this.strings.get(index)! : this.base!.string(index);
  }

  setString(index: number, buf: Buffer, start: number, end: number): void {
    this.change(this.strings, index, buf.subarray(start, end));
  }

  swapStrings(first: number, second: number): void {
    const string = this.string(first);
    this.change(this.strings, first, this.string(second));
    this.change(this.strings, second, string);
  }

  private change<Value>(changes: Map<number, Value>, index: number, value: Value): void {
    if (!changes.has(index)) this.budget.hold(HEAP_BYTES_PER_CHANGE);
    changes.set(index, value);
  }
}
