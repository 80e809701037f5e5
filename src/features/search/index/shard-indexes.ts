/**
 * The partitions of all indexes in one shard. They are derived from the definitions and the keys; `syncWithCatalog`
 * creates and drops partitions to match the definitions.
 *
 *   KeyIndex.root   | first partition | first dropped partition | Float64: signature of the catalog last synchronized with | … | Float64: last serial number |
 *                   | 1 if a partition may need building | Float64: index id of the last draft | 1 if a partition could not be allocated |
 *
 * All methods require the shard's latch and charge the context's budget. The cost of indexing a key depends on the
 * partitions whose prefixes match it, not on the total number of partitions.
 */

import type { Handle, HandleField } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { ScriptStore } from '../../../engine/scripting/script-store.ts';
import type { KeyIndex } from '../../../storage/keyspace/key-index.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { type Catalog, catalogOf } from '../definitions/catalog.ts';
import { Blocks } from './blocks.ts';
import type { Key } from './documents.ts';
import { PHASE } from './draft.ts';
import { IndexPartition, PartitionTools } from './index-part.ts';
import { typeOfKeys } from './key-reader.ts';
import { PART, PART_F64, PART_STATE } from './part-layout.ts';

const ROOT = { parts: 0 as HandleField, dropped: 1 as HandleField, mayBuild: 5, lacksParts: 8 } as const;
const SIGNATURE = 1;
const DRAFT_ID = 3;
/** The double of the root block that holds the last serial number. */
export const LAST_SERIAL = 5;
const ROOT_BYTES = 48;
/** A step holds the latch for about this long, unless one document takes longer. */
export const STEP_MS = 0.4;
const RELEASED_PER_STEP = 32;
/** The minimum work charged for indexing a key in one partition. */
const WORK_PER_PART = 2048;
/** Ordinary writes leave up to this many keys in the queue. */
const MAX_SMALL_LAG = 256;

const isBuilding = (part: IndexPartition): boolean => part.get(PART.state) === PART_STATE.building;

/** Returns true while the indexes of a shard are being built, or lag far behind its keys. The latch may be shared. */
export function isFilling({ index }: Keyspace): boolean {
  const { arena, root, pending } = index!;
  return pending > MAX_SMALL_LAG || (root !== 0 && new Blocks(arena).word(root, ROOT.mayBuild) !== 0);
}

const all = new WeakMap<Keyspace, ShardIndexes>();

/** Returns this thread's `ShardIndexes` for a shard. The first call creates it, and it retains that call's `ctx`. */
export function indexesOf(ctx: CommandContext, shard: number): ShardIndexes {
  const ks = ctx.spaces[shard];
  let indexes = all.get(ks);
  if (indexes === undefined) all.set(ks, (indexes = new ShardIndexes(ctx, shard)));
  return indexes;
}

/** One thread's view of a shard's partitions. Obtain it with `indexesOf`. */
export class ShardIndexes {
  readonly shard: number;
  readonly keys: KeyIndex;
  readonly tools: PartitionTools;
  private readonly ks: Keyspace;
  private readonly store: ScriptStore;
  /** The partitions by index id, as of the last `syncWithCatalog`. */
  private parts = new Map<number, IndexPartition>();
  /** This thread's in-progress tokenization of the draft with the serial number `serial`, or null. */
  private splitting: { part: IndexPartition; serial: number; steps: Generator<void, void, void> } | null = null;
  /** The shard state for which `parts` was built, used to detect that it is stale. */
  private knownResets = -1;
  private knownSerial = -1;
  private knownEntries: Catalog['entries'] | null = null;
  private catalog!: Catalog;

  constructor(ctx: CommandContext, shard: number) {
    const ks = ctx.spaces[shard];
    this.shard = shard;
    this.ks = ks;
    this.store = ctx.scripting!.store;
    this.keys = ks.index!;
    this.tools = new PartitionTools(ctx, ks);
    this.keys.dropKey = (buf) =>
      this.dropKey({ hash: ks.hasher.hash(buf, 0, buf.length), buf, start: 0, end: buf.length });
  }

  /**
   * Returns the partition of an index, or undefined if the index was dropped or its partition could not be allocated.
   * Call `syncWithCatalog` first.
   */
  part(id: number): IndexPartition | undefined {
    return this.parts.get(id);
  }

