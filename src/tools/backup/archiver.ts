/** `skein backup --follow`: keeps an archive up to date, across broken links and failovers. */

import { repeat } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { describeAddress } from '../cli/server-link.ts';
import type { Endpoint } from '../migrate/migrate-options.ts';
import { MigrateError, Peer } from '../migrate/peer.ts';
import { BackupError, type SyncLink } from '../transfer/sync-link.ts';
import { makeSyncedDirectory } from '../transfer/verified-file.ts';
import { timeText } from './archive-files.ts';
import { ArchiveSession, type Probe } from './archive-session.ts';
import { ArchiveWriter } from './archive-writer.ts';
import type { FollowOptions } from './backup-options.ts';
import { isMaster, openSyncLink } from './source-snapshot.ts';
import { pauseUnlessAborted, type ToolHost } from './tool-host.ts';

const RETRY_MS = 500;
/** Each timeline costs a snapshot. So the pause doubles, up to this, while timelines last less than this. */
const MAX_RETRY_MS = 300_000;
const CONNECT_TIMEOUT_MS = 5000;
const METRICS_MS = 1000;
/** Refusals that only the operator can resolve. They end the program unless it has already archived something. */
const MISCONFIGURED = /WRONGPASS|NOAUTH|NOPERM|refused AUTH|Unable to AUTH|several regions/;

/** A DamageError is about a snapshot that has just been received. */
const isTransient = (error: unknown): error is Error =>
  [BackupError, MigrateError, DamageError].some((kind) => error instanceof kind);

/**
 * Archives into the absolute path `directory` until `stop` is aborted. Throws BackupError, for
 * example if the disk is full, and DamageError.
 */
export async function keepArchive(
  host: ToolHost,
  sources: readonly Endpoint[],
  directory: string,
  options: FollowOptions,
  stop: AbortSignal,
): Promise<void> {
  makeSyncedDirectory(host.files, directory);
  const claims = new Claims(host.files);
  const inUse = claims.take('archive', directory, 'archive', `Another archiver writes to ${directory}.`);
  if (inUse !== null) throw new BackupError(inUse);
  try {
    await new Archiver(host, sources, directory, options, stop).run();
  } catch (error) {
    throw isSystemError(error) ? new BackupError(`${directory}: ${error.message}`) : error;
  } finally {
    claims.releaseAll();
  }
}

class Archiver {
  private readonly host: ToolHost;
  private readonly sources: readonly Endpoint[];
  private readonly archive: ArchiveWriter;
  private readonly options: FollowOptions;
  private readonly stop: AbortSignal;
  private session: ArchiveSession | null = null;
  private link: SyncLink | null = null;
  private readonly reached: { probe: Probe | null } = { probe: null };
  /** The server that the current attempt uses, for its warnings. */
  private address = '';
  private hasStreamed = false;
  /** The number of consecutive timelines that have ended early. */
  private shortTimelines = 0;
  /** The messages since the stream last began. A message that repeats with each attempt is logged once. */
  private readonly logged = new Set<string>();

  private readonly log = (text: string): void => this.host.say(`${timeText(this.host.realClock.wallMs())} ${text}`);

  constructor(
    host: ToolHost,
    sources: readonly Endpoint[],
    directory: string,
    options: FollowOptions,
    stop: AbortSignal,
  ) {
    this.host = host;
    this.sources = sources;
    this.archive = new ArchiveWriter(host, directory, options.segmentMs, this.log);
    this.options = options;
    this.stop = stop;
    stop.addEventListener('abort', () => this.link?.close());
  }

  async run(): Promise<void> {
    // Prune first, because the disk may be full.
    await this.archive.prune(this.options.keepMs);
    this.writeMetrics();
    const timer = repeat(this.host, METRICS_MS, () => this.tryWriteMetrics());
    try {
      while (!this.stop.aborted) await this.followOnce().catch((error) => this.recover(error));
    } finally {
      timer.close();
    }
    this.log('Stopped.');
  }

  private async followOnce(): Promise<void> {
    const { host, archive, options, log } = this;
    if (archive.isAheadOfClock) archive.followClock();
    // If no server can be used, the error is that of the first.
    this.address = describeAddress(this.sources[0]);
    const askedMs = host.realClock.wallMs();
    const source = await chooseSource(host, this.sources, archive.end?.id);
    this.address = describeAddress(source.endpoint);
    try {
      for (const warning of await warningsAbout(source)) this.warnOnce(`${this.address}: ${warning}`);
      const link = (this.link = await openSyncLink(host, source.endpoint));
      if (this.stop.aborted) return;
      this.session = new ArchiveSession({
        host,
        reached: this.reached,
        archive,
        source,
        askedMs,
        link,
        options,
        log,
        isTransient,
        hasMaster: this.hasMaster,
      });
      await this.session.run();
    } finally {
      source.close();
      this.link?.close();
    }
  }

