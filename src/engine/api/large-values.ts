/**
 * Copies strings over 64 KiB without holding latches (rule "nothing fails under a latch"). Each CommandContext has one
 * instance, for its running command.
 *
 *               with latches                                without latches
 *   reading     `reply` pins the block                      `finish` copies the bytes into the reply and unpins it
 *   writing     `prepare` allocates a private block         `fill` copies the argument into it
 *               the handler makes it the value of a key     `finish` frees blocks that the handler has not used
 *               (`privateOf`, `linked`)
 *
 * Long compressed strings take the same paths: `finish` decompresses the frame of `replyFrame`, and `addFrame` keeps a
 * frame that was made before the latches were acquired.
 *
 * Invariant 1: a pinned block does not change until `finish`, even if its key is changed or deleted.
 * Invariant 2: `active` is false between commands. If a command is parked, its private blocks are stored with it
 *              (`detachPrivates`, `attachPrivates`).
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../resp/args.ts';
import { type BulkSource, bulkBytes, type ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { boundedCopy, DetachedFrame } from '../../storage/types/compression/string-frames.ts';
import { THRESHOLDS } from '../../thresholds.ts';

/**
 * The private blocks of one command (allocated, but not yet linked to a key) and the index of the argument stored in
 * each, as parallel arrays. A handle is set to 0 once its block has become the value of a key.
 */
export interface PrivateBlocks {
  readonly arenas: Arena[];
  readonly args: number[];
  readonly handles: Handle[];
  bytes: number;
  /** By argument: its frame, or null if compressing it has gained too little. */
  readonly frames: Map<number, Buffer | null>;
}

/**
 * Tracks the pinned and private blocks of the running command, so that large values can be copied without holding
 * latches.
 */
export class LargeValues {
  /** True if the running command has pinned or private blocks. */
  active = false;
  private privates: PrivateBlocks | null = null;
  private outCount = 0;
  /** The total size of the pinned values that have yet to be inserted into the reply. */
  pinnedBytes = 0;
  private readonly outArenas: Arena[] = [];
  private readonly outHandles: Handle[] = [];
  private readonly outSources: BulkSource[] = [];
  private readonly outStarts: number[] = [];
  private readonly outEnds: number[] = [];
  private readonly outOffsets: number[] = [];

  /** Total size of the arguments in private blocks. */
  get privateBytes(): number {
    return this.privates === null ? 0 : this.privates.bytes;
  }

  // ---- reading

  /**
   * Adds bytes [start, end) of `ks.vBuf`, from the LARGE value of entry `h`, to the reply as a bulk string. The value
   * is pinned now and copied after the latches are released. Until then, nothing may be inserted before the current end
   * of the reply without a call of `shiftReplies`.
   */
  reply(ks: Keyspace, h: Handle, start: number, end: number, reply: ReplyWriter): void {
    this.replyBlock(ks.arena, ks.largeBlock(h), ks.vBuf, start, end, reply);
  }

  /** Works like `reply` for bytes [from, to) of the string `h`, whose long frame is in the v registers. */
  replyFrame(ks: Keyspace, h: Handle, from: number, to: number, reply: ReplyWriter): void {
    const { vBuf, vStart, vEnd } = ks;
    if (reply.isTruncated) return reply.truncate(this.pinnedBytes + to - from);
    const block = vEnd - vStart > THRESHOLDS.latchedCopyBytes ? ks.largeBlock(h) : 0;
    // No copy may be longer than its part of the reply, because only the reply limit bounds the sum of the copies.
    if (block === 0 && to - from < vEnd - vStart) {
      ks.valuePart(h, from, to);
      return reply.bulkView(ks.vView, ks.vBuf, from, to);
    }
    const frame = block === 0 ? boundedCopy(vBuf, vStart, vEnd) : vBuf.subarray(vStart, vEnd);
    this.replyBlock(ks.arena, block, new DetachedFrame(ks.compressor!.decoder, frame), from, to, reply);
  }

  /** Works like `reply` for source[start, end) in the long block `handle`, or in private memory if that is 0. */
  replyBlock(arena: Arena, handle: Handle, source: BulkSource, start: number, end: number, reply: ReplyWriter): void {
    const bytes = this.pinnedBytes + end - start;
    if (reply.isTruncated || reply.pos + bytes > reply.max) return reply.truncate(bytes);
    this.pinnedBytes = bytes;
    if (handle !== 0) arena.pin(handle);
    const i = this.outCount++;
    this.outArenas[i] = arena;
    this.outHandles[i] = handle;
    this.outSources[i] = source;
    this.outStarts[i] = start;
    this.outEnds[i] = end;
    this.outOffsets[i] = reply.pos;
    this.active = true;
  }

