/**
 * The replication stream: a single log of the changes in all shards, as RESP commands. Each operation appends its
 * records before it releases its latches or ends its tickets, so the stream is a serial history of the changes.
 *
 *      start                cursor of the slowest replica          head
 *   ─────┬──────────────────────────┬───────────────────────────────┬──────
 *        │ repl-backlog-size: for replicas that reconnect           │
 *
 * Invariant 1: an appender never waits for a reader. A reader that lags too far finds that its bytes have been
 *              discarded (`read` returns -1).
 * Invariant 2: the head advances past the bytes of an operation only when they are complete.
 */

import { ChainAppender, ChainReader, resetChain } from '../../../native-free-shm/memory/block-chain.ts';
import { lockWord, raiseWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';
import { frameOf } from '../../resp/request-frame.ts';
import { DIALECTS, type Dialect, PEER_DIALECT_NAMES, type PeerDialectName } from '../keyspace/rdb/dialects.ts';
import { ApplyError } from './apply-error.ts';
import { LinkState } from './link-state.ts';
import { REPLICA_STATE, type ReplicaKind, type ReplicaRef, ReplicaTable } from './replica-table.ts';
import { FAILOVER, ID_DIGITS, type ReplicationMemory, StreamWords } from './replication-memory.ts';
import { type KeptHistory, type StreamMark, StreamMarks } from './stream-marks.ts';
import type { StreamPosition } from './stream-position.ts';

/**
 * The fraction of the stream's capacity that may be retained. Beyond it, bytes are discarded even if slow replicas
 * still need them.
 */
const KEPT_SHARE = 0.5;
const NO_DATABASE = -1;
const PING = frameOf(['ping']);
const GETACK = frameOf(['REPLCONF', 'GETACK', '*']);

const STREAM_DIALECTS = PEER_DIALECT_NAMES.map((name) => DIALECTS[name]);

const selectFrames: Buffer[] = [];

function selectFrame(db: number): Buffer {
  selectFrames[db] ??= frameOf(['SELECT', db]);
  return selectFrames[db];
}

/**
 * One thread's access to the replication stream: appends and reads records, and maintains the replication ids and the
 * replicas' cursors.
 */
export class StreamLog extends ChainAppender {
  readonly replicas: ReplicaTable;
  readonly marks: StreamMarks;
  private readonly words: StreamWords;
  private readonly reader: ChainReader;
  private readonly memory: ReplicationMemory;
  private readonly wakeWorker: (worker: number) => void;
  private readonly exports = new Map<object, number>();
  private hasAppended = false;
  /** The chain's `era` for which this thread's cached append position is valid. */
  private era = 0;
  /** The setting repl-lag-limit. With 0, writes never wait. */
  lagLimitBytes = 0;
  readonly link: LinkState;
  readonly applyError: ApplyError;

  constructor(memory: ReplicationMemory, wakeWorker: (worker: number) => void) {
    const words = new StreamWords(memory);
    super(memory.pool, memory, words);
    this.words = words;
    this.memory = memory;
    this.link = new LinkState(memory.link);
    this.applyError = new ApplyError(memory.applyError);
    this.reader = new ChainReader(memory.pool, memory, words);
    this.replicas = new ReplicaTable(memory);
    this.marks = new StreamMarks(memory.marks);
    this.wakeWorker = wakeWorker;
  }

  /** The setting repl-backlog-size. It is shared, because every thread that appends frees blocks. */
  get backlogBytes(): number {
    return this.words.f64[this.words.backlogBytes];
  }

  set backlogBytes(bytes: number) {
    this.words.f64[this.words.backlogBytes] = bytes;
  }

  /** Returns the lowest position that the backlog, the change feed, a replica or a slot migration still needs. */
  private neededFrom(): number {
    const { f64, head, slowest, exported } = this.words;
    return Math.min(f64[head] - Math.max(this.backlogBytes, this.marks.feedBytes), f64[slowest], f64[exported]);
  }

  /**
   * Returns the first position to retain. An operation that is larger than the available memory overwrites its own
   * beginning: it succeeds, but all replicas then need a full resync.
   */
  protected override keptFrom(): number {
    const maxBytes = Math.min(this.memory.blocks * this.memory.blockBytes * KEPT_SHARE, this.pool.shareBytes);
    return Math.max(this.neededFrom(), this.end() - maxBytes);
  }

  // ---- appending

  /**
   * Acquires the stream's lock and starts an operation. The caller then calls `select` and `put`, and finally `commit`,
   * which releases the lock.
   */
  begin(): void {
    const { i32, f64, lock, head } = this.words;
    lockWord(i32, lock);
    this.marks.record(f64[head], this.database);
    this.moveToHead();
  }

  private moveToHead(): void {
    const { i32, f64, head, era } = this.words;
    if (this.end() === f64[head] && this.era === i32[era]) return;
    this.era = i32[era];
    this.moveTo(f64[head]);
  }

  override touchPages(start: number, end: number): void {
    if (this.isOpen) super.touchPages(start, end);
  }

  /** Works like ChainAppender.trim, but takes the lock itself. */
  override trim(): void {
    if (!this.isOpen) return;
    this.locked(() => {
      this.moveToHead();
      super.trim();
    });
  }

  /** Writes SELECT if the last record was in another database. */
  select(db: number): void {
    const { i32, db: word } = this.words;
    if (i32[word] === db) return;
    i32[word] = db;
    const frame = selectFrame(db);
    this.append(frame, 0, frame.length);
  }

  put(buf: Buffer, start: number, end: number): void {
    this.append(buf, start, end);
  }

  commit(): void {
    const { i32, f64, lock, head, changed } = this.words;
    f64[head] = f64[changed] = this.end();
    unlockWord(i32, lock);
    this.hasAppended = true;
  }

  /**
   * True if this server is a master and records its changes. Unless the caller holds a latch, the value is stable only
   * between `begin` and `commit`.
   */
  get isRecording(): boolean {
    return this.isOpen && !this.follows;
  }

  /**
   * Appends a command that changes no data (PING or GETACK), if the server is recording. Returns the position before
   * the command.
   */
  private appendSignal(frame: Buffer): number {
    const { i32, f64, lock, head, asked } = this.words;
    this.begin();
    const position = f64[head];
    if (this.isRecording) {
      this.append(frame, 0, frame.length);
      f64[head] = this.end();
      if (frame === GETACK) f64[asked] = f64[head];
      this.hasAppended = true;
    }
    unlockWord(i32, lock);
    this.wakeFeeders();
    return position;
  }

  /**
   * True during a failover or a shutdown. The head must not advance then, so that a replica can catch up completely.
   */
  get isEnding(): boolean {
    return this.failover !== FAILOVER.none || this.shutdownMs !== 0;
  }

  /** Appends a PING, because replicas time out a master that sends nothing. */
  ping(): void {
    if (!this.isEnding && this.replicas.all().length > 0) this.appendSignal(PING);
  }

  /**
   * True if writes must wait because a replica lags by more than repl-lag-limit. It reads without the lock; a stale
   * result is corrected by the next call.
   */
  get holdsWrites(): boolean {
    if (this.lagLimitBytes === 0) return false;
    const { f64, head, slowestCandidate } = this.words;
    return f64[head] - f64[slowestCandidate] > this.lagLimitBytes && !this.follows;
  }

  /** The deadline, in monotonic ms, of a shutdown that is waiting for replicas, or 0 if there is none. */
  get shutdownMs(): number {
    return this.words.f64[this.words.shutdownMs];
  }

  set shutdownMs(ms: number) {
    this.words.f64[this.words.shutdownMs] = ms;
  }

  /**
   * Wakes the workers that serve replicas, if this thread has appended since the last call. Call it at the end of a
   * quantum, without holding latches.
   */
  wakeFeeders(): void {
    if (!this.hasAppended) return;
    this.hasAppended = false;
    const { i32, feeders, feedersEnd } = this.words;
    const end = Atomics.load(i32, feedersEnd);
    for (let worker = 0; worker < end; worker++) if (Atomics.load(i32, feeders + worker) !== 0) this.wakeWorker(worker);
  }

  // ---- a replica

  /** True if this server is a replica. Its stream is then a byte-for-byte copy of its master's. */
  get follows(): boolean {
    return this.words.i32[this.words.follows] !== 0;
  }

  /** True if this server is a replica that cannot apply its master's data (rule "a replica that differs says so"). */
  get isStopped(): boolean {
    return this.follows && this.applyError.exists;
  }

  /** Appends complete commands received from the master. `db` is the database selected after the last of them. */
  appendFromMaster(buf: Buffer, start: number, end: number, db: number): void {
    this.begin();
    // The server may have been promoted in the meantime, because a command such as PING holds no latches.
    if (this.follows) {
      this.append(buf, start, end);
      this.words.i32[this.words.db] = db;
    }
    this.commit();
  }

  /** The database of the last command. */
  get database(): number {
    return this.words.i32[this.words.db];
  }

  /**
   * Returns the replication id and offset of the head, or null if changes are not being recorded and the data therefore
   * has no position in a history.
   */
  position(): StreamPosition | null {
    const { f64, head } = this.words;
    return this.locked(() => {
      if (!this.isOpen) return null;
      return { id: this.id, offset: f64[head], db: Math.max(this.database, 0), dialect: this.dialect.name };
    });
  }

  /**
   * Makes this server a replica. Its history is kept, so that the new master may accept a partial resync. All latches
   * must be held.
   */
  followMaster(): void {
    this.words.i32[this.words.follows] = 1;
  }

  /** Restarts the stream at the id and offset of the snapshot that has just been loaded. All latches must be held. */
  adopt(position: StreamPosition): void {
    this.changeHistory(() => {
      const { i32, f64, ids, head, secondOffset, db } = this.words;
      f64[head] = position.offset;
      i32[db] = position.db;
      i32[this.words.dialect] = PEER_DIALECT_NAMES.indexOf(position.dialect);
      ids.write(position.id + '0'.repeat(ID_DIGITS), 'latin1');
      f64[secondOffset] = -1;
      this.open();
    });
  }

  /** Handles +CONTINUE: continues the history under the replication id and dialect that the master sent. */
  continueAs(id: string, dialect: PeerDialectName): void {
    this.changeHistory(() => {
      if (!this.follows) return;
      if (id !== this.id) this.rename(id, dialect);
      // The id is unchanged, but the dialect was only inferred: files written by Redis or by earlier versions do not
      // record one.
      else this.words.i32[this.words.dialect] = PEER_DIALECT_NAMES.indexOf(dialect);
    });
  }

  /**
   * Makes this server a master, with the new replication id `id`. By default it keeps the dialect of its previous
   * master. All latches must be held.
   */
  promote(id: string, dialect = this.dialect.name): void {
    this.link.reset();
    this.changeHistory(() => {
      this.rename(id, dialect);
      this.words.i32[this.words.db] = NO_DATABASE;
      this.words.i32[this.words.follows] = 0;
    });
  }

  /**
   * Gives the history a new replication id, and keeps the old one as the second id. Replicas with the old id can still
   * continue from offsets up to the current head.
   */
  private rename(id: string, dialect: PeerDialectName): void {
    const { i32, f64, ids, head, secondOffset, hasNewDialect } = this.words;
    i32[hasNewDialect] = Number(dialect !== this.dialect.name);
    if (i32[hasNewDialect] === 1) f64[this.words.lowestBase] = Number.POSITIVE_INFINITY;
    i32[this.words.dialect] = PEER_DIALECT_NAMES.indexOf(dialect);
    // If changes were not being recorded, the old id does not describe the data, so it is not kept as the second id.
    ids.write(id + (this.isOpen ? this.id : '0'.repeat(ID_DIGITS)), 'latin1');
    f64[secondOffset] = this.isOpen ? f64[head] : -1;
  }

  /** Runs `change` under the lock, and wakes the workers, which then disconnect the replicas of the old history. */
  private changeHistory(change: () => void): void {
    this.locked(change);
    this.wakeWorkers();
  }

  /** One of FAILOVER. */
  get failover(): number {
    return Atomics.load(this.words.i32, this.words.failover);
  }

  set failover(state: number) {
    Atomics.store(this.words.i32, this.words.failover, state);
  }

  // ---- the dialect

  /** The dialect of the records. On a master it changes only together with the id. */
  get dialect(): Dialect<PeerDialectName> {
    return STREAM_DIALECTS[this.words.i32[this.words.dialect]];
  }

  /**
   * Switches a master's stream to another dialect, under the new replication id `id`. Unless `isForced` is set, it does
   * nothing while a foreign replica is connected, because that replica would need a full resync. All latches must be
   * held.
   */
  changeDialect(dialect: PeerDialectName, id: string, isForced: boolean): void {
    this.changeHistory(() => {
      if (this.follows || dialect === this.dialect.name) return;
      if (isForced || !this.replicas.hasForeign) this.rename(id, dialect);
    });
  }

  /**
   * Adds to the count of wrapped records, which only Skein replicas can apply. They belong to the operation that is
   * being appended. With `omitsWrites`, the other replicas lack data from then on (ReplicaStats.lacksWrites).
   */
  markWrapped(records: number, omitsWrites: boolean): void {
    const { i32, f64, wrapped, omitted, head } = this.words;
    Atomics.add(i32, wrapped, records);
    if (omitsWrites) f64[omitted] = f64[head] + 1;
  }

  /** See StreamWords.newerData. */
  get newerData(): number {
    return this.words.f64[this.words.newerData];
  }

  /** See StreamWords.refusalEndMs. */
  get refusalEndMs(): number {
    return this.words.f64[this.words.refusalEndMs];
  }

  set refusalEndMs(ms: number) {
    this.words.f64[this.words.refusalEndMs] = ms;
  }

  /** Notes that the operation that is being appended omits data which a newer dialect has. */
  markNewerData(): void {
    this.words.f64[this.words.newerData] = this.words.f64[this.words.head] + 1;
  }

  /** Notes that the operation that is being appended needs a module. A server without it acknowledges it anyway. */
  markModuleWrite(): void {
    const { f64, moduleWrite, head } = this.words;
    f64[moduleWrite] = f64[head] + 1;
  }

  /** Sets whether Redis and Valkey count as copies of the writes that need a module. */
  assumeModules(isAssumed: boolean): void {
    Atomics.store(this.words.i32, this.words.assumesModules, Number(isAssumed));
  }

  /** Sets the base (ReplicaTable.setBase) of foreign replicas whose snapshot has been written. */
  setBases(replicas: readonly ReplicaRef[], base: number): void {
    this.locked(() => {
      for (const one of replicas) if (this.replicas.isConnected(one)) this.replicas.setBase(one.index, base);
    });
    this.wakeWorkers();
  }

  /** Returns the number of wrapped records since the last call on any thread, and resets the count. */
  takeWrapped(): number {
    const { i32, wrapped } = this.words;
    return i32[wrapped] === 0 ? 0 : Atomics.exchange(i32, wrapped, 0) >>> 0;
  }

  // ---- reading

  private locked<T>(read: () => T): T {
    const { i32, lock } = this.words;
    lockWord(i32, lock);
    try {
      return read();
    } finally {
      unlockWord(i32, lock);
    }
  }

  /** Returns the position after the last byte. */
  headNow(): number {
    return this.locked(() => this.words.f64[this.words.head]);
  }

  /** Returns the first position that can still be read. */
  private firstKept(): number {
    const { f64, start, floorBlock } = this.words;
    return Math.max(f64[start], f64[floorBlock] * this.memory.blockBytes, this.neededFrom());
  }

  /**
   * Copies as many bytes of [position, end) as fit into `to`. Returns the number of bytes copied, or -1 if the backlog
   * no longer contains them.
   */
  read(position: number, to: Buffer, end = this.headNow()): number {
    const bytes = Math.min(end - position, to.length);
    const isGone = (): boolean => this.locked(() => this.firstKept()) > position;
    // A position that is gone may never have had a block, as with the offset that `beginStandby` skips.
    if (isGone()) return -1;
    this.reader.copyOut(position, position + bytes, to, 0);
    // Checked again, because a block may have been reused while it was being read.
    return isGone() ? -1 : bytes;
  }

  /** Adjusts the number of replicas that `worker` serves by `by`. */
  countFeeder(worker: number, by: 1 | -1): void {
    raiseWord(this.words.i32, this.words.feedersEnd, worker + 1);
    Atomics.add(this.words.i32, this.words.feeders + worker, by);
  }

  /**
   * Retains the stream from `position` on for the slot migration `reader`, or stops retaining it if `position` is null.
   * Only the acceptor calls this.
   */
  keepFor(reader: object, position: number | null): void {
    if (position === null) this.exports.delete(reader);
    else this.exports.set(reader, position);
    this.locked(() => (this.words.f64[this.words.exported] = Math.min(...this.exports.values())));
  }

  // ---- the change feed

  history(): KeptHistory {
    const { f64, head, secondOffset } = this.words;
    return this.locked(() => {
      const oldest = this.marks.from(this.firstKept())?.offset ?? f64[head];
      return { id: this.id, secondId: this.secondId, secondOffset: f64[secondOffset], oldest, head: f64[head] };
    });
  }

  markUpTo(offset: number): StreamMark | null {
    return this.locked(() => this.marks.upTo(offset));
  }

  // ---- replicas

  /** See ReplicaTable.claim. */
  addReplica(client: number, ip: string, port: number, nowMs: number, kind: ReplicaKind): number {
    return this.locked(() => this.replicas.claim(client, ip, port, nowMs, kind));
  }

  removeReplica(index: number): void {
    this.moveCursors(() => this.replicas.release(index));
  }

  /** Moves the replica's cursor: everything before `position` has been sent to it. */
  advance(index: number, position: number): void {
    this.moveCursors(() => this.replicas.setCursor(index, position));
  }

  private moveCursors(move: () => void): void {
    const freesWrites = this.locked(() => {
      const heldWrites = this.holdsWrites;
      move();
      return heldWrites && !this.holdsWrites;
    });
    if (freesWrites) this.wakeWorkers();
  }

  private wakeWorkers(): void {
    for (let worker = 0; worker < this.memory.workers; worker++) this.wakeWorker(worker);
  }

  /** Returns the position after the last data change. */
  changedNow(): number {
    return this.locked(() => this.words.f64[this.words.changed]);
  }

  /**
   * Registers a client that waits for replicas to acknowledge `offset`, and appends REPLCONF GETACK unless the stream
   * already contains one after that offset.
   */
  requestAck(offset: number): void {
    const { f64, awaited, asked } = this.words;
    const isAsked = this.locked(() => {
      f64[awaited] = Math.max(f64[awaited], offset);
      return f64[asked] > offset;
    });
    if (!isAsked && !this.isEnding) this.appendSignal(GETACK);
  }

  /**
   * Appends REPLCONF GETACK, unless the stream already ends with one. Returns the offset that a fully caught-up replica
   * will acknowledge in response.
   */
  requestFinalAck(): number {
    const { f64, head, asked } = this.words;
    const end = this.locked(() => (f64[asked] === f64[head] ? f64[head] : 0));
    return end > 0 ? end - GETACK.length : this.appendSignal(GETACK);
  }

  /**
   * Records that a replica has acknowledged `offset`, and wakes the workers if a client is waiting for that. `synced`
   * is the offset up to which the replica's AOF is synced, or -1 if it did not report one.
   */
  acknowledge(index: number, offset: number, synced: number, nowMs: number): void {
    const { f64, awaited } = this.words;
    if (this.locked(() => this.replicas.acknowledge(index, offset, synced, nowMs) <= f64[awaited])) this.wakeWorkers();
  }

  /**
   * Attaches a replica to an existing snapshot that was taken at `position`. Returns false if the stream after that
   * position has been discarded, or the replica has disconnected.
   */
  join(replica: ReplicaRef, position: number): boolean {
    return this.locked(() => {
      if (position < this.firstKept() || !this.replicas.isConnected(replica)) return false;
      this.replicas.setCursor(replica.index, position);
      return true;
    });
  }

  // ---- history

  get id(): string {
    return this.words.ids.toString('latin1', 0, ID_DIGITS);
  }

  /**
   * A string that changes whenever the stream gets a new replication id or is restarted. Replicas must then reconnect
   * to learn of the change.
   */
  get historyName(): string {
    return `${this.id}/${this.words.i32[this.words.era]}`;
  }

  /**
   * Sets a new replication id and clears the second id, so that no replica can do a partial resync (DEBUG
   * CHANGE-REPL-ID).
   */
  resetReplicationIds(id: string): void {
    this.locked(() => {
      this.words.ids.write(id + '0'.repeat(ID_DIGITS), 'latin1');
      this.words.f64[this.words.secondOffset] = -1;
    });
  }

  get secondId(): string {
    return this.words.ids.toString('latin1', ID_DIGITS, ID_DIGITS * 2);
  }

  stats(): { head: number; first: number; secondOffset: number } {
    const { f64, head, secondOffset } = this.words;
    return this.locked(() => ({ head: f64[head], first: this.firstKept(), secondOffset: f64[secondOffset] }));
  }

  /**
   * Returns the number of retained bytes: those that count as the backlog, and the additional bytes retained for slow
   * replicas.
   */
  keptBytes(): { backlog: number; replicas: number } {
    const { head, first } = this.stats();
    const all = this.isOpen ? head - first : 0;
    const backlog = Math.min(all, Math.max(this.backlogBytes, this.marks.feedBytes));
    return { backlog, replicas: all - backlog };
  }

  /** The size of the blocks that slow readers retain beyond the backlog. It reads without the lock. */
  get retainedBytes(): number {
    const { f64, floorBlock, topBlock } = this.words;
    const allBytes = (f64[topBlock] + 1 - f64[floorBlock]) * this.memory.blockBytes;
    return Math.max(allBytes - Math.max(this.backlogBytes, this.marks.feedBytes), 0);
  }

  /**
   * Attempts a partial resync for a replica that has the history `id` up to `position`. On success it returns true,
   * marks the replica online and sets its cursor, which retains the bytes that it needs.
   */
  resume(index: number, id: string, position: number): boolean {
    return this.locked(() => {
      const { f64, lowestBase } = this.words;
      const isForeign = this.replicas.isForeign(index);
      if (!this.keeps(id, position, isForeign)) return false;
      // The replica may be any of those that have followed this history.
      if (isForeign) this.replicas.setBase(index, Math.min(position, f64[lowestBase]));
      this.replicas.setCursor(index, position);
      this.replicas.setState(index, REPLICA_STATE.online);
      return true;
    });
  }

  /** Returns true if `resume` would currently accept a replica with this id and position. */
  canResume(id: string, position: number, isForeign: boolean): boolean {
    return this.locked(() => this.keeps(id, position, isForeign));
  }

  private keeps(id: string, position: number, isForeign: boolean): boolean {
    const { i32, f64, head, secondOffset, hasNewDialect } = this.words;
    // A foreign replica cannot continue across a change of dialect: it either has only the data that the old dialect
    // could express, or cannot read the new dialect.
    const isSecond = id === this.secondId && position <= f64[secondOffset] && !(isForeign && i32[hasNewDialect] === 1);
    return this.isOpen && (id === this.id || isSecond) && position >= this.firstKept() && position <= f64[head];
  }

  /** True if changes are recorded. */
  get isOpen(): boolean {
    return this.words.i32[this.words.isOpen] !== 0;
  }

  /** Starts recording changes, with an empty backlog at the current head. All latches must be held. */
  private open(): void {
    const { i32, f64, head, start, isOpen, era } = this.words;
    i32[era]++;
    this.marks.clear();
    resetChain(this.memory.pool, this.memory, this.words, f64[head]);
    f64[start] = f64[this.words.changed] = f64[head];
    f64[this.words.asked] = f64[this.words.awaited] = f64[this.words.omitted] = f64[this.words.moduleWrite] = 0;
    f64[this.words.lowestBase] = Number.POSITIVE_INFINITY;
    f64[this.words.newerData] = 0;
    this.moveTo(f64[head]);
    i32[isOpen] = 1;
  }

  /**
   * Stops recording changes. This ends the history, and the next history gets the replication id `next`. Does nothing
   * and returns false if a replica, the change feed or a slot migration still needs the stream. All latches must be
   * held.
   */
  close(next: string): boolean {
    return this.locked(() => {
      if (this.replicas.all().length > 0 || this.marks.feedBytes > 0 || this.exports.size > 0) return false;
      this.endHistory(next);
      return true;
    });
  }

  private endHistory(next: string): void {
    const { i32, f64, ids, head, start, secondOffset, isOpen, era } = this.words;
    i32[isOpen] = 0;
    i32[era]++;
    f64[start] = f64[head];
    resetChain(this.memory.pool, this.memory, this.words, f64[head]);
    ids.write(next + '0'.repeat(ID_DIGITS), 'latin1');
    f64[secondOffset] = -1;
  }

  /**
   * True while this server has no replication stream, because other nodes of its group control all or part of the data.
   */
  get isStandby(): boolean {
    return this.words.i32[this.words.isStandby] !== 0;
  }

  /**
   * Enters standby: ends the history even if it has readers, because its last changes may never be committed. The next
   * history gets the replication id `next`, and can begin only after `endStandby`. All latches must be held.
   */
  beginStandby(next: string): void {
    const { i32, f64, head, changed, isStandby } = this.words;
    this.changeHistory(() => {
      i32[isStandby] = 1;
      if (!this.isOpen) return;
      // Skips one offset, so that a replica of the old history cannot satisfy WAIT before it is disconnected.
      f64[changed] = ++f64[head];
      this.endHistory(next);
    });
  }

  /** Leaves standby, so that a new history can begin. All latches must be held. */
  endStandby(): void {
    this.words.i32[this.words.isStandby] = 0;
  }

  /**
   * Sets the cursors of these replicas to the head, and returns that position. Call it at the snapshot point of a full
   * synchronization. It starts recording if necessary. All latches must be held.
   */
  cut(replicas: readonly ReplicaRef[]): number {
    return this.locked(() => {
      const { i32, f64, db, head } = this.words;
      if (!this.isOpen) this.open();
      if (!this.follows) i32[db] = NO_DATABASE;
      for (const one of replicas) if (this.replicas.isConnected(one)) this.replicas.setCursor(one.index, f64[head]);
      return f64[head];
    });
  }
}