  private readonly hasMaster = async (): Promise<boolean> => {
    const best = await chooseSource(this.host, this.sources);
    best.close();
    return isMaster(best.facts);
  };

  private async recover(error: unknown): Promise<void> {
    if (!isTransient(error)) throw error;
    this.archive.finishSegment();
    if (this.session?.isStreaming) {
      this.hasStreamed = true;
      this.logged.clear();
    }
    const syncedMs = this.session?.syncedMs ?? null;
    if (syncedMs !== null)
      this.shortTimelines = this.host.realClock.uptimeMs() - syncedMs < MAX_RETRY_MS ? this.shortTimelines + 1 : 0;
    this.session = null;
    if (this.stop.aborted) return;
    if (!this.hasStreamed && MISCONFIGURED.test(error.message)) throw error;
    this.warnOnce(`${this.address}: ${error.message.replace(/\.$/, '')}. Trying again.`);
    const retryMs = syncedMs === null ? RETRY_MS : RETRY_MS * 2 ** Math.max(this.shortTimelines - 1, 0);
    // Aborting only ends the pause.
    await pauseUnlessAborted(this.host, Math.min(retryMs, MAX_RETRY_MS), this.stop).catch(() => {});
  }

  private warnOnce(text: string): void {
    if (!this.logged.has(text)) this.log(`WARNING: ${text}`);
    this.logged.add(text);
  }

  private tryWriteMetrics(): void {
    try {
      this.writeMetrics();
    } catch (error) {
      this.warnOnce(`The metrics cannot be written: ${(error as Error).message}`);
    }
  }

  /** Replaces the file for the textfile collector of Prometheus's node exporter. */
  private writeMetrics(): void {
    const { host, archive, options } = this;
    if (options.metricsFile === null) return;
    const gauges: [name: string, help: string, value: number][] = [
      ['complete_timestamp_seconds', 'The archive has all writes before this time.', archive.completeMs / 1000],
      ['snapshot_timestamp_seconds', 'The time of the newest snapshot.', archive.snapshotMs / 1000],
      ['streaming', 'Whether the archiver receives the stream.', Number(this.session?.isStreaming === true)],
      ['timeline', 'The number of the newest timeline. Each increase is a gap.', archive.timeline?.number ?? 0],
    ];
    const lines = gauges.map(([end, help, value]) => {
      const name = `skein_archive_${end}`;
      return `# HELP ${name} ${help}\n# TYPE ${name} gauge\n${name} ${value}\n`;
    });
    host.files.writeText(`${options.metricsFile}.new`, lines.join(''), 'w');
    host.files.rename(`${options.metricsFile}.new`, options.metricsFile);
  }
}

/**
 * Connects to the best of the servers: a master before a replica, and among those one that has the history `id`.
 * Throws the first server's error if none can be reached.
 */
export async function chooseSource(host: ToolHost, sources: readonly Endpoint[], id?: string): Promise<Peer> {
  const results = await Promise.allSettled(sources.map((source) => openInTime(host, source)));
  const peers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  if (peers.length === 0) throw (results[0] as PromiseRejectedResult).reason;
  const rank = ({ facts }: Peer): number =>
    (isMaster(facts) ? 4 : facts.get('master_link_status') === 'up' ? 2 : 0) +
    Number(facts.get('master_replid') === id || facts.get('master_replid2') === id);
  const [best, ...others] = peers.sort((a, b) => rank(b) - rank(a));
  for (const other of others) other.close();
  return best;
}

function openInTime(host: ToolHost, source: Endpoint): Promise<Peer> {
  const opened = Peer.open('source', source, [source.password], host);
  return new Promise((resolve, reject) => {
    const timer = host.after(CONNECT_TIMEOUT_MS, () => {
      reject(new BackupError(`The source at ${describeAddress(source)} does not answer`));
      opened.then((peer) => peer.close(), reject);
    });
    opened.then(resolve, reject).finally(() => timer.close());
  });
}

async function warningsAbout(source: Peer): Promise<string[]> {
  const warnings: string[] = [];
  if (!source.isSkein) {
    const needed = Number(await source.setting('min-replicas-to-write'));
    const uses = `WAIT, ${needed > 0 ? `min-replicas-to-write (now ${needed}), ` : 'min-replicas-to-write, '}`;
    warnings.push(`The source counts the archiver as a replica for ${uses}and FAILOVER without TO.`);
  }
  if (source.facts.get('cluster_enabled') === '1' && (await source.setting('cluster-enabled')) !== 'no')
    warnings.push('The archive has only the slots of one master. Each master needs its own archive.');
  return warnings;
}
