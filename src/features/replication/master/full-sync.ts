/**
 * One full synchronization: a single snapshot that is sent to one or more replicas. Runs on the acceptor.
 *
 *   snapshot point: under all latches the replicas get their offset ──► with Raft: wait for its commit ──► +FULLRESYNC
 *    ├──► to disk:   the background thread writes a file; more replicas can join ──► workers send it
 *    └──► diskless:  the background thread writes into a pipe, while workers send from it
 *                     └──► a backup is too slow: the rest goes to an overflow file ──► workers send it after the pipe
 */
import { BroadcastPipe, createPipeMemory } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { dumpDialect } from '../../../engine/api/dump-dialect.ts';
import type { Log } from '../../../engine/stats/log.ts';
import { SAVE } from '../../../engine/stats/save-state.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import { type Files, OPEN, removeQuietly } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import type { DurabilityProvider } from '../../../server/main/feature.ts';
import { type Cut, type Snapshots, temporaryName } from '../../../server/persistence/snapshots.ts';
import {
  LOSSY,
  type SaveFile,
  type SavePipe,
  type SaveResult,
  STOPPED,
} from '../../../server/threads/background-tasks.ts';
import type { Supervisor } from '../../../server/threads/supervisor.ts';
import { NO_BASE } from '../../../storage/backlog/replica-table.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { isDefinitionText } from '../../../storage/keyspace/definitions.ts';
import type { DialectName } from '../../../storage/keyspace/rdb/dialects.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { LOADING_BITS, NOTIFY, PROCESS } from '../../../storage/shard/shared-memory.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { isForeignReplica } from '../replica-options.ts';
import type { SyncStep, WaitingReplica } from '../sync-messages.ts';
import { DIALECT_NEEDED, isGuessedDialect, requireDialect } from './stream-dialect.ts';

const PROOF_POLL_MS = 1;
/**
 * How long to wait for Raft to commit the snapshot point. The timeout is short, because Raft cannot take its own
 * snapshot during the wait.
 */
const PROOF_TIMEOUT_MS = 10_000;
const NOT_LEADER = 'this member is no longer the Raft leader';
const YIELDED_TO_RAFT = 'the transfer was aborted because Raft needs to take its own snapshot';

export interface FullSyncDeps {
  readonly host: Host;
  readonly settings: SettingsStore;
  readonly log: Log;
  readonly files: Files;
  readonly access: ShardAccess;
  /** The shared snapshot state, indexed by the SAVE constants. */
  readonly saves: Float64Array;
  readonly snapshots: Snapshots;
  readonly stream: StreamLog;
  readonly supervisor: Supervisor;
  /** The counters of the acceptor. */
  readonly counters: Float64Array;
  readonly durabilityProvider: () => Pick<DurabilityProvider, 'beginProof' | 'isDiskFull'> | undefined;
}

/**
 * Returns true if two replicas can receive the same snapshot: they request the same content, both or neither are
 * Skein, both or neither are RDB-only, and both or neither have announced their version.
 */
export function canShareSnapshot(a: WaitingReplica, b: WaitingReplica): boolean {
  const [one, other] = [a.options, b.options];
  const isSameKind = one.isSkein === other.isSkein && one.isRdbOnly === other.isRdbOnly;
  return isSameKind && (one.dialect === null) === (other.dialect === null) && one.content === other.content;
}

/**
 * Call `run` once. All replicas must satisfy `canShareSnapshot`. On failure, `run` notifies each replica and still
 * resolves.
 */
export class FullSync {
  /**
   * True if a diskless transfer dropped a replica while snapshot memory was full, or was aborted in favour of a Raft
   * snapshot.
   */
  wasTooSlow = false;
  private readonly deps: FullSyncDeps;
  private readonly replicas: WaitingReplica[];
  private readonly isDiskless: boolean;
  /** True for backups, which must not be dropped for being slow, because they do not retry as replicas do. */
  private readonly mayOverflow: boolean;
  /** The snapshot's position in the replication stream, or null before the snapshot point. */
  private start: Extract<SyncStep, { kind: 'cut' }> | null = null;
  /** Returns whether Raft has committed the snapshot point. Null once it is committed, and without Raft. */
  private proof: (() => boolean) | null = null;
  private hasLostLead = false;
  private isStopped = false;

  constructor(deps: FullSyncDeps, replicas: WaitingReplica[], isDiskless: boolean) {
    this.deps = deps;
    this.replicas = replicas;
    this.isDiskless = isDiskless;
    this.mayOverflow = replicas[0].options.isRdbOnly && !this.isDiskFull;
  }

