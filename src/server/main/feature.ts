/**
 * An optional feature, which the server can be built without. The core accesses features only through this interface,
 * and src/features/list.ts lists them. Declarations are always loaded; `main` and `worker` load the implementation with
 * `import()`, and only if the feature is enabled.
 */

import { CORE_COMMANDS } from '../../commands/command-table.ts';
import { addPort } from '../../config/listeners.ts';
import { addSettingsRules } from '../../config/settings-config.ts';
import type { LoadedSettings } from '../../config/settings-parser.ts';
import { addSettings } from '../../config/settings-table.ts';
import { addCategories } from '../../engine/acl/categories.ts';
import { CommandTable } from '../../engine/api/command.ts';
import { withFeatureCommands } from '../../engine/api/feature-declarations.ts';
import type { FeatureSet } from '../../engine/api/feature-set.ts';
import { addHelp } from '../../engine/api/help-reply.ts';
import { addWrappedRecord } from '../../engine/api/records/dialect-records.ts';
import { addMissingCommands } from '../../engine/api/spec/unknown-commands.ts';
import { addModule } from '../../engine/stats/modules.ts';
import type { Files } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { addDataTypes } from '../../storage/keyspace/data-type-table.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { DataMode } from '../persistence/data-directory.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';
import type { FeatureMemory, FromWorker } from '../threads/thread-messages.ts';
import type { WorkerFeature } from '../worker/worker-part.ts';
import type { Acceptor } from './acceptor.ts';
import type { RecoverableRequests } from './acceptor-failures.ts';
import type { ShutdownHooks } from './shutdown.ts';

export interface Feature extends WorkerFeature {
  /** Initializes the feature on the main thread, before the shared memory is allocated. It may terminate the server. */
  main?(loaded: LoadedSettings, host: Host): Promise<MainStart>;
  /**
   * Called instead of `main` if the feature is disabled. Returns an error message if the directory `dir` contains data
   * that only this feature can read, otherwise null.
   */
  refuseOwnData?(files: Files, dir: string): string | null;
}

/**
 * The result of a feature's early initialization (`Feature.main`), which runs before the shared memory is allocated.
 */
export interface MainStart {
  /** The settings to start with, if the feature has changed some. */
  readonly settings?: LoadedSettings;
  /** The key of the keyspace hash function, if it must be the same as on other nodes. */
  readonly hashKey?: [number, number];
  /** The feature's requirements on how the server shards and persists its data. */
  readonly dataMode?: DataMode;
  /** Allocates the feature's shared memory, which is passed to every thread. */
  createMemory?(shared: SharedMemory): FeatureMemory;
  /** Creates the feature's main-thread component. The acceptor is fully constructed at that point, but not started. */
  createPart(acceptor: Acceptor): MainPart;
}

/** A feature's component on the main thread. Each hook is called for all features, in the order of the feature list. */
export interface MainPart extends ShutdownHooks {
  /** Handlers of the feature's own messages from workers. */
  readonly messages?: Partial<MessageHandlers<FromWorker>>;
  /**
   * The requests whose handlers may throw without terminating the server. Those handlers must reply as their last step.
   */
  readonly recoverable?: RecoverableRequests;
  readonly tasks?: readonly PeriodicTask[];
  readonly durabilityProvider?: DurabilityProvider;
  /** Called when the ports are open and no worker has started. */
  beforeLoad?(): Promise<void>;
  /** Called after the data is loaded, while clients still receive LOADING errors. */
  afterLoad?(): Promise<void>;
  /** Called under all latches, just before commands may run. */
  endLoading?(): void;
  /** Called when commands may run, but new connections may still be queued. */
  beforeAccept?(): Promise<void>;
  /** Called as the last step of startup. */
  afterStart?(): Promise<void>;
  /** Called after CONFIG SET has changed ports or addresses. */
  afterListen?(): Promise<void>;
  /**
   * Called by Raft under all latches, when this server becomes or ceases to be the leader for all data.
   * A server starts as a non-leader. The call with `false` precedes any advance of a durable position past an
   * uncommitted change.
   */
  onLeadChange?(leads: boolean): void;
  /** Called repeatedly by Raft when it urgently needs a snapshot while another snapshot is in progress. */
  onSnapshotDemand?(): void;
  /** Returns false while no worker thread may be terminated. */
  mayEndWorkers?(): boolean;
}

/** A feature component that makes the data durable instead of the AOF. */
export interface DurabilityProvider {
  /** Describes when a write is durable, for the startup log. */
  readonly durability: string;
  /** The error message with which DEBUG RELOAD fails. */
  readonly reloadError: string;
  /** Returns true while the data in memory may lack committed changes. */
  isBehind(): boolean;
  /** Returns true while Raft needs the remaining disk space, so that no RDB file may be saved. */
  isDiskFull(): boolean;
  /**
   * Returns a predicate that becomes true once the current data is committed and is known to include every write
   * acknowledged so far. Call it under all latches while this server is the leader. The predicate is valid only until
   * the next MainPart.onLeadChange.
   */
  beginProof(): () => boolean;
  /** Implements BGREWRITEAOF. Resolves with null on success, or with an error message. */
  compact(): Promise<string | null>;
}

/**
 * The interfaces that features expose to each other on the main thread. Each feature adds an optional member by
 * declaration merging, and sets that member if the feature is enabled.
 */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface MainFeatures {}

/**
 * Registers the settings, ports, data types and commands of `features` in this thread. Call it once, before settings
 * are read.
 */
export function declareFeatures(features: readonly Feature[]): FeatureSet<Feature> {
  for (const feature of features) {
    const { settings, settingsTitle = 'Other features', types = [], aclCategories = [] } = feature;
    if (settings !== undefined) addSettings(settingsTitle, settings);
    addSettingsRules(feature);
    if (feature.port !== undefined) addPort(feature.port);
    if (feature.help !== undefined) addHelp(feature.help);
    if (feature.module !== undefined) addModule(feature.module);
    addDataTypes(types);
    addCategories(aclCategories);
    addMissingCommands(feature.missingCommands ?? []);
    for (const { name, isWrapped } of feature.commands ?? []) if (isWrapped) addWrappedRecord(name);
  }
  return { features, commands: new CommandTable(withFeatureCommands(CORE_COMMANDS, features)) };
}

/** The results of initializing the enabled features, and the settings as modified by them. */
export interface PreparedStart {
  readonly loaded: LoadedSettings;
  readonly commands: CommandTable;
  readonly starts: readonly MainStart[];
  /** The disabled features. */
  readonly unused: readonly Feature[];
}

/**
 * Calls `main` of each enabled feature in order. Each feature receives the settings as modified by the previous ones.
 */
export async function prepareFeatures(
  { features, commands }: FeatureSet<Feature>,
  given: LoadedSettings,
  host: Host,
): Promise<PreparedStart> {
  let loaded = given;
  const starts: MainStart[] = [];
  const unused = features.filter((feature) => !feature.isOn({ flag: (name) => given.values.get(name) === 1 }));
  for (const feature of features) {
    if (feature.main === undefined || unused.includes(feature)) continue;
    const start = await feature.main(loaded, host);
    loaded = start.settings ?? loaded;
    starts.push(start);
  }
  return { loaded, commands, starts, unused };
}
