/**
 * The parts of all indexes in one shard. They are derived from the definitions and the keys, and `follow` brings them
 * in line with both.
 *
 *   KeyIndex.root   | first part | first dropped part | Float64: signature of the catalog that the parts follow | last serial number |
 *                   | 1 if a part may need building | Float64: id of the part that has opened the last draft | 1 if a part found no memory |
 *
 * All methods need the shard's latch, and draw from the budget of the context. Their cost follows the parts that have a
 * key, not all parts.
 */

import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { ScriptStore } from '../../../engine/scripting/script-store.ts';
import type { KeyIndex } from '../../../storage/keyspace/key-index.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { type Catalog, catalogOf } from '../definitions/catalog.ts';
import { Blocks } from './blocks.ts';
import type { Key } from './documents.ts';
import { PHASE } from './draft.ts';
import { IndexPart, PartTools } from './index-part.ts';
import { typeOfKeys } from './key-reader.ts';
import { PART, PART_F64, PART_STATE } from './part-layout.ts';

const ROOT = { parts: 0, dropped: 1, serial: 4, mayBuild: 5, lacksParts: 8 } as const;
const SIGNATURE = 1;
const DRAFT_ID = 3;
const ROOT_BYTES = 48;
/** A step holds the latch for about this long, unless one document takes longer. */
export const STEP_MS = 0.4;
const RELEASED_PER_STEP = 32;
/** What the shortest document takes in one part. */
const WORK_PER_PART = 2048;
/** Ordinary writes leave up to this many keys in the queue. */
const MAX_SMALL_LAG = 256;

const isBuilding = (part: IndexPart): boolean => part.get(PART.state) === PART_STATE.building;

/** Returns true while the indexes of a shard are being built, or lag far behind its keys. The latch may be shared. */
export function isFilling({ index }: Keyspace): boolean {
  const { arena, root, pending } = index!;
  return pending > MAX_SMALL_LAG || (root !== 0 && new Blocks(arena).word(root, ROOT.mayBuild) !== 0);
}

const all = new WeakMap<Keyspace, ShardIndexes>();

/** Returns this thread's object for a shard. The first call creates it, and it keeps the `ctx` of that call. */
export function indexesOf(ctx: CommandContext, shard: number): ShardIndexes {
  const ks = ctx.spaces[shard];
  let indexes = all.get(ks);
  if (indexes === undefined) all.set(ks, (indexes = new ShardIndexes(ctx, shard)));
  return indexes;
}

