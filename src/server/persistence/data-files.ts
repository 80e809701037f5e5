/**
 * The owner of a running server's data set. It runs on the acceptor, and admits one operation on the files at a time
 * (rule "the files have one owner"). Two would otherwise write manifests that list each other's files.
 *
 * Invariant 1: only code inside `run` replaces, closes or reopens the files. Code that yields to no other task may
 *              also create or remove unlisted files while the state is `idle`.
 */

import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import type { ManifestFile } from '../../storage/files/aof-manifest.ts';
import { readShardManifest, shardDirectory, shardFiles } from '../../storage/files/data-set.ts';
import type { FileRange } from '../../storage/files/replay.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { type JournalMemory, POLICY } from '../../storage/journal/journal-memory.ts';
import { DURABILITY_RULES, rulesText, setRulesText } from '../../storage/shard/rules-text.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { dataSetLocation, type ServerLocation } from './data-directory.ts';
import { isClaimed } from './directory-claim.ts';
import type { PersistenceDeps, Snapshots } from './snapshots.ts';

export const CANNOT_WRITE = 'the AOF cannot be written';
export const POLL_MS = 2;

/** What the owner is doing with the files. README.md describes each state. */
export type FilesState = 'idle' | 'starting' | 'rewriting' | 'switching' | 'renewing' | 'reloading' | 'syncing';

export interface DataFilesDeps extends PersistenceDeps {
  memory: JournalMemory;
  snapshots: Snapshots;
  /** Pauses writes and expiry, as CLIENT PAUSE WRITE does. */
  writePause: { hold(holder: object): Promise<void>; release(holder: object): void };
}

/** Serializes the operations on the data set, and provides what they share. */
export class DataFiles {
  readonly deps: DataFilesDeps;
  readonly control: JournalControl;
  readonly journals: readonly Journal[];
  private current: FilesState = 'idle';

  constructor(deps: DataFilesDeps) {
    const { memory, host } = deps;
    this.deps = deps;
    this.control = new JournalControl(memory);
    this.journals = Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, host.files));
  }

  get state(): FilesState {
    return this.current;
  }

  /**
   * Runs `operation` in `state`, synchronously if the owner is idle. Otherwise waits for the running operation, and
   * stops it if it is a rewrite, which only saves space.
   */
  async run<Result>(state: Exclude<FilesState, 'idle'>, operation: () => Promise<Result>): Promise<Result> {
    const { host, snapshots } = this.deps;
    while (this.current !== 'idle') {
      // A save may follow the rewrite at once, such as the last one of a shutdown, which stops the rewrite itself.
      await snapshots.stop(() => this.current === 'rewriting' && !this.isShuttingDown);
      await host.pause(POLL_MS);
    }
    this.current = state;
    try {
      return await operation();
    } finally {
      this.current = 'idle';
    }
  }

  /** Where the settings put the data set now. CONFIG SET can change `dir` while the journals stay open. */
  get location(): ServerLocation {
    return dataSetLocation(this.deps.settings, this.deps.host);
  }

  /** True if the journals were opened at `location`, and this server still has the lock. Throws system errors. */
  get isClaimed(): boolean {
    return isClaimed(this.deps.access.process, this.location);
  }

  get isShuttingDown(): boolean {
    return (this.deps.access.stateBits() & STATE.shuttingDown) !== 0;
  }

  /** True if changes are journalled. The setting `appendonly` can be ahead of this while CONFIG SET runs. */
  get isOn(): boolean {
    return this.control.policy(0) !== POLICY.none;
  }

  /** True while CONFIG SET writes the first files of the AOF, so that a restart would not find the data. */
  get isTurningOn(): boolean {
    return this.current === 'switching' && !this.journals[0].isRecoverable;
  }

  /** The value of `durability-rule` that is in effect. Only the acceptor changes it, so it needs no latch here. */
  get rules(): string {
    return rulesText(this.deps.access.process, DURABILITY_RULES);
  }

  /** Activates durability rules that the files match. The caller must hold all latches. */
  setRules(text: string): void {
    if (text === this.rules) return;
    setRulesText(this.deps.access.process, DURABILITY_RULES, text);
    this.control.setRulesRequireSync(new DurabilityRules(text).hasSyncingRule);
  }

  /** True if any shard or durability rule has the policy `always`. */
  get syncsAlways(): boolean {
    return this.journals.some(({ policy }) => policy === POLICY.always) || new DurabilityRules(this.rules).hasAlways;
  }

  /** Returns the files in a shard's manifest. While the AOF is on, the last one ends with what has been filed. */
  filesOf(shard: number): FileRange[] {
    const { location } = this;
    const listed = shardFiles(location, shard, readShardManifest(location, shard));
    const ranges = listed.map(({ path }) => ({ path, end: Number.POSITIVE_INFINITY }));
    if (this.isOn) ranges.at(-1)!.end = this.journals[shard].fileBytes();
    return ranges;
  }

  /** Gives up files that no longer match the data. Writes are rejected until JournalRenewal has written new ones. */
  abandonFiles(errno: number): void {
    this.control.reportSyncFailure(0, errno);
    this.control.detachFiles(this.deps.host.files);
    this.control.wakeJournalThread();
  }

  /** Stores the sizes of the data set's files that no longer grow: the bases, and all increments but the last. */
  recordSizes(location: ServerLocation): void {
    const { saves, memory } = this.deps;
    let [baseBytes, incrementBytes] = [0, 0];
    for (let shard = 0; shard < memory.shards; shard++) {
      const sizeOf = ({ name }: ManifestFile): number =>
        location.files.status(`${shardDirectory(location, shard)}/${name}`).size;
      const { base, increments } = readShardManifest(location, shard);
      if (base !== null) baseBytes += sizeOf(base);
      for (const increment of increments.slice(0, -1)) incrementBytes += sizeOf(increment);
    }
    saves[SAVE.baseBytes] = baseBytes;
    saves[SAVE.closedIncrementBytes] = incrementBytes;
  }
}
