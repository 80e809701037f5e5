/**
 * A feature: something that the server can be built without. The core knows features only by this interface, and
 * src/features/list.ts names them. Declarations are loaded always; `main` and `worker` load their code with `import()`,
 * and only if the feature is on.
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
  /** Called on the main thread before the shared memory exists. It may end the server. */
  main?(loaded: LoadedSettings, host: Host): Promise<MainStart>;
  /**
   * Called in place of `main` if the feature is off. Returns an error if the directory `dir` has data that only it
   * reads.
   */
  refuseOwnData?(dir: string): string | null;
}

/** What a feature has found out before the shared memory exists. */
export interface MainStart {
  /** The settings to start with, if the feature has changed some. */
  readonly settings?: LoadedSettings;
  /** The key of the keyspace hash, if it must agree with that of other nodes. */
  readonly hashKey?: [number, number];
  /** How the server must hold its data for this feature. */
  readonly dataMode?: DataMode;
  /** Creates the feature's shared memory, which every thread gets. */
  createMemory?(shared: SharedMemory): FeatureMemory;
  /** Creates the feature's part. The acceptor is complete by then, but has not started. */
  createPart(acceptor: Acceptor): MainPart;
}

/** What a feature adds to the main thread. Each hook is called for all features, in the order of their list. */
export interface MainPart extends ShutdownHooks {
  /** Handlers of the feature's own messages from workers. */
  readonly messages?: Partial<MessageHandlers<FromWorker>>;
  /** The requests whose handlers may throw without ending the server. They must answer as their last step. */
  readonly recoverable?: RecoverableRequests;
  readonly tasks?: readonly PeriodicTask[];
  readonly dataKeeper?: DataKeeper;
  /** Called when the ports are open and no worker has started. */
  beforeLoad?(): Promise<void>;
  /** Called when the data is loaded, while clients still get LOADING. */
  afterLoad?(): Promise<void>;
  /** Called under all latches, just before commands may run. */
  endLoading?(): void;
  /** Called when commands may run, but new connections may still be waiting. */
  beforeAccept?(): Promise<void>;
  /** Called as the last step of the start. */
  afterStart?(): Promise<void>;
  /** Called after CONFIG SET has changed ports or addresses. */
  afterListen?(): Promise<void>;
  /**
   * Called by a DataKeeper under all latches, when this server begins or stops to decide about all data. At the start
   * it does not. The call with false comes before any durable position moves past a change that is not committed.
   */
  onLeadChange?(leads: boolean): void;
  /** Called again and again by a DataKeeper that urgently needs a snapshot while another one runs. */
  onSnapshotDemand?(): void;
  /** Returns false while no worker may end. */
  mayEndWorkers?(): boolean;
}

/** Keeps the data durable in place of the journal files. */
export interface DataKeeper {
  /** Says in the log of the start when a write is safe. */
  readonly durability: string;
  /** The error of DEBUG RELOAD. */
  readonly reloadError: string;
  /** Returns true while memory may lack committed data. */
  isBehind(): boolean;
  /** Returns true while the keeper needs what is left of the disk, so that no RDB file may be saved. */
  isDiskFull(): boolean;
  /**
   * Returns a test that becomes true when the present data is committed, and lacks no write that was acknowledged so
   * far. Call it under all latches while this server leads. The test is valid only until MainPart.onLeadChange.
   */
  beginProof(): () => boolean;
  /** Does what BGREWRITEAOF asks for. Resolves with null, or why it failed. */
  compact(): Promise<string | null>;
}

/**
 * What the features of the main thread see of each other. Each adds an optional member by declaration merging, and sets
 * it if it is on.
 */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface MainFeatures {}

/** Registers what `features` declare in this thread. Call it once, before settings are read. */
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

/** What the features that are on have found out, and the settings after their changes. */
export interface PreparedStart {
  readonly loaded: LoadedSettings;
  readonly commands: CommandTable;
  readonly starts: readonly MainStart[];
  /** The features that are off. */
  readonly unused: readonly Feature[];
}

/** Calls `main` of the features that are on. */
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
