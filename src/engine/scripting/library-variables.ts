/**
 * Makes the variables of a function library behave as one set per server, although each thread has its own copy
 * (rule "one set of variables"). The variables are all tables, upvalues and coroutines that the registered functions
 * can reach.
 *
 *   catchUp ──► the function runs ──► first change: `prepareChange` acquires all latches ──► … ──► publish
 *
 * A call that changes nothing only compares a version number.
 */
import { Coroutine } from '../../lua/runtime/coroutine.ts';
import { LuaError } from '../../lua/runtime/lua-errors.ts';
import type { LuaFunction, LuaValue } from '../../lua/runtime/lua-values.ts';
import type { Cell, ClosureCode, TableChange, ValueObserver } from '../../lua/runtime/observed-values.ts';
import type { LuaTable } from '../../lua/runtime/table.ts';
import { type Builtins, type Changes, ObjectGraph } from './variable-encoding.ts';
import type { StoredVariables } from './variable-log.ts';

/** A table is encoded as a whole only after its changes outnumber its entries by this many. */
const MIN_LISTED_CHANGES = 16;
/** Encoding one change costs about as much as encoding this many bytes of a string. */
const BYTES_PER_CHANGE = 256;
/** V8 cannot copy a suspended generator. */
const FOREIGN_COROUTINE = 'cannot resume a coroutine that an earlier call has left on another worker thread';

export interface LibraryVariablesDeps {
  roots: readonly LuaFunction[];
  chunk: ClosureCode;
  builtins: Builtins;
  stored: StoredVariables;
  /** Called before a call's first change. It throws if the call must be restarted instead. */
  prepareChange: () => void;
}

/** One thread's copy of the variables of one library. */
export class LibraryVariables implements ValueObserver {
  /** True if this copy differs from every stored version, so that the library must be loaded again. */
  isBroken = false;
  private readonly graph: ObjectGraph;
  private readonly stored: StoredVariables;
  private readonly prepareChange: () => void;
  private readonly changes: Changes = new Map();
  private version = 0;

  constructor({ roots, chunk, builtins, stored, prepareChange }: LibraryVariablesDeps) {
    this.graph = new ObjectGraph(roots, chunk, builtins, this);
    this.stored = stored;
    this.prepareChange = prepareChange;
  }

  /** Returns the function that was registered at this position. */
  callback(index: number): LuaFunction {
    return this.graph.roots[index];
  }

  get isCurrent(): boolean {
    return this.stored.version() === this.version;
  }

  /** Applies the changes of other threads. Throws "not enough memory" like a script. */
  catchUp(): void {
    if (this.isCurrent) return;
    const { payloads, version } = this.stored.readAfter(this.version);
    this.isBroken = true;
    for (const payload of payloads) this.graph.apply(payload);
    this.version = version;
    this.isBroken = false;
  }

  willChange(object: LuaTable | Cell | Coroutine): void {
    if (object instanceof Coroutine && !object.hasBody) throw new LuaError(FOREIGN_COROUTINE);
    if (this.changes.size === 0) this.prepareChange();
    this.changes.set(object, null);
  }

  change(table: LuaTable, change: TableChange): void {
    const [method, key, value] = change;
    if (method === 'set' && Object.is(table.get(key), value)) return table.perform(change);
    const known = this.changes.get(table);
    const list = known === undefined ? [] : known;
    // The table counts as changed as a whole until the change is complete, because a limit can interrupt it.
    this.willChange(table);
    table.perform(change);
    if (list === null || isCheaperAsWhole(table, list.length)) return;
    list.push(change);
    this.changes.set(table, list);
  }

  /**
   * Stores the changes of the call that has just ended, under its latches. Returns false, and discards them, if the
   * variables of all libraries would need more than `maxBytes` of heap.
   */
  publish(maxBytes: number): boolean {
    const { changes, graph, stored } = this;
    if (changes.size === 0) return true;
    this.isBroken = true;
    const limits = stored.limits(maxBytes);
    const listed = limits.changes > 0 ? graph.write(changes, limits.changes) : null;
    changes.clear();
    const encoded = listed ?? graph.write(null, limits.snapshot);
    if (encoded === null || !stored.append({ ...encoded, isSnapshot: listed === null })) return false;
    this.version++;
    this.isBroken = false;
    return true;
  }
}

/** Returns true if the table's entries, including their strings, are cheaper to encode than this many changes. */
function isCheaperAsWhole({ array, hash }: LuaTable, changes: number): boolean {
  // Measure the strings only when the number of changes has doubled, so that a change takes constant time on average.
  if (changes <= array.length + (hash?.size ?? 0) + MIN_LISTED_CHANGES || (changes & (changes - 1)) !== 0) return false;
  const lengthOf = (value: LuaValue): number => (typeof value === 'string' ? value.length : 0);
  let bytes = 0;
  for (const value of array) bytes += lengthOf(value);
  for (const [key, value] of hash ?? []) bytes += lengthOf(key) + lengthOf(value);
  return bytes <= changes * BYTES_PER_CHANGE;
}
