/** An undo log for words in shared memory that lie outside the arena (rule "scripts can be undone"). */

/** One thread's access to `words`. Read them directly, and change them with `set`, under the shard's latch. */
export class UndoableWords<Words extends Int32Array | Float64Array = Int32Array> {
  readonly words: Words;
  private isUndoable = false;
  /**
   * The undo log: before[0, beforeEnd) contains pairs of an index into `words` and its value at `beginUndoable`. A Map
   * would allocate in every script that creates a key.
   */
  private readonly before: number[] = [];
  private beforeEnd = 0;
  /** A flag per index: 1 if the index is in `before`. */
  private readonly isSaved: Uint8Array;

  constructor(words: Words) {
    this.words = words;
    this.isSaved = new Uint8Array(words.length);
  }

  set(at: number, value: number): void {
    const old = this.words[at];
    if (old === value) return;
    if (this.isUndoable && this.isSaved[at] === 0) {
      this.isSaved[at] = 1;
      this.before[this.beforeEnd++] = at;
      this.before[this.beforeEnd++] = old;
    }
    this.words[at] = value;
  }

  swap(a: number, b: number): void {
    const value = this.words[a];
    this.set(a, this.words[b]);
    this.set(b, value);
  }

  /** Starts to log the old values for `undo`. `keep` or `undo` must follow before the latch is released. */
  beginUndoable(): void {
    this.isUndoable = true;
  }

  keep(): void {
    this.isUndoable = false;
    for (let i = 0; i < this.beforeEnd; i += 2) this.isSaved[this.before[i]] = 0;
    this.beforeEnd = 0;
  }

  undo(): void {
    for (let i = 0; i < this.beforeEnd; i += 2) this.words[this.before[i]] = this.before[i + 1];
    this.keep();
  }
}
