/**
 * A registry of generated code, keyed by the file name that appears in JavaScript stack traces. It maps a stack frame
 * to its chunk, its line, and the compiler's annotation of the call.
 */
import type { LuaFunction } from './lua-values.ts';

/** Matches the start of a file name such as lua:7:user_script. */
const FILE = /^lua:\d+:/;
const ANNOTATION = /^[^(]*\(\/\*(>?)(:?)(\w*)\*\//;

const codeOf = new Map<string, string>();
const fileOf = new WeakMap<LuaFunction, string>();
const forgotten = new FinalizationRegistry<string>((file) => codeOf.delete(file));
let lastFile = 0;

export interface SourceLocation {
  chunk: string;
  line: number;
}

/** Information about a call that the compiler emits as a comment after the call's opening parenthesis. */
export interface CallAnnotation {
  /** True for a tail call, for which Lua removes the calling function from its stack. */
  readonly isLast: boolean;
  readonly isMethod: boolean;
  /** The name by which the source calls the function, or '' if there is none. */
  readonly name: string;
}

/** Returns a file name for a chunk's code that is unique in this thread, such as lua:7:user_script. */
export function newFileName(chunk: string): string {
  return `lua:${++lastFile}:${chunk}`;
}

/** Registers the generated code of a file, and retains it as long as the chunk's main function is alive. */
export function registerCode(file: string, code: string, main: LuaFunction): void {
  codeOf.set(file, code);
  fileOf.set(main, file);
  forgotten.register(main, file);
}

/**
 * Releases the generated code of a chunk immediately. The FinalizationRegistry would release it only after a garbage
 * collection and an event loop turn.
 */
export function releaseCode(main: LuaFunction): void {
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

/** Returns the annotation of the call that a frame of compiled code is executing. */
export function annotationOf(frame: NodeJS.CallSite): CallAnnotation {
  const line = lineOf(codeOf.get(frame.getFileName()!) ?? '', frame.getLineNumber()!);
  const [, last, method, name] = ANNOTATION.exec(line.slice(frame.getColumnNumber()! - 1)) ?? ['', '', '', ''];
  return { isLast: last !== '', isMethod: method !== '', name };
}

/**
 * Returns line `number` (from 1) of the code. Scans instead of splitting, because an array of all lines could take
 * eight times the memory of the code.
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
