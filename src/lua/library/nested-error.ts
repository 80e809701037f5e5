import { LuaError } from '../runtime/lua-errors.ts';

/**
 * An error raised during the recursive traversal of nested data. The top-level library function converts it to a
 * LuaError, because deep in the recursion the calling Lua frame lies beyond the captured stack trace.
 */
export class NestedError {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Converts a NestedError to a LuaError with the caller's position. Returns any other value unchanged. */
export function withLocation(thrown: unknown): unknown {
  return thrown instanceof NestedError ? new LuaError(thrown.text, 1) : thrown;
}
