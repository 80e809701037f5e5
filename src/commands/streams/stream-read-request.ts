/** The arguments of XREAD and XREADGROUP. */

import { ERR } from '../../engine/api/errors.ts';
import { INVALID_KEYS } from '../../engine/api/spec/command-keys.ts';
import type { KeySpec } from '../../engine/api/spec/spec.ts';
import type { Args } from '../../resp/args.ts';
import { parseInt64, parseLong } from '../../resp/numbers.ts';

const MAX_MS = 2n ** 63n - 1n;

/**
 * The key spec of XREAD and XREADGROUP: the keys are the first half of the arguments after STREAMS. Each command adds
 * its own `begin`.
 */
export const STREAM_KEYS: Omit<KeySpec, 'begin'> = {
  flags: ['RO', 'access'],
  keyword: 'STREAMS',
  find: { kind: 'range', last: -1, step: 1, limit: 2 },
};

/**
 * The parsed options, with keys and names as argument indexes. The object can be used for one command after another.
 */
export class StreamReadRequest {
  /** The max number of entries for each key, or 0 for all. */
  count = 0;
  /** The timeout of BLOCK in ms (0 means no timeout), or -1 without BLOCK. */
  blockMs = -1;
  /** The argument index of the BLOCK timeout, or 0 without BLOCK. */
  blockAt = 0;
  /** The min-idle-time of CLAIM in ms, or -1 without CLAIM. */
  claimIdleMs = -1;
  noAck = false;
  /** The argument index of the group's name, or 0 without GROUP. The consumer's name follows it. */
  group = 0;
  /** Index of the first key, and number of keys; their ids follow. */
  firstKey = 0;
  keys = 0;

  /** Parses the arguments. Returns an error text, or null on success. */
  parse(args: Args, isGroup: boolean): string | null {
    this.count = 0;
    this.blockMs = -1;
    this.blockAt = 0;
    this.claimIdleMs = -1;
    this.noAck = false;
    this.group = 0;
    const name = isGroup ? 'xreadgroup' : 'xread';
    for (let i = 1; i < args.count; i++) {
      const more = args.count - 1 - i;
      let error: string | null = null;
      if (more > 0 && args.equalsIgnoreCase(i, 'block')) {
        error = this.parseBlock(args, ++i);
      } else if (more > 0 && args.equalsIgnoreCase(i, 'count')) {
        error = this.parseCount(args, ++i);
      } else if (more > 0 && args.equalsIgnoreCase(i, 'streams')) {
        if (isGroup && this.group === 0) error = 'ERR Missing GROUP option for XREADGROUP';
        return more % 2 !== 0 ? unbalanced(name) : (error ?? this.markKeys(i + 1, more / 2));
      } else if (more > 1 && args.equalsIgnoreCase(i, 'group')) {
        if (!isGroup) return 'ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.';
        this.group = i + 1;
        i += 2;
      } else if (more > 0 && args.equalsIgnoreCase(i, 'claim')) {
        if (!isGroup) return 'ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.';
        error = this.parseClaim(args, ++i);
      } else if (args.equalsIgnoreCase(i, 'noack')) {
        if (!isGroup) return 'ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.';
        this.noAck = true;
      } else {
        return ERR.SYNTAX;
      }
      if (error !== null) return error;
    }
    return ERR.SYNTAX;
  }

  private parseBlock(args: Args, at: number): string | null {
    const timeout = parseInt64(args.buf, args.starts[at], args.ends[at]);
    if (timeout === null) return 'ERR timeout is not an integer or out of range';
    if (timeout < 0n) return 'ERR timeout is negative';
    // Redis rejects a timeout that overflows int64 when added to the current time, for which 2^41 ms stands here.
    if (timeout > MAX_MS - 2n ** 41n) return 'ERR timeout is out of range';
    this.blockMs = Number(timeout);
    this.blockAt = at;
    return null;
  }

  private parseClaim(args: Args, at: number): string | null {
    const idleMs = parseLong(args.buf, args.starts[at], args.ends[at]);
    if (Number.isNaN(idleMs)) return 'ERR min-idle-time is not an integer or out of range';
    if (idleMs < 0) return 'ERR min-idle-time must be a positive integer';
    this.claimIdleMs = idleMs;
    return null;
  }

  private parseCount(args: Args, at: number): string | null {
    const count = parseLong(args.buf, args.starts[at], args.ends[at]);
    if (Number.isNaN(count)) return ERR.NOT_INTEGER;
    this.count = Math.max(count, 0);
    return null;
  }

  private markKeys(firstKey: number, keys: number): null {
    this.firstKey = firstKey;
    this.keys = keys;
    return null;
  }
}

function unbalanced(name: string): string {
  const choice = name === 'xread' ? "an ID, '+', or '$'" : "an ID or '>'";
  return `ERR Unbalanced '${name}' list of streams: for each stream key ${choice} must be specified.`;
}

const request = new StreamReadRequest();

/**
 * Writes the argument indexes of the keys to `out` and returns their number, or INVALID_KEYS. Uses the full parser
 * instead of searching for STREAMS, because a group may itself be named "STREAMS".
 */
export function findStreamKeys(args: Args, isGroup: boolean, out: Int32Array): number {
  if (request.parse(args, isGroup) !== null) return INVALID_KEYS;
  for (let i = 0; i < request.keys; i++) out[i] = request.firstKey + i;
  return request.keys;
}

/** Returns the argument index of the BLOCK timeout, or 0 if there is none or the arguments are invalid. */
export function findStreamTimeout(args: Args, isGroup: boolean): number {
  return request.parse(args, isGroup) === null ? request.blockAt : 0;
}
