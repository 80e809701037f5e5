/**
 * What makes Lua's values copyable to another thread: an observer learns of each change to a table, a variable or a
 * coroutine, and a closure describes its code and its upvalues. Function libraries use this
 * (src/engine/scripting/library-variables.ts).
 */
import type { Coroutine } from './coroutine.ts';
import type { LuaFunction, LuaValue } from './lua-values.ts';
import type { LuaTable } from './table.ts';

/** A call of one of the methods that change a LuaTable, with its arguments. */
export type TableChange = readonly [method: 'set' | 'insert' | 'remove' | 'setMetatable', a: LuaValue, b?: LuaValue];

export interface TableObserver {
  /** Called instead of making the change. It must make the change with `LuaTable.perform`, or throw. */
  change(table: LuaTable, change: TableChange): void;
}

export interface ValueObserver extends TableObserver {
  /** Called before a variable gets a different value, or a coroutine is resumed. It may throw to prevent that. */
  willChange(object: Cell | Coroutine): void;
}

/** A variable that closures share and assign. */
export class Cell {
  value: LuaValue;
  observer: ValueObserver | null = null;

  constructor(value: LuaValue) {
    this.value = value;
  }

  set(value: LuaValue): void {
    if (this.observer !== null && !Object.is(value, this.value)) this.observer.willChange(this);
    this.value = value;
  }
}

/** A variable that is never assigned is captured by its value. */
export type Upvalue = LuaValue | Cell;

/** The code of one or more closures. */
export interface ClosureCode {
  /**
   * Returns a new closure of the function with this index, and a function that must be given its upvalues before the
   * first call. They come second because they may include the closure itself.
   */
  instantiate(index: number): [closure: LuaFunction, bind: (upvalues: readonly Upvalue[]) => void];
}

export type ClosureParts = readonly [code: ClosureCode, index: number, ...upvalues: Upvalue[]];

/** A function that may describe itself. The functions of the standard libraries do not. */
export interface Closure extends LuaFunction {
  parts?: () => ClosureParts;
}

/** Attaches the description to a closure, and returns the closure. Compiled code calls this by name. */
export function described(f: Closure, parts: () => ClosureParts): LuaFunction {
  f.parts = parts;
  return f;
}

/** The code of the closures that a library function returns, such as the iterator of string.gmatch. */
export class NativeCode<Upvalues extends Upvalue[]> implements ClosureCode {
  private readonly make: (upvalues: Upvalues) => LuaFunction;

  /** `make` must not read the upvalues before the closure is called. */
  constructor(make: (upvalues: Upvalues) => LuaFunction) {
    this.make = make;
  }

  closure(upvalues: Upvalues): LuaFunction {
    return described(this.make(upvalues), () => [this, 0, ...upvalues]);
  }

  instantiate(): ReturnType<ClosureCode['instantiate']> {
    const upvalues: Upvalue[] = [];
    return [this.closure(upvalues as Upvalues), (values) => void upvalues.push(...values)];
  }
}
