/**
 * Finds allocations that do not first check the available memory (rule "check before allocating"). Node.js terminates a
 * worker whose allocation fails, so a buffer whose size a client controls must come from an allocator in
 * native-free-shm/available-memory.ts.
 */
import { findInCode, lineOf, type Source } from './parsed-source.ts';

const SERVER_CODE = /^(native-free-shm\/(?!available-memory)|workers\/|src\/(?!tools\/|.*\/dashboard\/page\/))/;
const ALLOCATOR = /\b(?:Buffer\.(?:alloc\w*|concat|from)|new (?:\w+\d+Array|ArrayBuffer))(?=\()/g;
/** Numbers, constants, and counts that have a small maximum. */
const FIXED_TERM =
  /\b(\d\w*|[A-Z][A-Z\d_]+(\.\w+)?|(\w+\.)*(shards|workers|dimensions|(journals|spaces|regions|commands)\.length))\b/g;
/** The names of existing memory. A typed array over such memory is a view, and allocates nothing. */
const MEMORY =
  /^new (Shared)?ArrayBuffer\(|^(\w+\.)*(buffer|control|process|saves|doorbell|(memory|shared|slot)(\.(?!length)\w+)?)$/;

/** Returns the arguments of the call whose opening parenthesis is at `open`. */
function argumentsAt(code: string, open: number): string[] {
  const found = [''];
  for (let at = open + 1, depth = 0; at < code.length; at++) {
    if ('([{'.includes(code[at])) depth++;
    if (')]}'.includes(code[at]) && depth-- === 0) break;
    if (code[at] === ',' && depth === 0) found.push('');
    else found[found.length - 1] += code[at];
  }
  return found.map((text) => text.trim()).filter((text) => text !== '');
}

function isFixed(size: string): boolean {
  if (/^Math\.min\([^()]*\)$/.test(size)) return argumentsAt(size, size.indexOf('(')).some(isFixed);
  return !/[a-z]/i.test(size.replace(FIXED_TERM, ''));
}

function isUnchecked(allocator: string, [size = '0', offset]: string[]): boolean {
  // Without type information, only a copy of a byte range is recognizable. Any other argument may be an ArrayBuffer,
  // which yields a view, or a string, whose size the heap budget bounds.
  if (allocator === 'Buffer.from') return /\.(subarray|bytes)\(/.test(size);
  if (allocator.endsWith('Array') && (offset !== undefined || MEMORY.test(size))) return false;
  return !isFixed(size);
}

/** Returns the unchecked allocations of variable size in the server's code, each as `path:line: call`. */
export function uncheckedAllocations(source: Source): string[] {
  if (!SERVER_CODE.test(source.path)) return [];
  return findInCode(source, ALLOCATOR).flatMap((match) => {
    const { 0: allocator, index, input: code } = match;
    const args = argumentsAt(code, index + allocator.length);
    if (!isUnchecked(allocator, args)) return [];
    return `${source.path}:${lineOf(match)}: ${allocator}(${args[0]})`;
  });
}
