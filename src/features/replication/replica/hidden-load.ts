/**
 * On the acceptor: coordinates the workers that load the master's snapshot into the hidden databases
 * (src/features/replication/replica/sync-load.ts).
 */

import { BroadcastPipe } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { type FileSystem, statusIfExists } from '../../../env/file-system.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { sumOfLoads } from '../../../server/persistence/loading/load-requests.ts';
import { loadingWorkers } from '../../../server/persistence/loading/load-shares.ts';
import type { LoadShare } from '../../../server/threads/thread-messages.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { UNSUMMED } from '../../../storage/files/rdb/rdb-input.ts';
import { beginShardLoad } from '../../../storage/shard/load-progress.ts';
import type { SyncLoaded, SyncSource } from '../sync-messages.ts';

/**
 * Loads the snapshot on the workers. Resolves with the outcome only after all workers have stopped loading, even if one
 * of them failed.
 */
export async function loadHidden(acceptor: Acceptor, source: SyncSource): Promise<SyncLoaded> {
  // The size of a streamed snapshot is unknown, so estimate it as the size of the data that it replaces.
  await acceptor.pool.prepareLoad(() =>
    typeof source === 'string' ? fileBytes(acceptor.host.files, source) : acceptor.access.liveBytes(),
  );
  const of = loadingWorkers(acceptor.access);
  // The pipe was created with a reader for every possible worker. Remove the readers that do not take part in this
  // load.
  if (typeof source !== 'string') new BroadcastPipe(source).removeAll(of);
  const outcomes = await Promise.all(Array.from({ length: of }, (_, part) => loadBy(acceptor, source, { part, of })));
  const failures = outcomes.filter((outcome) => 'errorText' in outcome);
  if (failures.length > 0) return failures.find(({ cause }) => cause !== 'cut') ?? failures[0];
  const parts = outcomes.filter((outcome) => 'loaded' in outcome);
  try {
    const loaded = sumOfLoads(
      'The snapshot of the master',
      parts.map((part) => part.loaded),
      acceptor.log,
    );
    const db = missingDatabase(acceptor, loaded.streamDb);
    if (db < 0) return { loaded, libraries: parts[0].libraries };
    return {
      errorText: `the master uses database ${db}, which this server does not have`,
      cause: 'unsupported',
    };
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    return { errorText: error.message, cause: 'other' };
  }
}

function fileBytes(files: FileSystem, path: string): number {
  return statusIfExists(files, path)?.size ?? 0;
}

/**
 * Returns a database that the snapshot uses but that clients cannot select here, or -1. A Valkey cluster can have
 * several databases, whereas Skein's cluster mode supports only database 0.
 */
function missingDatabase({ access, memory }: Acceptor, streamDb: number): number {
  const { databases, hasSlotIndex } = memory.shared;
  if (streamDb >= databases) return streamDb;
  if (!hasSlotIndex) return -1;
  // No thread changes the hidden databases now, so they can be counted without latches.
  for (let db = 1; db < databases; db++) if (access.spaces.some((ks) => ks.count(databases + db) > 0)) return db;
  return -1;
}

async function loadBy(acceptor: Acceptor, source: SyncSource, share: LoadShare): Promise<SyncLoaded> {
  const { host, settings, supervisor, access } = acceptor;
  const worker = share.part;
  const bytes = typeof source === 'string' ? fileBytes(host.files, source) : 0;
  beginShardLoad(access.headers[worker], host.clock.monotonicMs(), bytes);
  const sumShare = settings.flag('rdbchecksum') ? share : UNSUMMED;
  const freesFirst = !settings.flag('replica-lazy-flush');
  const done = supervisor.next(worker, 'sync-loaded');
  supervisor.send(worker, { kind: 'load-sync', source, share, sumShare, freesFirst });
  const { outcome } = await done;
  if ('errorText' in outcome && typeof source !== 'string') {
    // Abort the pipe for all readers. Otherwise the failed reader would keep it full, and the other workers would wait
    // forever.
    new BroadcastPipe(source).removeAll();
    access.wakeWorkers();
  }
  return outcome;
}