/** One thread's view of a shard's parts. Get it by `indexesOf`. */
export class ShardIndexes {
  readonly shard: number;
  readonly keys: KeyIndex;
  readonly tools: PartTools;
  private readonly ks: Keyspace;
  private readonly store: ScriptStore;
  /** The parts by the id of their index, as of the last `follow`. */
  private parts = new Map<number, IndexPart>();
  /** This thread's work on the draft with this serial number. */
  private splitting: { part: IndexPart; serial: number; steps: Generator<void, void, void> } | null = null;
  /** The state of the shard for which `parts` was made. */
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
    this.tools = new PartTools(ctx, ks);
    this.keys.dropKey = (buf) =>
      this.dropKey({ hash: ks.hasher.hash(buf, 0, buf.length), buf, start: 0, end: buf.length });
  }

  /** Returns the part of an index, or undefined if it is dropped or there is no memory for it. Call `follow` first. */
  part(id: number): IndexPart | undefined {
    return this.parts.get(id);
  }

  /**
   * Creates the parts of new indexes, and drops those of others. After a reset of the KeyIndex all parts begin anew.
   */
  follow(): void {
    const { keys, tools } = this;
    const catalog = (this.catalog = catalogOf(this.store));
    keys.hasReadKeys = true;
    const isInLine =
      keys.root !== 0 &&
      keys.isFollowing &&
      tools.double(keys.root, SIGNATURE) === catalog.signature &&
      (tools.word(keys.root, ROOT.lacksParts) === 0 || !tools.hasRoom(-1));
    if (!isInLine) this.changeParts(catalog);
    const serial = keys.root === 0 ? 0 : tools.word(keys.root, ROOT.serial);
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
      if (blocks.has(id)) this.parts.set(id, new IndexPart(tools, blocks.get(id)!, index));
  }

  private blocksById(): Map<number, number> {
    const { keys, tools } = this;
    const blocks = new Map<number, number>();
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
    const push = (list: number, part: number): void => {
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
    }
    for (const part of old.values()) {
      // A reset has taken back all charges.
      if (wasFollowing && keys.isFollowing) tools.uncharge(part);
      push(ROOT.dropped, part);
    }
    tools.setWord(root, ROOT.mayBuild, 1);
    this.nextSerial();
  }

  private nextSerial(): number {
    const serial = this.tools.word(this.keys.root, ROOT.serial) + 1;
    this.tools.setWord(this.keys.root, ROOT.serial, serial);
    return serial;
  }

  /** Returns true if the step that indexes keys must end now. */
  mustPause(): boolean {
    return this.tools.budget.needsPause() || this.tools.awaitsEviction();
  }

  /** Does one step for the open draft. Returns false if there is none. No other draft opens until then. */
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

  /** Another thread may have finished or cancelled the draft. */
  private forgetEndedSplitting(): void {
    if (this.splitting === null) return;
    const { part, serial } = this.splitting;
    if (part.draft.serial !== serial || part.draft.phase !== PHASE.splitting) this.splitting = null;
  }

  /** Returns the parts whose prefixes a key has. */
  private partsOf({ buf, start, end }: Key): IndexPart[] {
    const parts: IndexPart[] = [];
    for (const { id } of this.catalog.prefixes.ownersOf(buf, start, end)) {
      const part = this.parts.get(id);
      if (part !== undefined) parts.push(part);
    }
    return parts;
  }

  /** Returns true if that has opened a draft. */
  private reindex(part: IndexPart, key: Key, nowMs: number): boolean {
    part.reindex(key, nowMs);
    if (part.draft.phase === PHASE.closed) return false;
    this.tools.setDouble(this.keys.root, DRAFT_ID, part.getDouble(PART_F64.id));
    return true;
  }

  /**
   * Reindexes the oldest of the changed keys in some of its parts, or continues a draft that must be done first. There
   * must be a changed key. The parts go by their serial numbers, which all threads agree on, so the last one that is
   * done says where to go on.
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

  /** Lets an incomplete part look for the keys that it lacks. */
  buildAgain(part: IndexPart): void {
    part.set(PART.state, PART_STATE.building);
    part.set(PART.cursor, 0);
    this.tools.setWord(this.keys.root, ROOT.mayBuild, 1);
  }

  /**
   * Indexes more keys, until `isLate` says so, for parts that are being built and have the same cursor. They share one
   * scan.
   */
  buildSome(parts: readonly IndexPart[], nowMs: number, isLate: () => boolean): void {
    if (this.continueDraft(nowMs)) return;
    const group = new Set(parts);
    let cursor = parts[0].get(PART.cursor) >>> 0;
    let isComplete = false;
    let isCut = false;
    const visit = (entry: number): void => {
      isCut ||= this.buildKey(entry, group, nowMs, isLate);
    };
    do {
      const next = this.ks.scan(0, cursor, visit);
      // The next call goes on in the bucket that was cut.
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
  private buildKey(entry: number, group: ReadonlySet<IndexPart>, nowMs: number, isLate: () => boolean): boolean {
    const { ks } = this;
    const type = ks.typeOf(entry);
    if (!this.keys.followsType(type)) return false;
    ks.key(entry);
    const key = { hash: ks.hashOf(entry), buf: ks.kBuf, start: ks.kStart, end: ks.kEnd };
    for (const part of this.partsOf(key)) {
      // A key that the part has is up to date, or in the queue.
      if (!group.has(part) || typeOfKeys(part.index) !== type || !isBuilding(part) || part.find(key) !== 0) continue;
      if (this.reindex(part, key, nowMs)) return true;
      // An expired key leaves nothing in the part, so the next step would end at the same place.
      if (isLate() && (part.find(key) !== 0 || !isBuilding(part))) return true;
    }
    return false;
  }

  /** Does one step of the work that no query waits for. Returns true if there is more that can be done at once. */
  maintain(nowMs: number, uptimeMs: () => number): boolean {
    const { keys, tools } = this;
    const beganMs = uptimeMs();
    const isLate = (): boolean => this.mustPause() || uptimeMs() >= beganMs + STEP_MS;
    this.follow();
    const building = this.nextToBuild(beganMs);
    do {
      if (this.freeSome()) continue;
      if (tools.awaitsEviction()) return false;
      if (this.continueDraft(nowMs)) continue;
      if (keys.pending > 0) this.takeChangedKey(nowMs);
      else if (building.length > 0) {
        this.buildSome(building, nowMs, isLate);
        // It has used up the step, or the parts are ready.
        return true;
      } else {
        this.freeUnused();
        return false;
      }
    } while (!isLate());
    return true;
  }

  /** Returns parts that are being built and have the same cursor. It also notes when new parts were first seen. */
  private nextToBuild(uptimeMs: number): IndexPart[] {
    const { keys, tools } = this;
    if (keys.root === 0 || tools.word(keys.root, ROOT.mayBuild) === 0) return [];
    const building: IndexPart[] = [];
    for (const part of this.parts.values()) {
      if (part.getDouble(PART_F64.lastUseMs) === 0) this.recordUse(part, uptimeMs);
      if (isBuilding(part) && part.get(PART.cursor) === (building[0] ?? part).get(PART.cursor)) building.push(part);
    }
    if (building.length === 0) tools.setWord(keys.root, ROOT.mayBuild, 0);
    return building;
  }

  recordUse(part: IndexPart, uptimeMs: number): void {
    this.tools.setDouble(part.block, PART_F64.lastUseMs, uptimeMs);
  }

  /**
   * Returns when a query has last used an index, or else when it was built, as an uptime. It is Infinity if that is not
   * known yet.
   */
  lastUseMs(id: number): number {
    this.follow();
    return this.part(id)?.getDouble(PART_F64.lastUseMs) || Number.POSITIVE_INFINITY;
  }

  private dropKey(key: Key): void {
    this.follow();
    for (const part of this.partsOf(key)) part.remove(part.find(key));
  }

  /** Frees some of a dropped part. Returns false if there is none. */
  private freeSome(): boolean {
    const { keys, tools } = this;
    const part = keys.root && tools.word(keys.root, ROOT.dropped);
    if (part === 0) return false;
    const next = tools.word(part, PART.next);
    if (!tools.releaseStep(part, RELEASED_PER_STEP)) tools.setWord(keys.root, ROOT.dropped, next);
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
