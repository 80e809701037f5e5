/**
 * The side effects of CONFIG SET beyond storing the new value. Settings that are only read on use need no entry here.
 */

import { servesTls } from '../../config/listeners.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { Users } from '../../engine/acl/users.ts';
import { setHistoryRules } from '../../engine/api/rules/history-rules.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import type { Host } from '../../env/host.ts';
import type { JournalControl } from '../../storage/journal/journal-control.ts';
import { followPolicies } from '../../storage/journal/journal-policies.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { TLS_MATERIAL } from '../net/tls/tls-material.ts';
import { TLS_REFUSED, type TlsStore, updateTls } from '../net/tls/tls-store.ts';
import { hasNoDirectory } from '../persistence/data-directory.ts';
import { switchMemoryRules } from '../persistence/memory-rule-switch.ts';
import { isSnapshotClaimed } from '../persistence/snapshots.ts';
import { underAllLatches } from '../threads/all-latches.ts';
import { maxClients } from '../threads/open-files.ts';
import { setDefaultPassword } from '../threads/user-settings.ts';
import { wantedWorkers } from '../threads/worker-count.ts';
import type { WorkerPart } from './worker-part.ts';

export interface SettingsTargets {
  host: Host;
  users: Users;
  settings: SettingsStore;
  access: ShardAccess;
  maxWorkers: number;
  journal: JournalControl;
  /** The snapshot state in shared memory, indexed by the SAVE constants. */
  saves: Float64Array;
  /** Returns the number of open connections. */
  clients: () => number;
  tls: TlsStore;
  log: (text: string) => void;
  featureParts: readonly WorkerPart[];
  /** Asks the acceptor to claim (lock) the RDB file `name` in `parent`. Returns null, or an error message. */
  claimSnapshot: (parent: string, name: string) => string | null;
}

/**
 * The side effect of each setting, called after the new value is stored. Each returns null on success, or an error
 * message.
 */
const EFFECTS: Readonly<Record<string, (targets: SettingsTargets) => string | null>> = {
  maxclients: checkClients,
  workers: checkWorkers,
  appendfsync: applyPolicies,
  'shard-appendfsync': applyPolicies,
  'history-rule': ({ settings, access, host }) => {
    underAllLatches(access, () => setHistoryRules(access.process, settings.text('history-rule'), host.clock.wallMs()));
    return null;
  },
  'memory-rule': ({ settings, access }) => {
    switchMemoryRules(access, settings.text('memory-rule'));
    return null;
  },
  save: lockRdbFile,
  dir: lockRdbFile,
  dbfilename: lockRdbFile,
  requirepass: ({ users, settings }) => {
    setDefaultPassword(users, settings.text('requirepass'));
    return null;
  },
  ...Object.fromEntries(TLS_MATERIAL.map((name) => [name, configureTls])),
};

/** Applies changed settings. Returns null, or the first error. */
export function applySettings(names: readonly string[], targets: SettingsTargets): string | null {
  for (const name of names) {
    const errorText = EFFECTS[name]?.(targets) ?? null;
    if (errorText !== null) return errorText;
    for (const { onSetting } of targets.featureParts) {
      const error = onSetting?.[name as SettingName]?.() ?? null;
      if (error !== null) return error;
    }
  }
  return null;
}

/** Locks the RDB file, because FLUSHALL cannot wait for that. A failure is reported by the next save. */
function lockRdbFile({ settings, saves, claimSnapshot }: SettingsTargets): null {
  const isNeeded = settings.text('save') !== '' && !hasNoDirectory(settings) && !isSnapshotClaimed(saves, settings);
  // A running save needs the lock that it has. `DirectoryWatch` moves the lock afterwards.
  if (isNeeded && saves[SAVE.begunMs] === 0) claimSnapshot(settings.path('dir'), settings.path('dbfilename'));
  return null;
}

function configureTls({ settings, tls, log }: SettingsTargets): string | null {
  // Without a TLS port, nothing uses the material yet.
  if (!servesTls(settings)) return null;
  const errorText = updateTls(settings, tls);
  if (errorText === null) return null;
  log(errorText);
  return TLS_REFUSED;
}

/** Returns the number of workers that the setting `workers` allows but that are not running. */
function laterWorkers({ host, settings, access, maxWorkers }: SettingsTargets): number {
  const wanted = wantedWorkers(settings.number('workers'), maxWorkers, host.machine.cores);
  return wanted - access.owners.running().filter((worker) => worker < wanted).length;
}

function checkClients(targets: SettingsTargets): string | null {
  const { host, settings, journal, clients } = targets;
  const max = maxClients(host.machine, clients(), journal.shards, laterWorkers(targets));
  if (settings.number('maxclients') <= max) return null;
  return `The operating system is not able to handle the specified number of clients, try with ${max}`;
}

/**
 * Only validates the new number of workers. The acceptor starts and terminates the threads
 * (src/server/main/worker-pool.ts).
 */
function checkWorkers(targets: SettingsTargets): string | null {
  const { host, settings, journal, clients, maxWorkers } = targets;
  const wanted = wantedWorkers(settings.number('workers'), maxWorkers, host.machine.cores);
  if (wanted > maxWorkers) return `this server was started with max-workers ${maxWorkers}`;
  const added = laterWorkers(targets);
  if (added === 0) return null;
  const max = maxClients(host.machine, clients(), journal.shards, added);
  if (settings.number('maxclients') <= max) return null;
  return `more threads need more open files than the system allows, try with maxclients ${Math.max(max, 1)}`;
}

function applyPolicies({ settings, access, journal }: SettingsTargets): null {
  underAllLatches(access, () => followPolicies(settings, journal));
  return null;
}
