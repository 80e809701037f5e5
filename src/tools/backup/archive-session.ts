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

import { dirname, join } from 'node:path';
import { removeQuietly } from '../../env/files.ts';
import { repeat, type Timer } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import { COMMANDS } from '../../features/list.ts';
import type { PsyncReply } from '../../features/replication/psync-client.ts';
import type { Args } from '../../resp/args.ts';
import { redisVersionOf } from '../../storage/keyspace/rdb/dialects.ts';
import { describeAddress } from '../cli/server-link.ts';
import { counted } from '../migrate/migrate-screen.ts';
import type { Peer } from '../migrate/peer.ts';
import { BackupError, type SyncLink } from '../transfer/sync-link.ts';
import { TEMPORARY_PREFIX } from '../transfer/verified-file.ts';
import { type InfoFields, infoFields } from '../tune/server-questions.ts';
import { snapshotPath } from './archive-files.ts';
import { MAX_OBSTACLES } from './archive-survey.ts';
import type { ArchiveWriter } from './archive-writer.ts';
import { type FollowOptions, shellWord } from './backup-options.ts';
import type { Records } from './segment-file.ts';
import {
  contentText,
  isMaster,
  isOlderThan,
  openSyncLink,
  receiveSnapshot,
  verifySnapshot,
} from './source-snapshot.ts';
import { StreamBatches } from './stream-batches.ts';
import { commandOf, obstacleIn } from './stream-records.ts';
import { isFarFewer } from './timeline-breaks.ts';
import { pauseUnlessAborted, type ToolHost } from './tool-host.ts';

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
/** No record creates a key with fewer bytes of the stream than this, which is an empty bulk string. */
const MIN_BYTES_PER_KEY = 6;

/** What the source had at a Unix time in ms. */
export interface Probe {
  readonly ms: number;
  readonly offset: number;
  readonly keys: number;
}

export interface SessionDeps {
  readonly host: ToolHost;
  /** The last probe that the current timeline has reached. It outlives the session. */
  readonly reached: { probe: Probe | null };
  readonly archive: ArchiveWriter;
  readonly source: Peer;
  /** A Unix time in ms before the source was asked for its `facts`. They are the first probe. */
  readonly askedMs: number;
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
  private readonly probes: Probe[] = [];
  /** Why records that this session has warned of cannot be restored. */
  private readonly obstacles = new Set<string>();
  private readonly address: string;
  private receivedMs = 0;
  private timer: Timer | null = null;

  constructor(deps: SessionDeps) {
    this.deps = deps;
    this.address = describeAddress(deps.source.endpoint);
  }

  private readonly warn = (text: string): void => this.deps.log(`WARNING: ${this.address}: ${text}`);

  private readonly pause = (ms: number): Promise<void> => pauseUnlessAborted(this.deps.host, ms, this.ending.signal);

