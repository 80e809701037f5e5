/** The states and transitions of a model, in typed arrays because there are millions of them. */

export const THREAD_COUNT = 3;
/** A state has the number of each thread's state, the number of the memory, and the edge that first reached it. */
const MEMORY = 3;
const ORIGIN = 4;
const STATE_WORDS = 5;
/** An edge is `state << THREAD_BITS | thread`. */
export const THREAD_BITS = 2;
export const THREAD_MASK = 3;

function withRoom(array: Int32Array, length: number): Int32Array {
  if (length <= array.length) return array;
  const larger = new Int32Array(2 * length);
  larger.set(array);
  return larger;
}

/** States are numbered in the order of their discovery, and their edges must be added in that order. */
export class StateGraph {
  size = 0;
  /** The edges that leave state s are edges[firstEdges[s], firstEdges[s + 1]). */
  edges: Int32Array = new Int32Array(0);
  firstEdges: Int32Array = new Int32Array(0);
  private edgeCount = 0;
  private states: Int32Array = new Int32Array(STATE_WORDS);
  /** A hash table with linear probing: 1 + the number of a state, or 0. */
  private table = new Int32Array(1024);

  /** Adds the first state: the state of each thread, and the memory. */
  begin(parts: readonly number[]): void {
    this.states.set(parts);
    this.table[this.slotOf(0)] = this.size = 1;
  }

  threadOf(state: number, thread: number): number {
    return this.states[state * STATE_WORDS + thread];
  }

  memoryOf(state: number): number {
    return this.states[state * STATE_WORDS + MEMORY];
  }

  /** Adds a move of one thread, and the state that it leads to if that is new. */
  addEdge(from: number, thread: number, threadState: number, memory: number): void {
    const at = this.size * STATE_WORDS;
    const states = (this.states = withRoom(this.states, at + STATE_WORDS));
    for (let i = 0; i < THREAD_COUNT; i++) states[at + i] = i === thread ? threadState : this.threadOf(from, i);
    states[at + MEMORY] = memory;
    states[at + ORIGIN] = (from << THREAD_BITS) | thread;
    const slot = this.slotOf(this.size);
    this.table[slot] ||= ++this.size;
    this.edges = withRoom(this.edges, this.edgeCount + 1);
    this.edges[this.edgeCount++] = ((this.table[slot] - 1) << THREAD_BITS) | thread;
    if (2 * this.size < this.table.length) return;
    this.table = new Int32Array(4 * this.table.length);
    for (let state = 0; state < this.size; state++) this.table[this.slotOf(state)] = state + 1;
  }

  endEdges(state: number): void {
    this.firstEdges = withRoom(this.firstEdges, state + 2);
    this.firstEdges[state + 1] = this.edgeCount;
  }

  /** Returns the moves from the first state to `last`. */
  pathTo(last: number): { state: number; thread: number }[] {
    const path = [];
    for (let state = last; state !== 0;) {
      const origin = this.states[state * STATE_WORDS + ORIGIN];
      state = origin >> THREAD_BITS;
      path.unshift({ state, thread: origin & THREAD_MASK });
    }
    return path;
  }

  /** Returns the slot that has a state equal to `state`, or else the free slot for it. */
  private slotOf(state: number): number {
    const { states, table } = this;
    const at = state * STATE_WORDS;
    let hash = 0;
    for (let i = 0; i <= MEMORY; i++) hash = Math.imul(hash ^ (hash >>> 15) ^ states[at + i], 0x9e3779b1);
    for (let slot = hash ^ (hash >>> 15); ; slot++) {
      slot &= table.length - 1;
      if (table[slot] === 0) return slot;
      const other = (table[slot] - 1) * STATE_WORDS;
      let equal = 0;
      while (equal <= MEMORY && states[other + equal] === states[at + equal]) equal++;
      if (equal > MEMORY) return slot;
    }
  }
}
