/**
 * A map-based model of the database. Like the server, it executes a command first and withholds the reply until the
 * commit. It also checks that the driver keeps to the `RegionData` contract.
 */
import type { LogEntry } from '../../../src/features/raft/core/raft-types.ts';
import type { ApplyFailure, Done, RegionData, RegionStatus } from '../../../src/features/raft/region-ports.ts';
import { errorOf } from '../../../src/features/raft/store/store-disk.ts';
import type { ShardRange } from '../../../src/storage/shard/shard-range.ts';
import { ModelDisk } from './model-disk.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import {
  type Answer,
  type Database,
  type NodeDeps,
  type Request,
  SHARDS,
  STALE_MS,
  shardOfKey,
} from './simulation-parts.ts';

export const MODEL_PARTS: NodeDeps = {
  script: 'test:long -- raft-simulate',
  newDisk: () => new ModelDisk(),
  newDatabase: (process) => new ModelDatabase(process),
};

/** The key HISTORY_KEYS + shard holds a hash of all changes, so that overwritten changes still affect the digest. */
const HISTORY_KEYS = 1 << 20;
/** Each session has two keys in each shard: its sequence number, and its reply. */
const SESSION_KEYS = 1 << 21;

/** Encodes log entries and snapshots as alternating keys and values. */
function encodePairs(pairs: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 * pairs.length);
  for (let i = 0; i < pairs.length; i++) bytes.writeInt32LE(pairs[i], 4 * i);
  return bytes;
}

class ModelDatabase implements Database {
  private readonly process: SimulatedProcess;
  private readonly values = new Map<number, number>();
  private readonly byShard: ModelRegion[] = new Array(SHARDS);

  constructor(process: SimulatedProcess) {
    this.process = process;
  }

  open(region: number, shards: ShardRange): RegionData {
    const data = new ModelRegion(this.process, this.values, region, shards);
    this.byShard.fill(data, shards.first, shards.end);
    return data;
  }

  execute(request: Request, answer: Answer): void {
    this.byShard[shardOfKey(request.key)].execute(request, answer);
  }

  digest(): string {
    return [...this.values].sort((a, b) => a[0] - b[0]).join(' ');
  }
}

interface HeldReply {
  readonly value: number;
  readonly isWrite: boolean;
  /** The number of changes that must be committed before the reply is sent. */
  readonly position: number;
  readonly indexTicket: number;
  readonly logTicket: number;
  readonly answer: Answer;
}

class ModelRegion implements RegionData {
  private readonly process: SimulatedProcess;
  private readonly values: Map<number, number>;
  private readonly number: number;
  private shards: ShardRange;
  private status: RegionStatus | null = null;
  private mode: 'following' | 'leading' | 'paused' = 'following';
  private isBusy = false;
  private held: HeldReply[] = [];
  private uncut: number[] = [];
  private cuts: { index: number; position: number }[] = [];
  private readonly changedAt = new Map<number, number>();
  private position = 0;
  private committedPosition = 0;
  private committedIndex = 0;
  private indexTicket = 0;
  private logTicket = 0;

  constructor(process: SimulatedProcess, values: Map<number, number>, number: number, shards: ShardRange) {
    this.process = process;
    this.values = values;
    this.number = number;
    this.shards = shards;
  }

  execute(request: Request, answer: Answer): void {
    if (this.mode !== 'leading') return this.readAsFollower(request, answer);
    const value = request.kind === 'get' ? this.get(request.key) : this.write(request);
    if (value === null) return answer('refused');
    const mode = request.kind === 'get' ? request.mode : 'write';
    const hasLease = mode !== 'index' && this.process.nowMs() < this.status!.leaseUntilMs;
    this.held.push({
      value,
      isWrite: mode === 'write',
      position: mode === 'write' ? this.position : (this.changedAt.get(request.key) ?? 0),
      indexTicket: mode === 'write' || mode === 'log' || hasLease ? 0 : ++this.indexTicket,
      logTicket: mode === 'log' ? ++this.logTicket : 0,
      answer,
    });
    this.release();
    if (this.held.length > 0) this.process.regions.get(this.number)!.wake();
  }

  load(path: string | null, done: Done): void {
    this.removeKeys();
    this.order(false, () => {
      if (path !== null) this.eachPair(this.process.disk.readFile(path), (key, value) => this.values.set(key, value));
      done(null);
    });
  }

  apply(entries: readonly LogEntry[], done: (failure: ApplyFailure | null) => void): void {
    this.order(false, () => {
      const { applied, failure } = this.process.splitAtFailure(entries);
      for (const { bytes } of applied) this.eachPair(bytes as Buffer, (key, value) => this.put(key, value));
      if (failure !== null) {
        this.removeKeys();
        // Invalidate the status immediately, because the driver may publish its next status late.
        this.status = { ...this.status!, applied: 0, freshAtMs: -Infinity };
      }
      done(failure);
    });
  }