  /**
   * Creates partitions for new indexes and drops the partitions of removed indexes. After a reset of the KeyIndex, all
   * partitions are recreated empty.
   */
  syncWithCatalog(): void {
    const { keys, tools } = this;
    const catalog = (this.catalog = catalogOf(this.store));
    const isInLine =
      keys.root !== 0 &&
      keys.isFollowing &&
      tools.double(keys.root, SIGNATURE) === catalog.signature &&
      (tools.word(keys.root, ROOT.lacksParts) === 0 || !tools.canGrow(-1));
    if (!isInLine) this.changeParts(catalog);
    const serial = keys.root === 0 ? 0 : tools.double(keys.root, LAST_SERIAL);
    if (
      isInLine &&
      serial === this.knownSerial &&
      keys.resets === this.knownResets &&
      catalog.entries === this.knownEntries
    )
      return this.forgetEndedSplitting();
    this.splitting = null;
    this.knownSerial = serial;
    this.knownResets = keys.resets;
    this.knownEntries = catalog.entries;
    const blocks = this.blocksById();
    this.parts = new Map();
    for (const { id, index } of catalog.entries.values())
      if (blocks.has(id)) this.parts.set(id, new IndexPartition(tools, blocks.get(id)!, index));
  }

  private blocksById(): Map<number, Handle> {
    const { keys, tools } = this;
    const blocks = new Map<number, Handle>();
    for (let part = keys.root && tools.word(keys.root, ROOT.parts); part !== 0; part = tools.word(part, PART.next))
      blocks.set(tools.double(part, PART_F64.id), part);
    return blocks;
  }

  private changeParts({ entries, signature, prefixes }: Catalog): void {
    const { keys, tools } = this;
    if (keys.root === 0) {
      if (entries.size === 0 || !keys.arena.reserve(ROOT_BYTES)) return;
      keys.root = keys.arena.allocateZeroed(ROOT_BYTES);
    }
    const { root } = keys;
    const old = this.blocksById();
    const wasFollowing = keys.isFollowing;
    const indexes = [...entries.values()].map(({ index }) => index);
    const types = indexes.reduce((bits, index) => bits | (1 << typeOfKeys(index)), 0);
    if (types === 0 || !keys.follow(types, prefixes.shortest)) keys.reset();
    const push = (list: number, part: Handle): void => {
      tools.setWord(part, PART.next, tools.word(root, list));
      tools.setWord(root, list, part);
    };
    tools.setWord(root, ROOT.parts, 0);
    tools.setDouble(root, SIGNATURE, signature);
    tools.setWord(root, ROOT.lacksParts, 0);
    for (const { id, index } of keys.isFollowing ? entries.values() : []) {
      const isKept = wasFollowing && old.has(id);
      const part = isKept ? old.get(id)! : tools.createPart(index, id, this.nextSerial());
      if (isKept) old.delete(id);
      if (part === 0) tools.setWord(root, ROOT.lacksParts, 1);
      else push(ROOT.parts, part);
      if (part !== 0 && !isKept) keys.discardOnUndo(this.ks.arena.mutations, () => this.invalidate(part));
    }
    for (const part of old.values()) {
      // Refund the memory rules, unless a reset has already cleared all charges.
      if (wasFollowing && keys.isFollowing) tools.uncharge(part);
      if (!keys.garbage.freeExcess(() => tools.releaseStep(part, RELEASED_PER_STEP))) continue;
      push(ROOT.dropped, part);
      keys.garbage.update(true);
    }
    tools.setWord(root, ROOT.mayBuild, 1);
    this.nextSerial();
  }

  /** Makes the next `syncWithCatalog` drop a partition, by giving the partition a unique id that no index has. */
  private invalidate(part: Handle): void {
    const { keys, tools } = this;
    tools.setDouble(part, PART_F64.id, -tools.double(part, PART_F64.serial));
    tools.setDouble(keys.root, SIGNATURE, -1);
  }

  private nextSerial(): number {
    const serial = (this.tools.double(this.keys.root, LAST_SERIAL) || FEATURE_THRESHOLDS.firstIndexSerial) + 1;
    this.tools.setDouble(this.keys.root, LAST_SERIAL, serial);
    return serial;
  }