  /**
   * Attaches a replica to this running snapshot if possible, and returns true on success. An RDB-only replica (a
   * backup) never joins, because its snapshot must contain every write made before its request.
   */
  join(replica: WaitingReplica): boolean {
    const { start } = this;
    const { stream } = this.deps;
    if (start === null || this.isDiskless || this.isStopped || replica.options.isRdbOnly) return false;
    if (this.proof !== null) return false;
    if (!canShareSnapshot(replica, this.replicas[0]) || stream.historyName !== start.historyName) return false;
    if (!stream.join(replica, start.offset)) return false;
    this.replicas.push(replica);
    this.send(replica, start);
    return true;
  }

  stopIfUnwanted(): void {
    const { stream, saves } = this.deps;
    if (this.start === null || this.replicas.some((one) => stream.replicas.isConnected(one))) return;
    this.isStopped = true;
    saves[SAVE.stop] = 1;
  }

  /**
   * Aborts a diskless transfer, or continues it in the overflow file, so that Raft can take a snapshot. Such a transfer
   * would otherwise last as long as its slowest replica takes.
   */
  yieldToRaftSnapshot(): void {
    if (!this.isDiskless) return;
    this.wasTooSlow = true;
    this.deps.saves[this.mayOverflow && !this.isDiskFull ? SAVE.overflows : SAVE.stop] = 1;
  }

  private get isDiskFull(): boolean {
    return this.deps.durabilityProvider()?.isDiskFull() === true;
  }

  /**
   * Records that this server has lost Raft leadership. A snapshot whose snapshot point is already committed continues.
   */
  recordLostLead(): void {
    // Only a pending commit is affected. If the snapshot point has not been taken yet, the server may be the leader
    // again by then.
    this.hasLostLead = this.proof !== null;
  }

  async run(): Promise<void> {
    const { host, saves, log } = this.deps;
    log.line('notice', `Starting BGSAVE for SYNC with target: ${this.isDiskless ? 'replicas sockets' : 'disk'}`);
    saves[SAVE.begunMs] = host.clock.monotonicMs();
    const errorText = await this.transfer().catch((error: Error) => {
      if ('syscall' in error) return error.message;
      throw error;
    });
    saves[SAVE.begunMs] = saves[SAVE.overflows] = 0;
    if (errorText === '') return;
    log.line('warning', `The snapshot for replicas is not complete: ${errorText}`);
    for (const replica of this.replicas) this.send(replica, { kind: 'failed', errorText });
  }

  /** Takes the snapshot and passes it to the workers. Returns the error, or ''. */
  private async transfer(): Promise<string> {
    if (!this.isDiskless && this.isDiskFull) return 'the disk is too full for a snapshot file';
    const cut = await this.deps.snapshots.cut(() => this.beginStream());
    if (cut === null) return this.deps.stream.isStandby ? NOT_LEADER : 'the data set is being loaded';
    const shards = cut.roots.map((_, shard) => shard);
    const errorText = this.proof === null ? '' : await this.awaitProof(this.proof);
    if (errorText !== '') {
      await this.discard(cut, shards);
      return errorText;
    }
    for (const replica of this.replicas) this.send(replica, this.start!);
    const { content } = this.replicas[0].options;
    if (content !== 'all') for (const roots of cut.roots) roots.fill(0);
    if (content === 'nothing') cut.libraries = [];
    return this.isDiskless ? this.throughPipe(cut, shards) : this.throughFile(cut, shards);
  }

  /**
   * Records the snapshot's position in the replication stream, under all latches. Returns false if the server is
   * loading or is not the Raft leader.
   */
  private beginStream(): boolean {
    const { stream, access, durabilityProvider } = this.deps;
    if ((access.stateBits() & LOADING_BITS) !== 0 || stream.isStandby) return false;
    this.proof = durabilityProvider()?.beginProof() ?? null;
    // Do not start the replication stream for an RDB-only replica: recording it would add cost to every write until
    // repl-backlog-ttl expires.
    const { isRdbOnly } = this.replicas[0].options;
    const offset = isRdbOnly ? stream.headNow() : stream.cut(this.replicas);
    if (!isRdbOnly) Atomics.or(access.process, PROCESS.notify, NOTIFY.stream);
    this.start = { kind: 'cut', id: stream.id, offset, historyName: stream.historyName, dialect: stream.dialect.name };
    return true;
  }

  /**
   * Waits until Raft has committed the snapshot point (rule "only commits leave a group"). Returns an error message, or
   * '' on success.
   */
  private async awaitProof(isProved: () => boolean): Promise<string> {
    const { host, saves } = this.deps;
    const endMs = host.clock.uptimeMs() + PROOF_TIMEOUT_MS;
    while (!this.hasLostLead && !isProved()) {
      if (saves[SAVE.stop] !== 0) return STOPPED;
      if (host.clock.uptimeMs() > endMs) return 'the Raft group did not commit the data of the snapshot in time';
      await host.pause(PROOF_POLL_MS);
    }
    if (this.hasLostLead) return NOT_LEADER;
    this.proof = null;
    return '';
  }

