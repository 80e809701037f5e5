/** Implements DEBUG RELOAD and DEBUG LOADAOF: removes all keys from memory and replays the journal files. */

import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import { readDataSet } from '../../storage/files/data-set.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { SHARD_F64, STATE } from '../../storage/shard/shared-memory.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { STOPPED } from '../threads/background-tasks.ts';
import type { ReplayRequest } from '../threads/thread-messages.ts';
import { hasNoDirectory } from './data-directory.ts';
import { CANNOT_WRITE, type DataFiles, POLL_MS } from './data-files.ts';
import { AOF_DIRECTORY_CHANGED, claimsOf } from './directory-claim.ts';
import { writeOutJournals } from './journal-write-out.ts';
import { type Loaders, replayShards } from './loading/load-requests.ts';
import { followMemoryRules } from './memory-rule-switch.ts';
import { NewDataSet } from './new-data-set.ts';

export interface ReloadDeps extends Loaders {
  dataFiles: DataFiles;
  /** Returns false once a shutdown has begun. */
  isWanted: () => boolean;
  /** The stream of changes, which is open while this server shares its history with other servers. */
  stream: { readonly isOpen: boolean };
  /** True for DEBUG LOADAOF. */
  loadsAof: boolean;
}

/**
 * Reloads the data. Returns null on success, or an error message. If the journal is disabled, DEBUG RELOAD writes
 * the bases of a new data set and removes them afterwards, and DEBUG LOADAOF loads the data set that
 * BGREWRITEAOF wrote, if there is one.
 */
export function reloadJournals(deps: ReloadDeps): Promise<string | null> {
  const { access, dataFiles } = deps;
  const setLoading = (on: boolean): Promise<void> =>
    underAllLatchesSoon(access, () => {
      followMemoryRules(access, on ? '' : dataFiles.deps.settings.text('memory-rule'));
      access.setState(STATE.loading, on);
    });
  return dataFiles.run('reloading', async () => {
    // Clients are still served while a running snapshot delays the temporary files.
    while (!dataFiles.isOn && dataFiles.deps.snapshots.running) await deps.host.pause(POLL_MS);
    if (!deps.isWanted()) return STOPPED;
    await setLoading(true);
    const errorText = await reload(deps);
    await setLoading(false);
    return errorText;
  });
}

async function reload(deps: ReloadDeps): Promise<string | null> {
  const { host, access, loadsAof, dataFiles } = deps;
  const { settings, memory } = dataFiles.deps;
  const { isOn, location: home } = dataFiles;
  if (isOn && deps.stream.isOpen && new DurabilityRules(dataFiles.rules).hasNone)
    return 'the AOF lacks the keys with the durability rule none, so a reload would drop keys that other servers keep';
  if (!isOn && !hasNoDirectory(settings)) {
    const inUse = claimsOf(host).attempt('journal', home.parent, settings.path('appenddirname'));
    if (inUse !== null) return inUse;
  }
  const written = !isOn && loadsAof ? readDataSet(home) : null;
  if (isOn && !dataFiles.isClaimed) return AOF_DIRECTORY_CHANGED;
  if (written !== null && written.shards !== memory.shards)
    return `the data set on disk has ${written.shards} shards, but this server has ${memory.shards}`;
  if (written !== null && (written.isStriped === true) !== memory.isStriped)
    return 'the data set on disk assigns slots to shards differently from this server';
  const replay = async (files: readonly ReplayRequest[]): Promise<void> => {
    await empty(access);
    await replayShards(files, deps);
  };
  if (!isOn && written === null) {
    // These files include the keys whose durability rule is `none`.
    const temporary = new NewDataSet(dataFiles, { staysOff: true, rules: '', isWanted: () => true });
    return temporary.withBases((paths) =>
      replay(paths.map((path, shard) => ({ shard, files: [{ path, end: Number.POSITIVE_INFINITY }] }))),
    );
  }
  // Memory is cleared next, so all published records must be in the files first.
  if (isOn && !(dataFiles.control.hasFiles && writeOutJournals(host, memory))) return CANNOT_WRITE;
  await replay(currentFiles(dataFiles));
  return null;
}

/**
 * Replaces the in-memory data with the contents of the open journals' files. The caller must be inside `DataFiles.run`,
 * and have set STATE.loading.
 */
export async function replayOpenJournals(dataFiles: DataFiles, loaders: Loaders): Promise<void> {
  if (!writeOutJournals(loaders.host, dataFiles.deps.memory))
    loaders.log.line('warning', 'The AOF cannot be written, so the latest changes are missing from the reloaded data');
  const files = currentFiles(dataFiles);
  await empty(loaders.access);
  await replayShards(files, loaders);
}

/** Removes all keys of all databases. */
async function empty(access: ShardAccess): Promise<void> {
  await underAllLatchesSoon(access, () => {
    for (const versions of access.versions) versions.reset();
    access.renewGeneration();
    for (const space of access.spaces) for (let db = 0; db < space.rootCount; db++) space.flush(db);
    // Resets the shard's time, because records are replayed at time 0 and a shard's time otherwise never decreases.
    for (const header of access.headers) header.f64[SHARD_F64.newestMs] = 0;
  });
}

function currentFiles(dataFiles: DataFiles): ReplayRequest[] {
  return dataFiles.journals.map((_, shard) => ({ shard, files: dataFiles.filesOf(shard) }));
}