  /** The number of pinned values that have yet to be inserted into the reply. */
  get pinned(): number {
    return this.outCount;
  }

  /** The number of bytes by which the end of the reply will move when the values are inserted. */
  get insertedBytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.outCount; i++) bytes += bulkBytes(this.outEnds[i] - this.outStarts[i]);
    return bytes;
  }

  /** Moves all but the first `kept` values by `bytes`, because a header of that length was inserted before them. */
  shiftReplies(kept: number, bytes: number): void {
    for (let i = kept; i < this.outCount; i++) this.outOffsets[i] += bytes;
  }

  /** Unpins all but the first `kept` values, because an error replaces the rest of the reply. */
  dropReplies(kept = 0): void {
    for (let i = kept; i < this.outCount; i++) {
      if (this.outHandles[i] !== 0) this.outArenas[i].unpin(this.outHandles[i]);
      this.pinnedBytes -= this.outEnds[i] - this.outStarts[i];
    }
    this.outCount = this.outSources.length = kept;
    this.active = kept !== 0 || this.privates !== null;
  }

  // ---- writing

  /** Allocates a private block for argument `arg`, under the latch of the shard. Returns false if the shard is full. */
  prepare(arena: Arena, args: Args, arg: number): boolean {
    const bytes = args.length(arg);
    const handle = arena.allocatePrivate(bytes);
    if (handle === 0) return false;
    const privates = this.openPrivates();
    privates.handles.push(handle);
    privates.arenas.push(arena);
    privates.args.push(arg);
    privates.bytes += bytes;
    return true;
  }

  private openPrivates(): PrivateBlocks {
    this.active = true;
    return (this.privates ??= { arenas: [], args: [], handles: [], bytes: 0, frames: new Map() });
  }

  /** Keeps the result of `StringCompressor.longFrame` for argument `arg`. */
  addFrame(arg: number, frame: Buffer | null): void {
    this.openPrivates().frames.set(arg, frame);
  }

  /** Returns what `addFrame` was given for argument `arg`, or undefined. */
  frameOf(arg: number): Buffer | null | undefined {
    return this.privates?.frames.get(arg);
  }

  /** Copies the arguments into their private blocks. It runs without latches. */
  fill(args: Args): void {
    if (this.privates === null) return;
    const { arenas, handles, args: indices } = this.privates;
    for (let i = 0; i < handles.length; i++) {
      const arg = indices[i];
      args.buf.copy(arenas[i].bytesOf(handles[i], args.length(arg)), 0, args.starts[arg], args.ends[arg]);
    }
  }

  /** Returns the private block with the bytes of argument `arg`, or 0. */
  privateOf(arg: number): Handle {
    if (this.privates === null) return 0;
    const i = this.privates.args.indexOf(arg);
    return i < 0 ? 0 : this.privates.handles[i];
  }

  /** Records that the private block of argument `arg` is now the value of a key, so that `finish` does not free it. */
  linked(arg: number): void {
    this.privates!.handles[this.privates!.args.indexOf(arg)] = 0;
  }

  /**
   * Detaches and returns the private blocks of a command that is being parked. The caller stores them with the command.
   */
  detachPrivates(): PrivateBlocks | null {
    const { privates } = this;
    this.privates = null;
    this.active = false;
    return privates;
  }

  /** Reattaches the private blocks that `detachPrivates` returned, when the command is retried. */
  attachPrivates(privates: PrivateBlocks | null): void {
    this.privates = privates;
    this.active = privates !== null;
  }

  /** Frees unused private blocks. Needs no latch: a block that no key uses is free once it is unpinned. */
  dropPrivates(): void {
    if (this.privates === null) return;
    const { arenas, handles } = this.privates;
    for (let i = 0; i < handles.length; i++) if (handles[i] !== 0) arenas[i].unpin(handles[i]);
    this.privates = null;
    this.active = this.outCount !== 0;
  }

  /**
   * Copies the pinned values into the reply, unpins them, and frees unused private blocks. Call it after releasing the
   * latches. The first `kept` values belong to another reply and stay pinned. Throws if the reply buffer cannot be
   * allocated.
   */
  finish(reply: ReplyWriter, kept = 0): void {
    this.dropPrivates();
    try {
      reply.insertBulks(this.outCount, this.outOffsets, this.outSources, this.outStarts, this.outEnds, kept);
    } finally {
      this.dropReplies(kept);
    }
  }
}
