/**
 * Notes the changes of one CommandContext for OBJECT VERSION, snapshots of connections and histories
 * (rule "versions miss no change"). Nothing is noted before one of them is first used. Runs under the latches.
 */
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { historyKey, isHistoryKey } from '../../../storage/keyspace/own-keys.ts';
import { ANY_RULES, HISTORY_RULES, rulesText } from '../../../storage/shard/rules-text.ts';
import type { ShardVersions } from '../../../storage/shard/shard-versions.ts';
import { PROCESS } from '../../../storage/shard/shared-memory.ts';
import { HistoryRules } from '../rules/history-rules.ts';
import { addToHistory, type HistoryEntry, oldValueOf } from './key-history.ts';
import type { RecordingOperation } from './records.ts';

/**
 * Marks changed keys in the version tables of their shards, and collects their history entries until the command ends.
 */
export class KeyVersions {
  readonly shards: readonly ShardVersions[];
  private readonly ctx: RecordingOperation;
  private readonly process: Int32Array;
  private knownRules: HistoryRules | null = null;
  private rulesVersion = 0;
  /** The entries that `storeHistory` will add, by database and name. */
  private readonly pending = new Map<string, HistoryEntry>();

  constructor(ctx: RecordingOperation, shards: readonly ShardVersions[], process: Int32Array) {
    this.ctx = ctx;
    this.shards = shards;
    this.process = process;
  }

  /** Switches versioning on: from now on every command that gets a latch of this operation notes its changes. */
  switchOn(): void {
    if (this.process[PROCESS.versioning] === 0) Atomics.store(this.process, PROCESS.versioning, 1);
  }

  /** The history rules, or null if there are none. */
  get rules(): HistoryRules | null {
    const version = this.process[HISTORY_RULES.version];
    if (version !== this.rulesVersion) {
      this.rulesVersion = version;
      this.knownRules = (version & ANY_RULES) === 0 ? null : new HistoryRules(rulesText(this.process, HISTORY_RULES));
    }
    return this.knownRules;
  }

  /**
   * True if changes add to histories here. Records of a journal, a master or a leader bring their histories with them.
   */
  get writesHistory(): boolean {
    return this.rules !== null && !this.ctx.isRecord;
  }

  /** Returns true if the key is a history or has one. */
  belongsToHistory(db: number, buf: Buffer, start: number, end: number): boolean {
    const { rules } = this;
    return rules !== null && (isHistoryKey(buf, start, end) || rules.keepMs(db, buf, start, end) > 0);
  }

  /** Notes that entry `h` is about to expire or to change without a command. */
  markEntry(ks: Keyspace, db: number, h: number): void {
    if (this.process[PROCESS.versioning] === 0) return;
    this.shards[ks.shard].markKey(ks.hashOf(h));
    if (!this.writesHistory) return;
    ks.key(h);
    this.keep(this.entryFor(ks, db, ks.hashOf(h), ks.kBuf, ks.kStart, ks.kEnd));
  }

  /**
   * Returns the entry that a key's history gets if the key changes now, or null if it has no history. `writesHistory`
   * must be true.
   */
  entryFor(ks: Keyspace, db: number, hash: number, buf: Buffer, start: number, end: number): HistoryEntry | null {
    const keepMs = this.rules!.keepMs(db, buf, start, end);
    if (keepMs === 0) return null;
    return {
      ks,
      db,
      keepMs,
      name: historyKey(buf, start, end),
      old: oldValueOf(ks, ks.find(db, hash, buf, start, end)),
    };
  }

  /** Keeps an entry for later. It is added when the command has ended, because a handler may be using the stream. */
  keep(entry: HistoryEntry | null): void {
    if (entry === null) return;
    const id = `${entry.db} ${entry.name.toString('latin1')}`;
    if (!this.pending.has(id)) this.pending.set(id, entry);
    this.ctx.owesHistory = true;
  }

  storeHistory(): void {
    for (const entry of this.pending.values()) addToHistory(this.ctx, entry);
    this.pending.clear();
    this.ctx.owesHistory = false;
  }
}
