import { LuaError } from '../runtime/lua-errors.ts';

/**
 * An error somewhere in nested data. Only the library function itself can make a LuaError of it: from deep inside, the
 * line of Lua that has called it is too many frames away.
 */
export class NestedError {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Returns what a library function throws for an error that it has caught. */
export function withLocation(thrown: unknown): unknown {
  return thrown instanceof NestedError ? new LuaError(thrown.text, 1) : thrown;
}
