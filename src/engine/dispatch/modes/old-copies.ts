/**
 * Copies of old values, in a keyspace of one thread, where the ordinary handlers read them. It is a cache: a copy can
 * be made again while its view is open.
 *
 * Invariant 1: no copy is dropped while a command runs, and no large one while a command of its view waits.
 */
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import { hashOfHandle } from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { Keyspace, rootsBytes } from '../../../storage/keyspace/keyspace.ts';
import { type LooseValue, requireCapacity } from '../../../storage/keyspace/value-copy.ts';

/** Copies below LARGE_BYTES are made again quickly, so they get little memory. */
const LARGE_BYTES = 16 * 1024;
const SMALL_COPIES_BYTES = 2 * 2 ** 20;
/** What a copy takes on the JavaScript heap. */
const OVERHEAD_BYTES = 256;
const MEMORY_SAMPLES = 16;
const STEPS_TO_FREE_TABLE = 1024;

/** The copies of one view. */
export class CopyOwner {
  /** The copies, by database and key. */
  readonly copies = new Map<string, Copy>();
  /** A command waits until all its copies are there. */
  isPreparing = false;
}

interface Copy {
  readonly owner: CopyOwner;
  readonly name: string;
  readonly entry: number;
  readonly bytes: number;
}

/** Copies, the least recently used first. */
interface Shelf {
  readonly copies: Set<Copy>;
  bytes: number;
}

const nameOf = (db: number, key: Buffer): string => `${db} ${key.toString('latin1')}`;

/** Has an arena of its own in the pool of the shards. Call `releasePages` when all copies are dropped. */
export class OldCopies {
  /** Handlers read this one. */
  readonly ks: Keyspace;
  /** The same memory with other registers: a copy can be made while a handler reads another. */
  readonly builder: Keyspace;
  private readonly small: Shelf = { copies: new Set(), bytes: 0 };
  private readonly large: Shelf = { copies: new Set(), bytes: 0 };
  private made = 0;

  constructor(spaces: readonly Keyspace[]) {
    const { arena, hasher, values, usage } = spaces[0];
    const memory = createArenaIn(arena.pool.memory);
    const roots = new SharedArrayBuffer(rootsBytes(1));
    const attach = () => new Keyspace(spaces.length, new Arena(memory), roots, 1, hasher, values.limits, usage);
    this.ks = attach();
    this.builder = attach();
  }

  private shelfOf(copy: Copy): Shelf {
    return copy.bytes < LARGE_BYTES ? this.small : this.large;
  }

  /** Returns the entry of the copy in `ks`, or 0. */
  find(owner: CopyOwner, db: number, key: Buffer): number {
    const copy = owner.copies.get(nameOf(db, key));
    if (copy === undefined) return 0;
    const { copies } = this.shelfOf(copy);
    copies.delete(copy);
    copies.add(copy);
    return copy.entry;
  }

  /** Takes over a value of `builder`. Returns its entry. */
  add(owner: CopyOwner, db: number, key: Buffer, value: LooseValue): number {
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
    this.shelfOf(copy).copies.add(copy);
    this.shelfOf(copy).bytes += copy.bytes;
    return entry;
  }

  drop(copy: Copy): void {
    copy.owner.copies.delete(copy.name);
    this.shelfOf(copy).copies.delete(copy);
    this.shelfOf(copy).bytes -= copy.bytes;
    this.builder.remove(0, copy.entry);
  }

  /**
   * Gives the last pages back to the pool once all copies are freed. Otherwise they would be lost when the thread ends.
   */
  releasePages(): void {
    const { builder } = this;
    if (builder.count(0) > 0 || builder.hasDropped) return;
    builder.flush(0);
    while (builder.freeDropped(STEPS_TO_FREE_TABLE));
    builder.arena.freeOrphans();
    builder.arena.returnFreePages();
  }

  /** Drops copies beyond the limit. The last one stays, so a client can scan a value of any size. */
  trim(limitBytes: number): void {
    this.trimShelf(this.small, SMALL_COPIES_BYTES);
    this.trimShelf(this.large, limitBytes);
  }

  private trimShelf(shelf: Shelf, limitBytes: number): void {
    for (const copy of shelf.copies) {
      if (shelf.bytes <= limitBytes || shelf.copies.size === 1) return;
      if (!copy.owner.isPreparing) this.drop(copy);
    }
  }
}
