/** The arguments of SORT and SORT_RO. */

import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { SHARD_CHOICE } from '../../engine/api/spec/spec.ts';
import type { Args } from '../../resp/args.ts';
import { STAR } from '../../resp/ascii.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { slotOf, slotOfPattern } from '../../storage/keyspace/slot.ts';

const FIRST_OPTION = 2;

/** Returns true if the pattern at argument `i` has a star, so that it refers to other keys. */
function hasStar(args: Args, i: number): boolean {
  const { buf, ends } = args;
  for (let at = args.starts[i]; at < ends[i] && buf[at] !== 0; at++) if (buf[at] === STAR) return true;
  return false;
}

/** The parsed options, with patterns and keys as argument indexes. `parse` resets them, so the object is reusable. */
export class SortRequest {
  isDescending = false;
  isAlpha = false;
  /** True if a BY pattern contains no `*`, which disables sorting. */
  isUnsorted = false;
  /** The argument index of the BY pattern, or 0 if there is no BY pattern that contains `*`. */
  by = 0;
  /** Argument indexes of the patterns of GET. */
  readonly gets: number[] = [];
  start = 0;
  /** The count of LIMIT. A negative count means all elements. */
  count = -1;
  /** The argument index of the key of STORE, or 0 without STORE. */
  store = 0;

  /** Parses the options. Returns false after an error reply. */
  parse(args: Args, mayStore: boolean, reply: ReplyWriter): boolean {
    this.isDescending = this.isAlpha = this.isUnsorted = false;
    this.by = this.store = this.start = this.gets.length = 0;
    this.count = -1;
    for (let i = FIRST_OPTION; i < args.count; i++) {
      const left = args.count - i - 1;
      if (args.equalsIgnoreCase(i, 'asc')) this.isDescending = false;
      else if (args.equalsIgnoreCase(i, 'desc')) this.isDescending = true;
      else if (args.equalsIgnoreCase(i, 'alpha')) this.isAlpha = true;
      else if (left >= 2 && args.equalsIgnoreCase(i, 'limit')) {
        if (!this.parseLimit(args, i, reply)) return false;
        i += 2;
      } else if (left >= 1 && mayStore && args.equalsIgnoreCase(i, 'store')) this.store = ++i;
      else if (left >= 1 && args.equalsIgnoreCase(i, 'by')) this.takeBy(args, ++i);
      else if (left >= 1 && args.equalsIgnoreCase(i, 'get')) this.gets.push(++i);
      else return reply.reject(ERR.SYNTAX, false);
    }
    return true;
  }

  private parseLimit(args: Args, i: number, reply: ReplyWriter): boolean {
    this.start = longArgument(args, i + 1, reply);
    if (Number.isNaN(this.start)) return false;
    this.count = longArgument(args, i + 2, reply);
    return !Number.isNaN(this.count);
  }

  private takeBy(args: Args, i: number): void {
    // If there are several BY options, one without a star is enough to turn sorting off.
    if (hasStar(args, i)) this.by = i;
    else this.isUnsorted = true;
  }
}

/**
 * Returns the first option ('GET' or 'BY') that may read keys whose names are derived from the elements, or null if
 * there is none. BY counts only if its pattern contains `*`. Options whose pattern satisfies `isAllowed` are skipped.
 */
function unnamedKeysOption(args: Args, isAllowed?: (pattern: string) => boolean): string | null {
  for (let i = FIRST_OPTION; i + 1 < args.count; i += 1 + valuesOf(args, i)) {
    const option = args.equalsIgnoreCase(i, 'get') ? 'GET' : args.equalsIgnoreCase(i, 'by') ? 'BY' : null;
    const readsKeys = option === 'GET' || (option === 'BY' && hasStar(args, i + 1));
    if (readsKeys && isAllowed?.(args.textPrefix(i + 1)) !== true) return option;
  }
  return null;
}

/** Returns the error if a pattern can name keys outside the slot of the sorted key, or null. */
export function crossSlotError(args: Args): string | null {
  const slot = slotOf(args.buf, args.starts[1], args.ends[1]);
  const option = unnamedKeysOption(args, (pattern) => pattern === '#' || slotOfPattern(pattern) === slot);
  if (option === null) return null;
  return `ERR ${option} option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.`;
}

/** Returns the ACL error for a SORT that has GET, or BY with a star, and so may read any key. Else returns null. */
export function sortReadsUnnamedKeys(args: Args): string | null {
  const option = unnamedKeysOption(args);
  return option === null ? null : `ERR ${option} option of SORT denied due to insufficient ACL permissions.`;
}

/**
 * Chooses the latches for SORT: all shards if a BY or GET pattern contains `*`, because it can refer to keys in any
 * shard; otherwise only the shards of the key arguments.
 */
export function sortShards(args: Args): number {
  for (let i = FIRST_OPTION; i < args.count; i++) {
    const isPattern = args.equalsIgnoreCase(i, 'by') || args.equalsIgnoreCase(i, 'get');
    if (isPattern && i + 1 < args.count && hasStar(args, i + 1)) return SHARD_CHOICE.all;
    i += valuesOf(args, i);
  }
  return SHARD_CHOICE.keys;
}

/** Returns the number of values that follow the option keyword at argument `i`. */
function valuesOf(args: Args, i: number): number {
  if (args.equalsIgnoreCase(i, 'limit')) return 2;
  return args.equalsIgnoreCase(i, 'by') || args.equalsIgnoreCase(i, 'get') || args.equalsIgnoreCase(i, 'store') ? 1 : 0;
}

/**
 * Writes the argument indexes of SORT's keys to `out`: the source, and the destination of the last STORE. Returns the
 * number of keys.
 */
export function sortKeys(args: Args, out: Int32Array): number {
  out[0] = 1;
  let keys = 1;
  for (let i = FIRST_OPTION; i + 1 < args.count; i++) {
    if (args.equalsIgnoreCase(i, 'store')) {
      out[1] = i + 1;
      keys = 2;
    }
    i += valuesOf(args, i);
  }
  return keys;
}

/** Writes the key argument of SORT_RO to `out` and returns 1. */
export function sortReadKeys(_args: Args, out: Int32Array): number {
  out[0] = 1;
  return 1;
}
