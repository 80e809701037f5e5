/**
 * The BY and GET patterns of SORT. The first `*` is replaced by the element, which yields the name of a string key or,
 * if "->field" follows the `*`, of a hash. These keys can be in any shard, so SORT latches all shards.
 */

import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import { HASH_SIGN, STAR } from '../../resp/ascii.ts';
import { TYPE_HASH, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { isSessionKey } from '../../storage/keyspace/own-keys.ts';

const ARROW = Buffer.from('->', 'latin1');

/** A BY or GET pattern, reusable through `parse`. The value in vBuf[vStart, vEnd) is valid until the next `lookUp`. */
export class SortPattern {
  /** The value found by the last `lookUp` is vBuf[vStart, vEnd). */
  vBuf: Buffer = Buffer.alloc(0);
  vStart = 0;
  vEnd = 0;
  /** True if the pattern is "#", the element itself. */
  private isElement = false;
  private hasStar = false;
  private prefix: Buffer = Buffer.alloc(0);
  private suffix: Buffer = Buffer.alloc(0);
  private field: Buffer = Buffer.alloc(0);
  private key = Buffer.alloc(256);

  /** Parses argument `i`. */
  parse(args: Args, i: number): void {
    const text = args.bytes(i);
    // As in Redis, "#", "*" and "->" have their meaning only before the first zero byte.
    const head = text.includes(0) ? text.subarray(0, text.indexOf(0)) : text;
    const star = head.indexOf(STAR);
    this.isElement = head.length === 1 && text[0] === HASH_SIGN;
    this.hasStar = star >= 0;
    if (star < 0) return;
    const arrow = head.indexOf(ARROW, star + 1);
    const hasField = arrow >= 0 && arrow + ARROW.length < head.length;
    this.prefix = text.subarray(0, star);
    this.suffix = text.subarray(star + 1, hasField ? arrow : text.length);
    this.field = hasField ? text.subarray(arrow + ARROW.length) : text.subarray(0, 0);
  }

  /** Looks up the value for the element bytes[start, end). Returns false if there is none. */
  lookUp(ctx: CommandContext, bytes: Buffer, start: number, end: number): boolean {
    if (this.isElement) {
      this.vBuf = bytes;
      this.vStart = start;
      this.vEnd = end;
      return true;
    }
    if (!this.hasStar) return false;
    const h = this.find(ctx, this.makeKey(bytes, start, end));
    ctx.counters[h === 0 ? COUNTER.keyspaceMisses : COUNTER.keyspaceHits]++;
    return h !== 0 && this.load(ctx, ctx.ks, h);
  }

  /** Builds the key name for an element in `this.key` and returns its length. */
  private makeKey(bytes: Buffer, start: number, end: number): number {
    const { prefix, suffix } = this;
    const length = prefix.length + end - start + suffix.length;
    if (this.key.length < length) this.key = newBuffer(length * 2);
    prefix.copy(this.key, 0);
    bytes.copy(this.key, prefix.length, start, end);
    suffix.copy(this.key, length - suffix.length);
    return length;
  }

  /**
   * Looks up the key name in `this.key` and sets `ctx.ks` to its keyspace. Returns the entry, or 0 if it is absent or
   * expired.
   */
  private find(ctx: CommandContext, length: number): Handle {
    // Hide the internal session keys of CLIENT ONCE: the replies stored in them may come from databases that this user
    // must not read.
    if (isSessionKey(this.key, 0, length)) return 0;
    const shard = ctx.shardOfKey(this.key, 0, length);
    if (!ctx.commandShards.has(shard)) throw new Error(`SORT reads shard ${shard} without its latch`);
    const ks = (ctx.ks = ctx.spaceOf(shard));
    const hash = ks.hasher.hash(this.key, 0, length);
    if (ctx.readView !== null) return ctx.readView.find(ctx, shard, ctx.db, hash, this.key.subarray(0, length));
    const h = ks.find(ctx.db, hash, this.key, 0, length);
    if (h === 0 || ctx.isExpired(ks, h)) return 0;
    if (!ctx.noTouch) ks.touch(h);
    return h;
  }

  private load(ctx: CommandContext, ks: Keyspace, h: Handle): boolean {
    const { field } = this;
    if (field.length === 0) {
      if (ks.typeOf(h) !== TYPE_STRING) return false;
      ks.value(h);
      this.vBuf = ks.vBuf;
      this.vStart = ks.vStart;
      this.vEnd = ks.vEnd;
      return true;
    }
    if (ks.typeOf(h) !== TYPE_HASH) return false;
    const { hashes } = ks.values;
    hashes.open(ks.structure(h), ks.encodingOf(h), ctx.expiryMs);
    const position = hashes.find(field, 0, field.length);
    if (position === 0) return false;
    hashes.loadValue(position);
    this.vBuf = hashes.vBuf;
    this.vStart = hashes.vStart;
    this.vEnd = hashes.vEnd;
    return true;
  }
}