  /**
   * Discards a snapshot that must not be sent. It still starts the write, with the stop flag set, because only the
   * background thread can release the copy-on-write memory.
   */
  private async discard(cut: Cut, shards: number[]): Promise<void> {
    const { saves, files } = this.deps;
    const file = this.fileOf(shards);
    saves[SAVE.stop] = 1;
    await this.write(cut, file);
    removeQuietly(files, `${file.directory}/${file.finalName}`);
  }

  private fileOf(shards: number[]): SaveFile {
    const { settings } = this.deps;
    const { pid } = this.deps.host.machine;
    const finalName = temporaryName(settings, `repl-${pid}`);
    return { shards, directory: settings.path('dir'), workingName: temporaryName(settings, pid), finalName };
  }

  private async throughFile(cut: Cut, shards: number[]): Promise<string> {
    const file = this.fileOf(shards);
    const { errorText, fileBytes } = await this.write(cut, file);
    if (errorText === '') this.sendFile(file, fileBytes);
    return errorText;
  }

  /** Passes a descriptor of the file to the worker of each replica, and removes the file's name. */
  private sendFile(file: SaveFile, fileBytes: number): void {
    const { files } = this.deps;
    const path = `${file.directory}/${file.finalName}`;
    try {
      for (const one of this.replicas)
        this.send(one, { kind: 'file', fd: files.open(path, OPEN.read), bytes: fileBytes });
    } finally {
      removeQuietly(files, path);
    }
  }

  private async throughPipe(cut: Cut, shards: number[]): Promise<string> {
    const { settings, access, log } = this.deps;
    const { replicas } = this;
    const pipe = createPipeMemory(replicas.length, FEATURE_THRESHOLDS.fullSyncPipeBytes);
    for (const [reader, one] of replicas.entries()) this.send(one, { kind: 'pipe', pipe, reader });
    const workers = [...new Set(replicas.map(({ worker }) => worker))];
    const dropsSlowReaders = settings.number('repl-lag-limit') === 0;
    const timesFull = access.snapshotMemory.timesFull();
    const overflow = this.mayOverflow ? this.fileOf(shards) : undefined;
    const { errorText, fileBytes } = await this.write(cut, { shards, pipe, workers, dropsSlowReaders, overflow });
    if (overflow !== undefined && fileBytes > 0) this.sendFile(overflow, fileBytes);
    if (this.wasTooSlow && errorText === STOPPED) return YIELDED_TO_RAFT;
    const readers = new BroadcastPipe(pipe);
    const up = replicas.filter((_, reader) => !readers.isGone(reader)).length;
    this.wasTooSlow = up < replicas.length && access.snapshotMemory.timesFull() > timesFull;
    if (up === 0) log.line('notice', 'Diskless rdb transfer, last replica dropped');
    else if (errorText === '')
      log.line('notice', `Diskless rdb transfer, done reading from pipe, ${up} replicas still up`);
    return errorText;
  }

  private async write(cut: Cut, target: SaveFile | SavePipe): Promise<SaveResult> {
    const { snapshots, counters, stream, settings, host, saves } = this.deps;
    const refusesLoss = isGuessedDialect(settings, stream, this.replicas[0].options);
    const result = await snapshots.write(cut, [target], true, this.dialect(), refusesLoss);
    counters[COUNTER.dialectOmissions] += result.lossyKeys;
    if (result.errorText === LOSSY) {
      const nowMs = host.clock.monotonicMs();
      requireDialect(stream, nowMs, nowMs - saves[SAVE.begunMs]);
      result.errorText = DIALECT_NEEDED;
    }
    // Other servers ignore the definitions in a snapshot, such as search indexes.
    const isLossy = result.lossyKeys > 0 || cut.libraries.some(isDefinitionText);
    if (result.errorText === '' && isForeignReplica(this.replicas[0].options))
      stream.setBases(this.replicas, isLossy ? NO_BASE : this.start!.offset);
    return result;
  }

  /**
   * Returns the dialect of the snapshot. A foreign replica gets the dialect of the replication stream
   * (stream-dialect.ts).
   */
  private dialect(): DialectName {
    const [{ options }] = this.replicas;
    if (isForeignReplica(options)) return this.start!.dialect;
    return options.isSkein ? 'skein' : dumpDialect(this.deps.settings).name;
  }

  private send({ worker, client }: WaitingReplica, step: SyncStep): void {
    this.deps.supervisor.send(worker, { kind: 'sync-step', client, step });
  }
}