  /** Runs until the connection fails or is closed, and throws the cause. */
  async run(): Promise<never> {
    const { archive, link, source } = this.deps;
    await this.synchronize();
    this.isStreaming = true;
    this.receivedMs = archive.now();
    const append = (records: Records): void => {
      this.passProbes();
      archive.append(records, this.receivedMs);
    };
    const batches = new StreamBatches(archive.end!.db, append, (record) => this.inspect(record));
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

  private async beginTimeline({ id, offset }: PsyncReply, redisVersion: number): Promise<void> {
    const { host, archive, link, source, askedMs, log, reached } = this.deps;
    const [ms, { end, completeMs, timeline: earlier }, { probe }] = [archive.now(), archive, reached];
    const maxKeys = end && probe && probe.keys + Math.ceil((end.offset - probe.offset) / MIN_BYTES_PER_KEY);
    const forkOffset = Number(source.facts.get('second_repl_offset')) - 1;
    const hasForked = end !== null && source.facts.get('master_replid2') === end.id && forkOffset < end.offset;
    const start = {
      ms,
      offset,
      source: this.address,
      databases: Number(await source.setting('databases')) || null,
      keys: undefined as number | undefined,
      previous: end === null ? null : { offset: end.offset, ms: completeMs, maxKeys: maxKeys ?? undefined },
      discardedFrom: hasForked ? forkOffset : null,
    };
    if (earlier !== null) this.warn('The source cannot continue the archive, so the archive has a gap.');
    if (hasForked) this.warn(`A failover has discarded the last ${end.offset - forkOffset} bytes of the stream.`);
    await archive.beginTimeline(start, { id, offset, redisVersion }, async (path) => {
      await receiveSnapshot(host, link, path);
      const timer = repeat(host, KEEP_ALIVE_MS, () => link.keepAlive());
      start.keys = (await verifySnapshot(host, path, this.warn).finally(() => timer.close())) ?? undefined;
    });
    reached.probe = null;
    // The snapshot can be much older than `ms`, because its announcement may have been delayed.
    if (isMaster(source.facts) && !isOlderThan(source.facts, { id, offset })) archive.completeMs = askedMs;
    this.syncedMs = host.realClock.uptimeMs();
    log(`Began timeline ${archive.timeline!.number} with ${contentText(start.keys ?? null)} from ${this.address}.`);
    if (earlier === null) return;
    const command = `skein restore ${shellWord(dirname(earlier.path))} --timeline ${earlier.number} --dir DIRECTORY`;
    if (probe === null || !isFarFewer(start.keys ?? probe.keys, probe.keys))
      return log(`To restore the state before the gap: ${command}`);
    this.warn(
      `The new timeline does not continue timeline ${earlier.number}: the source had ${counted(probe.keys, 'keys')}, ` +
        `and has ${contentText(start.keys!)}. To restore the earlier state: ${command}`,
    );
  }

  // ---- the stream

  private async receive(batches: StreamBatches): Promise<never> {
    const { host, archive, link } = this.deps;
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
        else this.timer ??= host.after(BATCH_MS, takeLater);
      }
    };
    this.ending.signal.addEventListener('abort', () => this.timer?.close());
    return Promise.race([read(), failure]);
  }

  private inspect(record: Args): void {
    const { obstacles } = this;
    const obstacle = obstacleIn(commandOf(COMMANDS, record), record);
    if (obstacle === null || obstacles.has(obstacle) || obstacles.size === MAX_OBSTACLES) return;
    obstacles.add(obstacle);
    this.warn(`A record cannot be restored, nor can the times from it to the next snapshot: ${obstacle}.`);
  }

  private take(batches: StreamBatches): void {
    this.timer?.close();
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
    const { host, archive, source, link } = this.deps;
    for (let count = 0, replicaProbes = 0; ; count++) {
      const ms = host.realClock.wallMs();
      const timer = host.after(PROBE_TIMEOUT_MS, () => link.close('the source does not answer'));
      const { text } = await source.ask('INFO', 'replication', 'keyspace').finally(() => timer.close());
      const info = infoFields(text);
      this.ending.signal.throwIfAborted();
      if (archive.isAheadOfClock) throw new BackupError('The clock has gone back');
      if (isMaster(info) && info.get('master_replid') === archive.end!.id)
        this.probes.push({ ms, offset: Number(info.get('master_repl_offset')), keys: keysIn(info) });
      if (count % 2 === 0) this.commit(batches);
      if (!isMaster(info) && replicaProbes++ % PROBES_PER_SEARCH === 0) await this.leaveReplica(replicaProbes === 1);
      await this.pause(PROBE_MS);
    }
  }

  /** Ends the session if a master can be followed instead. */
  private async leaveReplica(warns: boolean): Promise<void> {
    if (await this.deps.hasMaster()) throw new BackupError('The source is not the master');
    if (warns)
      this.warn(
        'The source is a replica, so it cannot show that the archive is complete. Name the master with --also.',
      );
  }

  private passProbes(): void {
    const { archive, reached } = this.deps;
    while (this.probes.length > 0 && this.probes[0].offset <= archive.end!.offset) {
      reached.probe = this.probes.shift()!;
      archive.completeMs = Math.max(archive.completeMs, reached.probe.ms);
    }
  }

  // ---- snapshots and retention

  private async keepUp(): Promise<never> {
    const { archive, options, isTransient } = this.deps;
    for (;;) {
      try {
        if (archive.now() - archive.snapshotMs >= options.snapshotMs) await this.addSnapshot();
      } catch (error) {
        if (!(isTransient(error) || isSystemError(error)) || this.ending.signal.aborted) throw error;
        this.warn(`A new snapshot has failed, and will be tried again: ${error.message}`);
      }
      await archive.prune(options.keepMs);
      await this.pause(Math.min(UPKEEP_MS, options.snapshotMs / 4));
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
    const { host, archive, source, log } = this.deps;
    const timeline = archive.timeline!.path;
    const temporary = join(timeline, `${TEMPORARY_PREFIX}snapshot.rdb`);
    const link = await openSyncLink(host, source.endpoint);
    const close = (): void => link.close();
    this.ending.signal.addEventListener('abort', close);
    try {
      this.ending.signal.throwIfAborted();
      const { id, offset } = await link.requestSnapshot();
      const ms = archive.now();
      if (id !== archive.end!.id) throw new BackupError('it belongs to another replication history');
      await receiveSnapshot(host, link, temporary);
      link.close();
      const content = contentText(await verifySnapshot(host, temporary, this.warn));
      while (archive.end!.offset < offset) await this.pause(PROBE_MS);
      this.finishSegment();
      host.files.rename(temporary, snapshotPath(timeline, offset, ms));
      host.files.syncDirectory(timeline);
      archive.snapshotMs = ms;
      this.obstacles.clear();
      log(`Added a snapshot with ${content}.`);
    } finally {
      this.ending.signal.removeEventListener('abort', close);
      link.close();
      removeQuietly(host.files, temporary);
    }
  }
}

function keysIn(info: InfoFields): number {
  let keys = 0;
  for (const [name, value] of info) if (/^db\d+$/.test(name)) keys += Number(/keys=(\d+)/.exec(value)?.[1]);
  return keys;
}
