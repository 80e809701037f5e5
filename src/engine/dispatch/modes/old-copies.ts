/**
 * A cache of old values, stored in a keyspace private to one thread so that the regular command handlers can read them.
 * An evicted copy can be recreated as long as its view is open.
 *
 * Invariant 1: no copy is dropped while a command runs, and no large copy is dropped while a command of its view waits.
 */
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { hashOfHandle } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { Keyspace, rootsBytes } from '../../../storage/keyspace/keyspace.ts';
import { type DetachedValue, requireCapacity } from '../../../storage/keyspace/value-copy.ts';
import { THRESHOLDS } from '../../../thresholds.ts';

/** The limit for all small copies together, which are cheap to recreate. */
const SMALL_COPIES_BYTES = 2 * 2 ** 20;
/** The JavaScript heap overhead of one copy. */
const OVERHEAD_BYTES = 256;
const MEMORY_SAMPLES = 16;
const STEPS_TO_FREE_TABLE = 1024;

/** The copies of one view. */
export class CopyOwner {
  /** The copies, by database and key. */
  readonly copies = new Map<string, Copy>();
  /** True while a command is waiting for all its copies to be created. The view's copies are not evicted meanwhile. */
  isPreparing = false;
}

interface Copy {
  readonly owner: CopyOwner;
  readonly name: string;
  readonly entry: Handle;
  readonly bytes: number;
}

/** Copies in LRU order, least recently used first, and their total size. */
interface LruList {
  readonly copies: Set<Copy>;
  bytes: number;
}

const nameOf = (db: number, key: Buffer): string => `${db} ${key.toString('latin1')}`;

/**
 * The cache of old values. Its arena takes pages from the shards' page pool, so call `releasePages` after all copies
 * are dropped.
 */
export class OldCopies {
  /** The keyspace through which handlers read the copies. */
  readonly ks: Keyspace;
  /**
   * A second Keyspace over the same memory, with its own result fields, so that a copy can be built while a handler
   * reads another copy through `ks`.
   */
  readonly builder: Keyspace;
  private readonly small: LruList = { copies: new Set(), bytes: 0 };
  private readonly large: LruList = { copies: new Set(), bytes: 0 };
  private made = 0;

  constructor(spaces: readonly Keyspace[]) {
    const { arena, hasher, values, usage } = spaces[0];
    const memory = createArenaIn(arena.pool.memory);
    const roots = new SharedArrayBuffer(rootsBytes(1));
    const attach = () => new Keyspace(spaces.length, new Arena(memory), roots, 1, hasher, values.limits, usage);
    this.ks = attach();
    this.builder = attach();
  }

  private lruListOf(copy: Copy): LruList {
    return copy.bytes < THRESHOLDS.largeOldCopyBytes ? this.small : this.large;
  }

  /** Returns the entry of the copy in `ks`, or 0. */
  find(owner: CopyOwner, db: number, key: Buffer): Handle {
    const copy = owner.copies.get(nameOf(db, key));
    if (copy === undefined) return 0;
    const { copies } = this.lruListOf(copy);
    copies.delete(copy);
    copies.add(copy);
    return copy.entry;
  }

  /** Adds a value built in `builder` to the cache, which takes ownership of it. Returns its entry. */
  add(owner: CopyOwner, db: number, key: Buffer, value: DetachedValue): Handle {
    const { builder } = this;
    const { type, text, root, encoding, expiry } = value;
    requireCapacity(builder, key.length + (text?.length ?? 0));
    // Several copies can have the same key, so each gets a hash of its own.
    const hash = hashOfHandle(++this.made);
    const entry =
      text === null
        ? builder.createStructure(0, hash, key, 0, key.length, type, root, encoding, expiry, 0)
        : builder.setString(0, hash, key, 0, key.length, text, 0, text.length, expiry, 0, value.isRaw);
    builder.setClock(entry, value.clock);
    const copy = {
      owner,
      name: nameOf(db, key),
      entry,
      bytes: builder.memoryOf(entry, MEMORY_SAMPLES) + OVERHEAD_BYTES,
    };
    owner.copies.set(copy.name, copy);
    this.lruListOf(copy).copies.add(copy);
    this.lruListOf(copy).bytes += copy.bytes;
    return entry;
  }

  drop(copy: Copy): void {
    copy.owner.copies.delete(copy.name);
    this.lruListOf(copy).copies.delete(copy);
    this.lruListOf(copy).bytes -= copy.bytes;
    this.builder.remove(0, copy.entry);
  }

  /**
   * Returns the remaining pages to the page pool once all copies are freed. Otherwise they would leak when the thread
   * exits.
   */
  releasePages(): void {
    const { builder } = this;
    if (builder.count(0) > 0 || builder.hasDropped) return;
    builder.flush(0);
    while (builder.freeDropped(STEPS_TO_FREE_TABLE));
    builder.arena.freeOrphans();
    builder.arena.returnFreePages();
  }

  /**
   * Evicts copies in LRU order down to the limit. The last copy is always kept, so a client can scan a value of any
   * size.
   */
  trim(limitBytes: number): void {
    this.trimLruList(this.small, SMALL_COPIES_BYTES);
    this.trimLruList(this.large, limitBytes);
  }

  private trimLruList(list: LruList, limitBytes: number): void {
    for (const copy of list.copies) {
      if (list.bytes <= limitBytes || list.copies.size === 1) return;
      if (!copy.owner.isPreparing) this.drop(copy);
    }
  }
}