  private removeKeys(): void {
    for (const key of this.values.keys()) if (this.owns(key)) this.values.delete(key);
  }

  lead(done: () => void): void {
    this.order(false, () => {
      this.mode = 'leading';
      this.committedIndex = this.status!.lastIndex;
      done();
    });
  }

  cut(index: number): Uint8Array | null {
    if (this.uncut.length === 0) return null;
    this.cuts.push({ index, position: this.position });
    return encodePairs(this.uncut.splice(0));
  }

  committed(index: number): void {
    this.committedIndex = index;
    while (this.cuts.length > 0 && this.cuts[0].index <= index) this.committedPosition = this.cuts.shift()!.position;
    this.release();
  }

  pauseWrites(isPaused: boolean, done: () => void): void {
    this.order(true, () => {
      this.mode = isPaused ? 'paused' : 'leading';
      done();
    });
  }

  depose(done: (needsRebuild: boolean) => void): void {
    this.order(true, () => {
      const needsRebuild = this.position > this.committedPosition;
      for (const { answer, isWrite } of this.held.splice(0)) answer(isWrite ? 'unknown' : 'refused');
      this.mode = 'following';
      this.committedPosition = this.position;
      this.uncut = [];
      this.cuts = [];
      done(needsRebuild);
    });
  }

  save(path: string, begun: () => void, done: Done): void {
    const { process } = this;
    this.order(this.mode !== 'following', () => {
      const pairs: number[] = [];
      for (const [key, value] of this.values) if (this.owns(key)) pairs.push(key, value);
      begun();
      const write = () => process.disk.writeFile(path, encodePairs(pairs));
      process.work(process.group.conditions.saveMs, () => done(errorOf(write)));
    });
  }

  narrow(shards: ShardRange): void {
    if (this.isBusy || this.mode !== 'following') throw new Error('a split out of turn');
    this.shards = shards;
  }

  readTicket(kind: 'index' | 'log'): number {
    return kind === 'index' ? this.indexTicket : this.logTicket;
  }

  publish(status: RegionStatus): void {
    this.status = status;
    this.release();
  }

  private order(isForLeader: boolean, run: () => void): void {
    if (this.isBusy || isForLeader === (this.mode === 'following')) throw new Error('an order out of turn');
    this.isBusy = true;
    this.process.work(this.process.group.conditions.workMs, () => {
      this.isBusy = false;
      run();
    });
  }

  private readAsFollower(request: Request, answer: Answer): void {
    const { status, number: region } = this;
    if (request.kind !== 'get' || this.mode !== 'following' || !status) return answer('refused');
    const { mode, key } = request;
    const isFresh =
      typeof mode === 'object'
        ? mode.region === region && status.applied >= mode.index
        : mode === 'stale' && this.process.nowMs() - status.freshAtMs <= STALE_MS;
    answer(isFresh ? { value: this.get(key), token: { region, index: status.applied } } : 'refused');
  }

  /** Returns null if the session has already seen a later request. */
  private write(request: Request & { kind: 'set' | 'incr' }): number | null {
    const { key } = request;
    if (request.kind === 'set') return this.change(key, request.value);
    const sequenceKey = SESSION_KEYS + 2 * SHARDS * request.session + shardOfKey(key);
    if (request.sequence < this.get(sequenceKey)) return null;
    if (request.sequence === this.get(sequenceKey)) return this.get(sequenceKey + SHARDS);
    this.change(sequenceKey, request.sequence);
    return this.change(sequenceKey + SHARDS, this.change(key, this.get(key) + 1));
  }

  private change(key: number, value: number): number {
    this.put(key, value);
    this.uncut.push(key, value);
    this.changedAt.set(key, ++this.position);
    return value;
  }

  private get(key: number): number {
    return this.values.get(key) ?? 0;
  }

  private put(key: number, value: number): void {
    const historyKey = HISTORY_KEYS + shardOfKey(key);
    this.values.set(key, value).set(historyKey, (Math.imul(this.get(historyKey), 31) + key + value) & 0x3fffffff);
  }

  private owns(key: number): boolean {
    return shardOfKey(key) >= this.shards.first && shardOfKey(key) < this.shards.end;
  }

  private eachPair(bytes: Buffer, take: (key: number, value: number) => void): void {
    for (let at = 0; at < bytes.length; at += 8)
      if (this.owns(bytes.readInt32LE(at))) take(bytes.readInt32LE(at), bytes.readInt32LE(at + 4));
  }

  private release(): void {
    if (this.held.length === 0) return;
    const { indexReadsConfirmed, logReadsConfirmed } = this.status!;
    this.held = this.held.filter(({ value, position, indexTicket, logTicket, answer }) => {
      if (position > this.committedPosition || indexTicket > indexReadsConfirmed || logTicket > logReadsConfirmed)
        return true;
      answer({ value, token: { region: this.number, index: this.committedIndex } });
      return false;
    });
  }
}