  /**
   * Returns true if the current indexing step must end, because its work budget is spent or it must wait for evictions.
   */
  mustPause(): boolean {
    return this.tools.budget.needsPause() || this.tools.awaitsEviction();
  }

  /**
   * Runs one step of the shard's open draft. Returns false if there is none. No other draft may be opened while this
   * returns true.
   */
  continueDraft(nowMs: number): boolean {
    this.forgetEndedSplitting();
    const part = this.parts.size === 0 ? undefined : this.parts.get(this.tools.double(this.keys.root, DRAFT_ID));
    if (part === undefined || part.draft.phase === PHASE.closed) return false;
    const { phase, serial } = part.draft;
    if (phase !== PHASE.splitting) part.cleanDraft();
    else {
      if (this.splitting?.part !== part) this.splitting = { part, serial, steps: part.splitDraft(nowMs) };
      if (this.splitting.steps.next().done === true) this.splitting = null;
    }
    return true;
  }

  /** Discards this thread's tokenization state if another thread has finished or cancelled the draft. */
  private forgetEndedSplitting(): void {
    if (this.splitting === null) return;
    const { part, serial } = this.splitting;
    if (part.draft.serial !== serial || part.draft.phase !== PHASE.splitting) this.splitting = null;
  }

  /** Returns the partitions of the indexes whose prefixes match the key. */
  private partsOf({ buf, start, end }: Key): IndexPartition[] {
    const parts: IndexPartition[] = [];
    for (const { id } of this.catalog.prefixes.ownersOf(buf, start, end)) {
      const part = this.parts.get(id);
      if (part !== undefined) parts.push(part);
    }
    return parts;
  }

  /** Reindexes a key in one partition. Returns true if that opened a draft. */
  private reindex(part: IndexPartition, key: Key, nowMs: number): boolean {
    part.reindex(key, nowMs);
    if (part.draft.phase === PHASE.closed) return false;
    this.tools.setDouble(this.keys.root, DRAFT_ID, part.getDouble(PART_F64.id));
    return true;
  }

  /**
   * Reindexes the oldest queued key in as many of its partitions as the step allows, or first continues an open draft.
   * The queue must not be empty. Partitions are processed in order of serial number, which all threads agree on, so the
   * last completed serial number records where to resume.
   */
  takeChangedKey(nowMs: number): void {
    if (this.continueDraft(nowMs)) return;
    this.keys.takeSome((key, doneSerial) => {
      const parts = this.partsOf(key).filter(({ serial }) => serial > doneSerial);
      for (const part of parts.sort((a, b) => a.serial - b.serial)) {
        const isCut = this.reindex(part, key, nowMs) || this.mustPause() || this.tools.budget.needsPause(WORK_PER_PART);
        if (isCut && part !== parts.at(-1)) return part.serial;
      }
      return null;
    });
  }

  /** Restarts the build of an incomplete partition, which scans the keyspace for the keys that it is missing. */
  buildAgain(part: IndexPartition): void {
    part.set(PART.state, PART_STATE.building);
    part.set(PART.cursor, 0);
    this.tools.setWord(this.keys.root, ROOT.mayBuild, 1);
  }

  /**
   * Continues the keyspace scan that builds `parts`, until `isLate` returns true. The partitions must have the same
   * scan cursor, because they share one scan.
   */
  buildSome(parts: readonly IndexPartition[], nowMs: number, isLate: () => boolean): void {
    if (this.continueDraft(nowMs)) return;
    const group = new Set(parts);
    let cursor = parts[0].get(PART.cursor) >>> 0;
    let isComplete = false;
    let isCut = false;
    const visit = (entry: Handle): void => {
      isCut ||= this.buildKey(entry, group, nowMs, isLate);
    };
    do {
      const next = this.ks.scan(0, cursor, visit);
      // Do not advance the cursor, so that the next call rescans the interrupted bucket.
      if (isCut) break;
      cursor = next;
      isComplete = cursor === 0;
    } while (!isComplete && !isLate());
    for (const part of parts.filter(isBuilding)) {
      part.set(PART.cursor, cursor);
      if (isComplete) part.set(PART.state, PART_STATE.ready);
    }
  }

