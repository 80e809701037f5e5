/**
 * The acceptor's part of the state machine: changes the modes of regions, and loads and saves their shards.
 *
 *   loading ──► following ──► leading ◄──► paused
 *      ▲            ▲            │            │
 *      └────────────┴──────── deposed ◄───────┘
 *
 * Invariant 1: a region stays `deposed` until every worker has ended all waits of replies and blocked clients.
 *              Only then do its durable positions skip the uncommitted records
 *              (rule "a deposed leader answers exactly").
 */
import { basename, dirname } from 'node:path';
import { DurabilityRules } from '../../../engine/api/rules/durability-rules.ts';
import { isSystemError } from '../../../env/thrown.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { loadRdbFile } from '../../../server/persistence/loading/load-requests.ts';
import { recountByRules } from '../../../server/persistence/memory-rule-switch.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { RunningScripts } from '../../../server/threads/running-scripts.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { DataSetError } from '../../../storage/files/data-set.ts';
import { Journal } from '../../../storage/journal/journal.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { OPEN_PARTS, SHARD, STATE } from '../../../storage/shard/shared-memory.ts';
import { MODE, SharedRaftState, type SharedRegionState } from '../raft-memory.ts';
import type { DataPorts, RegionOutcome, RegionRequest, RegionStep, RegionTask } from '../region-messages.ts';
import { SAVE_LATER } from '../region-ports.ts';
import { findSplitObstacle } from './split-obstacles.ts';

/** Returns a function that runs tasks one after the other. */
function taskQueue(): <T>(task: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (task) => {
    const result = last.then(task);
    last = result;
    return result;
  };
}

/** Runs on the acceptor, and carries out the RegionTasks that the Raft thread sends through `ports`. */
export class RegionTasks {
  readonly ports: DataPorts;
  private readonly acceptor: Acceptor;
  private readonly raft: SharedRaftState;
  private readonly journals: readonly Journal[];
  /**
   * Mode changes and loads use separate queues, because loading one region must not delay the new leader of another
   * region.
   */
  private readonly changes = taskQueue();
  private readonly loads = taskQueue();
  /** The value last passed to the other features through MainPart.onLeadChange. */
  private leadsAll = false;

  constructor(acceptor: Acceptor) {
    const { host, access, memory, supervisor } = acceptor;
    this.acceptor = acceptor;
    this.raft = new SharedRaftState(acceptor.memory.features.raft!);
    this.journals = access.spaces.map((_, shard) => new Journal(memory.journal, shard, host.files));
    const [own, worker] = [host.threads.channel(), host.threads.channel()];
    this.ports = { acceptor: own.port2, worker: worker.port2 };
    supervisor.send(0, { kind: 'apply-from', port: worker.port1 }, [worker.port1]);
    own.port1.on('message', (order: RegionRequest & RegionTask) => {
      const answer = (outcome: RegionOutcome): void => own.port1.postMessage({ ...outcome, id: order.id });
      host.watch(this.run(order, answer).then(answer));
    });
    host.atExit(() => own.port1.close());
  }

  /**
   * Saves to `path` the data that startup has loaded from the files of a server without Raft. Returns false if there is
   * no data.
   */
  async saveOldData(path: string): Promise<boolean> {
    const { access, memory } = this.acceptor;
    const hasKeys = access.spaces.some((ks) => Array.from({ length: ks.databases }).some((_, db) => ks.count(db) > 0));
    if (!hasKeys && new RunningScripts(memory.scripts).libraryCodes().length === 0) return false;
    const { errorText } = await this.save({ first: 0, end: access.spaces.length }, path, () => {});
    if (errorText !== undefined)
      throw new DataSetError(`The existing data cannot be saved as the first snapshot of the new group: ${errorText}`);
    return true;
  }

  private async run(
    order: RegionRequest & RegionTask,
    begun: (outcome: RegionOutcome) => void,
  ): Promise<RegionOutcome> {
    try {
      if (order.kind === 'save' && order.isUrgent) this.demandSnapshot();
      if (order.kind === 'save') return await this.save(order.shards, order.path, begun);
      if (order.kind === 'depose') return await this.changes(() => this.depose(order));
      if (order.kind === 'check-split') return await this.checkSplit(order.first);
      if (order.kind === 'load') await this.load(order, order.path);
      else if (order.kind === 'discard') await this.empty(order);
      else if (order.kind === 'space') await this.changes(() => this.setGroupFull(order.region, order.isGroupFull));
      else if (order.kind === 'broadcast') this.acceptor.supervisor.broadcast(order.message);
      else if (order.kind === 'prepare') await this.acceptor.snapshots.prepare();
      else await this.changes(() => this[order.kind as 'open' | 'lead' | 'pause' | 'resume'](order));
      return {};
    } catch (error) {
      if (error instanceof DamageError || isSystemError(error)) return { errorText: error.message };
      throw error;
    }
  }

  private async checkSplit(first: number): Promise<RegionOutcome> {
    const { access } = this.acceptor;
    const outcome: RegionOutcome = {};
    await this.changes(() =>
      underAllLatchesSoon(access, () => {
        const obstacle = findSplitObstacle(access, this.raft, [first]);
        if (obstacle !== null) outcome.errorText = obstacle;
      }),
    );
    return outcome;
  }

