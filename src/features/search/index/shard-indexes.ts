/**
 * The parts of all indexes in one shard. They are derived from the definitions and the keys, and `follow` brings them in line with both.
 *
 *   KeyIndex.root   | first part | first dropped part | Float64: signature of the catalog that the parts follow |
 *
 * All methods need the shard's latch.
 */
import type { ScriptStore } from '../../../engine/scripting/script-store.ts';
import type { KeyIndex } from '../../../storage/keyspace/key-index.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { type Catalog, catalogOf } from '../definitions/catalog.ts';
import type { Key } from './documents.ts';
import { PHASE } from './draft.ts';
import { IndexPart, PartTools } from './index-part.ts';
import { typeOfKeys } from './key-reader.ts';
import { PART, PART_F64, PART_STATE } from './part-layout.ts';

const ROOT = { parts: 0, dropped: 1, serial: 4 } as const;
const SIGNATURE = 1;
const ROOT_BYTES = 32;
/** A step holds the latch for about this long, unless one document takes longer. */
export const STEP_MS = 0.4;
const RELEASED_PER_STEP = 32;

const all = new WeakMap<Keyspace, ShardIndexes>();

export function indexesOf(ks: Keyspace, store: ScriptStore): ShardIndexes {
  let indexes = all.get(ks);
  if (indexes === undefined) all.set(ks, (indexes = new ShardIndexes(ks, store)));
  return indexes;
}

export class ShardIndexes {
  readonly keys: KeyIndex;
  private readonly ks: Keyspace;
  private readonly store: ScriptStore;
  private readonly tools: PartTools;
  /** The parts by the id of their index, as of the last `follow`. */
  private parts = new Map<number, IndexPart>();
  /** This thread's work on the draft with this serial number. */
  private splitting: { part: IndexPart; serial: number; steps: Generator<void, void, void> } | null = null;
  /** The state of the shard for which `parts` was made. */
  private knownResets = -1;
  private knownSerial = -1;
  private knownEntries: Catalog['entries'] | null = null;

  constructor(ks: Keyspace, store: ScriptStore) {
    this.ks = ks;
    this.store = store;
    this.keys = ks.index!;
    this.tools = new PartTools(ks);
    this.keys.dropKey = (buf) =>
      this.dropKey({ hash: ks.hasher.hash(buf, 0, buf.length), buf, start: 0, end: buf.length });
  }

  /** Returns the part of an index, or undefined if it is dropped or there is no memory for it. Call `follow` first. */
  part(id: number): IndexPart | undefined {
    return this.parts.get(id);
  }