  /** Adds a key to the parts of `group` that lack it. Returns true if the step must end. */
  private buildKey(entry: Handle, group: ReadonlySet<IndexPartition>, nowMs: number, isLate: () => boolean): boolean {
    const { ks } = this;
    const type = ks.typeOf(entry);
    if (!this.keys.followsType(type)) return false;
    ks.key(entry);
    const key = { hash: ks.hashOf(entry), buf: ks.kBuf, start: ks.kStart, end: ks.kEnd };
    for (const part of this.partsOf(key)) {
      // A key that is already in the partition is either up to date or queued for reindexing.
      if (!group.has(part) || typeOfKeys(part.index) !== type || !isBuilding(part) || part.find(key) !== 0) continue;
      if (this.reindex(part, key, nowMs)) return true;
      // Pause only after making progress. An expired key leaves nothing in the partition, so pausing at it would make
      // every later step stop at the same key.
      if (isLate() && (part.find(key) !== 0 || !isBuilding(part))) return true;
    }
    return false;
  }

  /**
   * Runs one step of background work: freeing dropped partitions, indexing queued keys, and building new partitions.
   * Returns true if more work can be done immediately.
   */
  maintain(nowMs: number, uptimeMs: () => number): boolean {
    const { keys, tools } = this;
    const beganMs = uptimeMs();
    const isLate = (): boolean => this.mustPause() || uptimeMs() >= beganMs + STEP_MS;
    this.syncWithCatalog();
    const building = this.nextToBuild(beganMs);
    do {
      if (this.freeSome()) continue;
      if (tools.awaitsEviction()) return false;
      if (this.continueDraft(nowMs)) continue;
      if (keys.pending > 0) this.takeChangedKey(nowMs);
      else if (building.length > 0) {
        this.buildSome(building, nowMs, isLate);
        // Either the build used up this step, or these partitions are ready and others may still need building.
        return true;
      } else {
        this.freeUnused();
        return false;
      }
    } while (!isLate());
    return true;
  }

  /**
   * Returns a group of partitions that are being built and share a scan cursor. Also initializes the last-use time of
   * new partitions to `uptimeMs`.
   */
  private nextToBuild(uptimeMs: number): IndexPartition[] {
    const { keys, tools } = this;
    if (keys.root === 0 || tools.word(keys.root, ROOT.mayBuild) === 0) return [];
    const building: IndexPartition[] = [];
    for (const part of this.parts.values()) {
      if (part.getDouble(PART_F64.lastUseMs) === 0) this.recordUse(part, uptimeMs);
      if (isBuilding(part) && part.get(PART.cursor) === (building[0] ?? part).get(PART.cursor)) building.push(part);
    }
    if (building.length === 0) tools.setWord(keys.root, ROOT.mayBuild, 0);
    return building;
  }

  recordUse(part: IndexPartition, uptimeMs: number): void {
    this.tools.setDouble(part.block, PART_F64.lastUseMs, uptimeMs);
  }

  /**
   * Returns the uptime at which a query last used an index in this shard, or else at which maintenance first saw its
   * partition. Returns Infinity if neither has happened.
   */
  lastUseMs(id: number): number {
    this.syncWithCatalog();
    return this.part(id)?.getDouble(PART_F64.lastUseMs) || Number.POSITIVE_INFINITY;
  }

  private dropKey(key: Key): void {
    this.syncWithCatalog();
    for (const part of this.partsOf(key)) part.remove(part.find(key));
  }

  /** Runs one step of freeing a dropped partition. Returns false if there is none to free. */
  private freeSome(): boolean {
    const { keys, tools } = this;
    const part = keys.root && tools.word(keys.root, ROOT.dropped);
    if (part === 0) return false;
    const next = tools.word(part, PART.next);
    if (!tools.releaseStep(part, RELEASED_PER_STEP)) tools.setWord(keys.root, ROOT.dropped, next);
    keys.garbage.update(tools.word(keys.root, ROOT.dropped) !== 0);
    return true;
  }

  private freeUnused(): void {
    const { keys } = this;
    keys.freeQueue();
    if (keys.isFollowing) return keys.arena.trim();
    if (keys.root !== 0) keys.arena.release(keys.root);
    keys.root = 0;
    keys.arena.returnFreePages();
  }
}