  /** Assigns the shards to a region. After a split, the shards already contain their keys. */
  private open({ region, shards }: RegionRequest): Promise<void> {
    const mode = this.raft.regionOf(shards.first).mode === MODE.following ? MODE.following : MODE.loading;
    return this.setMode(region, mode, () => this.raft.assign(region, shards));
  }

  private lead({ region, shards }: RegionRequest): Promise<void> {
    return this.setMode(region, MODE.leading, () => this.skipRecords(shards));
  }

  private async pause({ region, shards }: RegionRequest): Promise<void> {
    await this.setMode(region, MODE.paused);
    // Flush the running quanta, so that the last reads take their tickets while this node can still confirm them.
    await this.onAllWorkers('flush', shards);
  }

  private resume({ region }: RegionRequest): Promise<void> {
    return this.setMode(region, MODE.leading);
  }

  private async depose({ region, shards }: RegionRequest): Promise<RegionOutcome> {
    await this.setMode(region, MODE.deposed);
    await this.onAllWorkers('fail', shards);
    // Reload if there are uncommitted records, or if a durability rule exempts keys from the log: the next leader could
    // not update such keys on this node.
    const needsRebuild =
      this.journalsOf(shards).some((journal) => journal.head() > journal.durable()) ||
      new DurabilityRules(this.acceptor.settings.text('durability-rule')).hasNone;
    await this.setMode(region, needsRebuild ? MODE.loading : MODE.following, () => this.skipRecords(shards));
    return { needsRebuild };
  }

  private empty({ region, shards }: RegionRequest): Promise<void> {
    const { acceptor } = this;
    return this.changes(async () => {
      await this.setMode(region, MODE.loading);
      await this.onAllWorkers('fail', shards);
      acceptor.supervisor.send(0, { kind: 'region-step', step: 'empty', shards });
      await acceptor.supervisor.next(0, 'region-stepped');
    });
  }

  private async load(order: RegionRequest, path: string | null): Promise<void> {
    const { acceptor } = this;
    const { region, shards } = order;
    await this.empty(order);
    if (path !== null) {
      await acceptor.pool.prepareLoad(() => acceptor.host.files.status(path).size);
      await this.loads(() => loadRdbFile(path, { keepsExpired: true, checksSums: true, shards }, acceptor));
    }
    await this.changes(() => this.setMode(region, MODE.following, () => recountByRules(acceptor.access)));
    this.raft.regions[region].isRepairing = false;
  }

  private demandSnapshot(): void {
    const { snapshots, featureParts } = this.acceptor;
    if (snapshots.running) for (const part of featureParts) part.onSnapshotDemand?.();
  }

  private async save(range: ShardRange, path: string, begun: (outcome: RegionOutcome) => void): Promise<RegionOutcome> {
    const { snapshots, shutdown, access } = this.acceptor;
    // Saving is still allowed during the shutdown's leadership transfer, because followers may need a snapshot first.
    if (shutdown.hasBegun && !shutdown.isHandingOver) return { errorText: 'the server is shutting down' };
    if (snapshots.running) return { errorText: SAVE_LATER };
    const journals = this.journalsOf(range);
    const shards = journals.map(({ shard }) => shard);
    const recordHeads = (): boolean => {
      heads = journals.map((journal) => journal.head());
      // A snapshot does not contain the parts of an unfinished value (rule "parts count only with their end").
      return shards.every((shard) => access.headers[shard].i32[SHARD.openParts] === OPEN_PARTS.none);
    };
    let heads: number[] = [];
    const cut = await snapshots.cut(recordHeads, null, shards);
    if (cut === null) return { errorText: SAVE_LATER };
    begun({ heads });
    const name = basename(path);
    const { errorText } = await snapshots.write(
      cut,
      [{ shards, directory: dirname(path), workingName: name, finalName: name }],
      false,
    );
    return errorText === '' ? {} : { errorText };
  }

  /** Sets the mode of a region under all latches. `also` runs under the same latches. */
  private setMode(region: number, mode: number, also?: () => void): Promise<void> {
    return this.changeGate(region, (words) => {
      also?.();
      words.mode = mode;
    });
  }

  private setGroupFull(region: number, isFull: boolean): Promise<void> {
    return this.changeGate(region, (words) => (words.isGroupFull = isFull));
  }

  private async changeGate(region: number, change: (words: SharedRegionState) => void): Promise<void> {
    const { raft } = this;
    const { access } = this.acceptor;
    const words = raft.regions[region];
    await underAllLatchesSoon(access, () => {
      change(words);
      access.setState(STATE.asksPlacement, raft.count > 1 || words.mode !== MODE.leading || words.isGroupFull);
      access.renewGeneration();
      this.announceLead(raft.count === 1 && words.mode >= MODE.paused);
    });
    access.wakeWorkers();
  }

  private announceLead(leadsAll: boolean): void {
    if (leadsAll === this.leadsAll) return;
    this.leadsAll = leadsAll;
    for (const part of this.acceptor.featureParts) part.onLeadChange?.(leadsAll);
  }

  private skipRecords(shards: ShardRange): void {
    for (const journal of this.journalsOf(shards)) journal.skipRecords();
  }

  private journalsOf({ first, end }: ShardRange): Journal[] {
    return this.journals.slice(first, end);
  }

  private async onAllWorkers(step: RegionStep, shards: ShardRange): Promise<void> {
    const { supervisor } = this.acceptor;
    supervisor.broadcast({ kind: 'region-step', step, shards });
    await supervisor.nextOfAll('region-stepped');
  }
}