  /** Creates the parts of new indexes, and drops those of others. After a reset of the KeyIndex all parts begin anew. */
  follow(): void {
    const { keys, tools } = this;
    const catalog = catalogOf(this.store);
    keys.hasReadKeys = true;
    const isInLine = keys.root !== 0 && keys.isFollowing && tools.double(keys.root, SIGNATURE) === catalog.signature;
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

  private changeParts({ entries, signature }: Catalog): void {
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
    const prefixes = [...new Set(indexes.flatMap((index) => index.prefixes))].map((one) => Buffer.from(one, 'latin1'));
    if (types === 0 || !keys.follow(types, prefixes)) keys.reset();
    const push = (list: number, part: number): void => {
      tools.setWord(part, PART.next, tools.word(root, list));
      tools.setWord(root, list, part);
    };
    tools.setWord(root, ROOT.parts, 0);
    tools.setDouble(root, SIGNATURE, signature);
    for (const { id, index } of keys.isFollowing ? entries.values() : []) {
      const isKept = wasFollowing && old.has(id);
      const part = isKept ? old.get(id)! : tools.createPart(index, id, this.nextSerial());
      if (isKept) old.delete(id);
      if (part === 0) tools.setDouble(root, SIGNATURE, -1);
      else push(ROOT.parts, part);
    }
    for (const part of old.values()) push(ROOT.dropped, part);
    this.nextSerial();
  }

  private nextSerial(): number {
    const serial = this.tools.word(this.keys.root, ROOT.serial) + 1;
    this.tools.setWord(this.keys.root, ROOT.serial, serial);
    return serial;
  }

  /** Does one step for the first part that has a draft. Returns false if there is none. No other draft opens until then. */
  continueDraft(nowMs: number): boolean {
    this.forgetEndedSplitting();
    for (const part of this.parts.values()) {
      const { phase, serial } = part.draft;
      if (phase === PHASE.closed) continue;
      if (phase !== PHASE.splitting) part.cleanDraft();
      else {
        if (this.splitting?.part !== part) this.splitting = { part, serial, steps: part.splitDraft(nowMs) };
        if (this.splitting.steps.next().done === true) this.splitting = null;
      }
      return true;
    }
    return false;
  }

  /** Another thread may have finished or cancelled the draft. */
  private forgetEndedSplitting(): void {
    if (this.splitting === null) return;
    const { part, serial } = this.splitting;
    if (part.draft.serial !== serial || part.draft.phase !== PHASE.splitting) this.splitting = null;
  }

  /** Reindexes the oldest of the changed keys, or continues a draft that must be done first. There must be a changed key. */
  takeChangedKey(nowMs: number): void {
    if (this.continueDraft(nowMs)) return;
    this.keys.take((hash, buf, start, end) => {
      const key = { hash, buf, start, end };
      for (const part of this.parts.values()) if (part.covers(key)) part.reindex(key, nowMs);
    });
  }

  /** Indexes the keys of the next bucket for a part that is being built. If `isLate` says so after a key, the next call goes on in this bucket. */
  buildSome(part: IndexPart, nowMs: number, isLate: () => boolean): void {
    if (this.continueDraft(nowMs)) return;
    const { ks } = this;
    const type = typeOfKeys(part.index);
    let isCut = false;
    const cursor = ks.scan(0, part.get(PART.cursor) >>> 0, (entry) => {
      if (isCut || ks.typeOf(entry) !== type) return;
      ks.key(entry);
      const key = { hash: ks.hashOf(entry), buf: ks.kBuf, start: ks.kStart, end: ks.kEnd };
      // A key that the part has is up to date, or in the queue.
      if (!part.covers(key) || part.find(key) !== 0) return;
      part.reindex(key, nowMs);
      isCut = part.draft.phase !== PHASE.closed || (isLate() && part.find(key) !== 0);
    });
    if (isCut) return;
    part.set(PART.cursor, cursor);
    if (cursor === 0 && part.get(PART.state) === PART_STATE.building) part.set(PART.state, PART_STATE.ready);
  }

  /** Does one step of the work that no query waits for. Returns true if there is more. */
  maintain(nowMs: number, uptimeMs: () => number): boolean {
    const { keys } = this;
    const beganMs = uptimeMs();
    const isLate = (): boolean => uptimeMs() >= beganMs + STEP_MS;
    this.follow();
    for (const part of this.parts.values()) if (part.getDouble(PART_F64.lastUseMs) === 0) this.noteUse(part, beganMs);
    const building = [...this.parts.values()].filter((part) => part.get(PART.state) === PART_STATE.building);
    do {
      if (this.freeSome() || this.continueDraft(nowMs)) continue;
      if (keys.pending > 0) this.takeChangedKey(nowMs);
      else if (building.length > 0) {
        this.buildSome(building[0], nowMs, isLate);
        if (building[0].get(PART.state) !== PART_STATE.building) building.shift();
      } else {
        this.freeUnused();
        return false;
      }
    } while (!isLate());
    return true;
  }

  noteUse(part: IndexPart, uptimeMs: number): void {
    this.tools.setDouble(part.block, PART_F64.lastUseMs, uptimeMs);
  }

  /** Returns when a query has last used an index, or else when it was built, as an uptime. It is Infinity if that is not known yet. */
  lastUseMs(id: number): number {
    this.follow();
    return this.part(id)?.getDouble(PART_F64.lastUseMs) || Number.POSITIVE_INFINITY;
  }

  private dropKey(key: Key): void {
    this.follow();
    for (const part of this.parts.values()) part.remove(part.find(key));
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
