/**
 * Archives the stream of one connection.
 *
 * The time of receipt says only that a write is not newer. To show that nothing older is missing, the session *probes*
 * the source: it notes the time, and asks for the replication offset. Once the archive has reached that offset, it is
 * complete up to that time.
 *
 * Invariant: a later snapshot joins the timeline only after this connection has delivered the stream up to the
 *            snapshot's offset. Otherwise a failover could continue the timeline with other writes before that offset.
 */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { removeQuietly, systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { redisVersionOf } from '../../storage/keyspace/rdb/dialects.ts';
import type { Peer } from '../migrate/peer.ts';
import { BackupError, type SyncLink, type SyncStart } from '../transfer/sync-link.ts';
import { TEMPORARY_PREFIX } from '../transfer/verified-file.ts';
import { snapshotPath } from './archive-files.ts';
import type { ArchiveWriter } from './archive-writer.ts';
import type { FollowOptions } from './backup-options.ts';
import { isMaster, isOlderThan, openSyncLink, receiveSnapshot, verifySnapshot } from './source-snapshot.ts';
import { StreamBatches } from './stream-batches.ts';

/** Records are collected for this long, or up to this size, so that the headers of the batches take little space. */
const BATCH_MS = 10;
const BATCH_BYTES = 512 * 1024;
/** The pause between two probes. Every second probe syncs the archive, and acknowledges its offset. */
const PROBE_MS = 350;
/** A source that does not answer a probe in this time counts as failed. */
const PROBE_TIMEOUT_MS = 10_000;
/** While the source is a replica, the session looks for a master after this many probes. */
const PROBES_PER_SEARCH = 6;
const KEEP_ALIVE_MS = 1000;
/** How often the session checks whether a snapshot or a deletion is due, at most. */
const UPKEEP_MS = 60_000;

export interface SessionDeps {
  readonly archive: ArchiveWriter;
  readonly source: Peer;
  readonly link: SyncLink;
  readonly options: FollowOptions;
  readonly log: (text: string) => void;
  /** Returns true if one of the servers that the operator has named is a master. */
  readonly hasMaster: () => Promise<boolean>;
  /** Returns true for the errors after which another attempt may succeed. */
  readonly isTransient: (error: unknown) => error is Error;
}

/** One attempt to follow a source. Call `run` once. */
export class ArchiveSession {
  /** True once the stream has begun. */
  isStreaming = false;
  /** The monotonic time in ms at which this session's full synchronization ended, or null. */
  syncedMs: number | null = null;
  private readonly deps: SessionDeps;
  private readonly ending = new AbortController();
  /** The probes whose offset the archive has yet to reach, the oldest first. */
  private readonly probes: { ms: number; offset: number }[] = [];
  private receivedMs = 0;
  private timer: NodeJS.Timeout | null = null;

  constructor(deps: SessionDeps) {
    this.deps = deps;
  }

  /** Runs until the connection fails or is closed, and throws the cause. */
  async run(): Promise<never> {
    const { archive, link, source } = this.deps;
    await this.synchronize();
    this.isStreaming = true;
    this.receivedMs = archive.now();
    const batches = new StreamBatches(archive.end!.db, (records) => {
      this.passProbes();
      archive.append(records, this.receivedMs);
    });
    this.commit(batches);
    const tasks = [this.receive(batches), this.probe(batches), this.keepUp()];
    try {
      return await Promise.race(tasks);
    } catch (error) {
      // After a failed write the file may end within a batch, which only recovery can remove.
      if (this.deps.isTransient(error)) this.take(batches);
      throw error;
    } finally {
      this.ending.abort();
      link.close();
      source.close();
      await Promise.allSettled(tasks);
    }
  }

  // ---- the beginning

  private async synchronize(): Promise<void> {
    const { archive, link, source, log } = this.deps;
    const start = await link.requestStream(archive.end);
    const server = source.isSkein || source.facts.has('valkey_version') ? 'other' : 'redis';
    const redisVersion = start.origin || redisVersionOf(server, source.facts.get('redis_version') ?? '');
    if (start.isFull) return this.beginTimeline(start, redisVersion);
    archive.end = { ...archive.end!, id: start.id, redisVersion };
    log(`Continuing timeline ${archive.timeline!.number} from ${this.address}, at offset ${start.offset}.`);
  }

  private get address(): string {
    const { socket, host, port } = this.deps.source.endpoint;
    return socket || `${host}:${port}`;
  }

  private async beginTimeline({ id, offset }: SyncStart, redisVersion: number): Promise<void> {
    const { archive, link, source, log } = this.deps;
    const [ms, { end, completeMs }] = [archive.now(), archive];
    const forkOffset = Number(source.facts.get('second_repl_offset')) - 1;
    const hasForked = end !== null && source.facts.get('master_replid2') === end.id && forkOffset < end.offset;
    const start = {
      ms,
      offset,
      source: this.address,
      databases: Number(await source.setting('databases')) || null,
      previous: end === null ? null : { offset: end.offset, ms: completeMs },
      discardedFrom: hasForked ? forkOffset : null,
    };
    if (archive.timeline !== null) log('WARNING: The source cannot continue the archive, so the archive has a gap.');
    if (hasForked) log(`WARNING: A failover has discarded the last ${end.offset - forkOffset} bytes of the stream.`);
    let content = '';
    await archive.beginTimeline(start, { id, offset, redisVersion }, async (path) => {
      await receiveSnapshot(link, path);
      const timer = setInterval(() => link.keepAlive(), KEEP_ALIVE_MS);
      content = await verifySnapshot(path).finally(() => clearInterval(timer));
    });
    if (isMaster(source.facts) && !isOlderThan(source.facts, { id, offset })) archive.completeMs = ms;
    this.syncedMs = performance.now();
    log(`Began timeline ${archive.timeline!.number} with ${content} from ${this.address}.`);
  }

  // ---- the stream

  private async receive(batches: StreamBatches): Promise<never> {
    const { archive, link } = this.deps;
    const { promise: failure, reject } = Promise.withResolvers<never>();
    const takeLater = (): void => {
      try {
        this.take(batches);
      } catch (error) {
        reject(error);
      }
    };
    const read = async (): Promise<never> => {
      for (;;) {
        const bytes = await link.read();
        this.ending.signal.throwIfAborted();
        this.receivedMs = archive.now();
        batches.push(bytes);
        if (batches.wantsAck) this.commit(batches);
        else if (batches.pendingBytes >= BATCH_BYTES) this.take(batches);
        else this.timer ??= setTimeout(takeLater, BATCH_MS);
      }
    };
    this.ending.signal.addEventListener('abort', () => clearTimeout(this.timer ?? undefined));
    return Promise.race([read(), failure]);
  }

  private take(batches: StreamBatches): void {
    clearTimeout(this.timer ?? undefined);
    this.timer = null;
    if (batches.pendingBytes > 0) batches.take();
  }

  /** Writes all whole transactions and an empty batch, which records the latest probe. Then syncs and acknowledges. */
  private commit(batches: StreamBatches): void {
    const { archive, link } = this.deps;
    this.take(batches);
    this.receivedMs = archive.now();
    batches.take();
    batches.wantsAck = false;
    archive.sync();
    link.acknowledge(archive.end!.offset);
  }

  private async probe(batches: StreamBatches): Promise<never> {
    const { archive, source, link } = this.deps;
    for (let count = 0, replicaProbes = 0; ; count++) {
      const ms = Date.now();
      const timer = setTimeout(() => link.close('the source does not answer'), PROBE_TIMEOUT_MS);
      const info = await source.info('replication').finally(() => clearTimeout(timer));
      this.ending.signal.throwIfAborted();
      if (archive.isAheadOfClock) throw new BackupError('The clock has gone back');
      if (isMaster(info) && info.get('master_replid') === archive.end!.id)
        this.probes.push({ ms, offset: Number(info.get('master_repl_offset')) });
      if (count % 2 === 0) this.commit(batches);
      if (!isMaster(info) && replicaProbes++ % PROBES_PER_SEARCH === 0) await this.leaveReplica(replicaProbes === 1);
      await pause(PROBE_MS, null, this.ending);
    }
  }

  /** Ends the session if a master can be followed instead. */
  private async leaveReplica(warns: boolean): Promise<void> {
    const { hasMaster, log } = this.deps;
    if (await hasMaster()) throw new BackupError(`${this.address} is not the master`);
    if (warns)
      log(
        'WARNING: The source is a replica, so it cannot show that the archive is complete. Name the master with --also.',
      );
  }

  private passProbes(): void {
    const { archive } = this.deps;
    while (this.probes.length > 0 && this.probes[0].offset <= archive.end!.offset)
      archive.completeMs = Math.max(archive.completeMs, this.probes.shift()!.ms);
  }

  // ---- snapshots and retention

  private async keepUp(): Promise<never> {
    const { archive, options, log, isTransient } = this.deps;
    for (;;) {
      try {
        if (archive.now() - archive.snapshotMs >= options.snapshotMs) await this.addSnapshot();
      } catch (error) {
        if (!(isTransient(error) || isSystemError(error)) || this.ending.signal.aborted) throw error;
        log(`WARNING: A new snapshot has failed, and will be tried again: ${error.message}`);
      }
      await archive.prune(options.keepMs);
      await pause(Math.min(UPKEEP_MS, options.snapshotMs / 4), null, this.ending);
    }
  }

  /**
   * Finishes the open segment, so that a copy of the finished files has the stream before each snapshot. A failure ends
   * the archiver, unlike a failed snapshot: after a failed fsync, the segment may have lost data.
   */
  private finishSegment(): void {
    try {
      this.deps.archive.finishSegment();
    } catch (cause) {
      throw new Error(`A segment of the archive cannot be finished: ${(cause as Error).message}`, { cause });
    }
  }

  private async addSnapshot(): Promise<void> {
    const { archive, source, log } = this.deps;
    const timeline = archive.timeline!.path;
    const temporary = join(timeline, `${TEMPORARY_PREFIX}snapshot.rdb`);
    const link = await openSyncLink(source.endpoint);
    const close = (): void => link.close();
    this.ending.signal.addEventListener('abort', close);
    try {
      this.ending.signal.throwIfAborted();
      const { id, offset } = await link.requestSnapshot();
      const ms = archive.now();
      if (id !== archive.end!.id) throw new BackupError('it belongs to another replication history');
      await receiveSnapshot(link, temporary);
      link.close();
      const content = await verifySnapshot(temporary);
      while (archive.end!.offset < offset) await pause(PROBE_MS, null, this.ending);
      this.finishSegment();
      renameSync(temporary, snapshotPath(timeline, offset, ms));
      systemFiles.syncDirectory(timeline);
      archive.snapshotMs = ms;
      log(`Added a snapshot with ${content}.`);
    } finally {
      this.ending.signal.removeEventListener('abort', close);
      link.close();
      removeQuietly(systemFiles, temporary);
    }
  }
}
