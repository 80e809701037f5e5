/**
 * Compiled code by the name of its file in JavaScript's stacks: a frame tells the chunk, the line, and what the code
 * notes about the call.
 */
import type { LuaFunction } from './lua-values.ts';

/** Matches the start of a file name such as lua:7:user_script. */
const FILE = /^lua:\d+:/;
const NOTE = /^[^(]*\(\/\*(>?)(:?)(\w*)\*\//;

const codeOf = new Map<string, string>();
const fileOf = new WeakMap<LuaFunction, string>();
const forgotten = new FinalizationRegistry<string>((file) => codeOf.delete(file));
let lastFile = 0;

export interface SourceLocation {
  chunk: string;
  line: number;
}

/** What compiled code notes about a call, in a comment behind its opening bracket. */
export interface CallNote {
  /** True if nothing follows the call in its function, so Lua forgets that function when it calls. */
  readonly isLast: boolean;
  readonly isMethod: boolean;
  /** The name by which the source calls the function, or '' if there is none. */
  readonly name: string;
}

/** Returns a file name for a chunk's code that is unique in this thread, such as lua:7:user_script. */
export function newFileName(chunk: string): string {
  return `lua:${++lastFile}:${chunk}`;
}

/** Keeps the code of a file as long as the chunk's function exists. */
export function keepCode(file: string, code: string, main: LuaFunction): void {
  codeOf.set(file, code);
  fileOf.set(main, file);
  forgotten.register(main, file);
}

/**
 * Forgets the code of a chunk at once. The registry would do it only after a collection and a turn of the event loop.
 */
export function forgetCode(main: LuaFunction): void {
  codeOf.delete(fileOf.get(main) ?? '');
}

/** Returns the length of the JavaScript that a chunk was compiled to. */
export function codeLength(main: LuaFunction): number {
  return codeOf.get(fileOf.get(main) ?? '')?.length ?? 0;
}

/** Returns true if a frame belongs to compiled Lua code, judged by its file name alone. */
export function isCompiled(frame: NodeJS.CallSite): boolean {
  return FILE.test(frame.getFileName() ?? '');
}

/** Returns the chunk and the line of a frame, or null if it is not compiled code. */
export function locationOf(frame: NodeJS.CallSite): SourceLocation | null {
  if (!isCompiled(frame)) return null;
  return { chunk: frame.getFileName()!.replace(FILE, ''), line: frame.getLineNumber() ?? 0 };
}

/** Returns the note about the call that a frame of compiled code is in. */
export function noteOf(frame: NodeJS.CallSite): CallNote {
  const line = lineOf(codeOf.get(frame.getFileName()!) ?? '', frame.getLineNumber()!);
  const [, last, method, name] = NOTE.exec(line.slice(frame.getColumnNumber()! - 1)) ?? ['', '', '', ''];
  return { isLast: last !== '', isMethod: method !== '', name };
}

/**
 * Returns a line of the code; `number` counts from 1. An array of all lines could take eight times the memory of the
 * code.
 */
function lineOf(code: string, number: number): string {
  let start = 0;
  for (let line = 1; line < number; line++) {
    start = code.indexOf('\n', start) + 1;
    if (start === 0) return '';
  }
  const end = code.indexOf('\n', start);
  return code.slice(start, end < 0 ? code.length : end);
}
