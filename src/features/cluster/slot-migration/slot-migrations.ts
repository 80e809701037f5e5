/**
 * Manages this node's slot migrations on the acceptor: validates and starts them, and executes the related commands.
 */

import { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView } from '../bus/bus-types.ts';
import { FLAG } from '../bus/packet.ts';
import { hasSlot, intersect, normalize, subtract } from '../bus/slot-ranges.ts';
import { cleanUpMarkedSlots, readMarkers } from './import-marks.ts';
import { type JobReport, MigrationError, type MigrationJob, nodeOf, ownsAll, ownsAny } from './migration-job.ts';
import type {
  ImportClient,
  ImportStep,
  MigrateSlotsRequest,
  MigrationPlan,
  MigrationRequest,
} from './migration-messages.ts';
import { ResumedSwitch } from './resumed-switch.ts';
import { SlotExport } from './slot-export.ts';
import { SlotImport } from './slot-import.ts';

const OK = '+OK\r\n';
const NAME_BYTES = 20;

function refuseIf(condition: boolean, error: string): void {
  if (condition) throw new MigrationError(error);
}

/** Keeps the running exports and imports, and the reports of the last finished ones. */
export class SlotMigrations {
  private readonly acceptor: Acceptor;
  /** The running jobs, oldest first, each with a promise that resolves when the job has finished. */
  private readonly running = new Map<MigrationJob, Promise<void>>();
  /** The reports of finished jobs, newest first. */
  private readonly finished: JobReport[] = [];
  /** Resolves when the leftovers of interrupted migrations have been cleaned up. */
  private swept: Promise<unknown> = Promise.resolve();
  private wasReplica = false;

  constructor(acceptor: Acceptor) {
    this.acceptor = acceptor;
  }

  private get view(): BusView {
    return this.acceptor.features.cluster!.view;
  }

  private get isMaster(): boolean {
    return (this.view.nodes[0].flags & FLAG.master) !== 0;
  }

  isMoving(slot: number): boolean {
    return [...this.running.keys()].some((job) => hasSlot(job.slots, slot));
  }

  /** Checks the running migrations against a new view. Call it before that view is published to the workers. */
  checkView(): void {
    for (const job of this.running.keys()) job.checkView();
    if (this.wasReplica && this.isMaster) this.acceptor.host.watch(this.sweep());
    this.wasReplica = !this.isMaster;
  }

  /**
   * Starts recovering from interrupted migrations, at startup and after a promotion. Returns the slots whose keys will
   * be deleted.
   */
  async sweep(): Promise<SlotRange[]> {
    if (!this.isMaster) return [];
    const { acceptor } = this;
    const table = acceptor.features.cluster!.table;
    const own = this.view.nodes[0].slots;
    // Hold all own slots until the markers have been read: a SwitchIntent may forbid serving some of them.
    table.holdCommands(own);
    // Include all slots of each SwitchIntent: a source that died right after the switch has marked only its first slot.
    const marks = readMarkers(acceptor).then(({ slots, notes }) => {
      return { notes, slots: normalize([...slots, ...notes.flatMap(({ plan }) => plan.slots)]) };
    });
    const swept = marks.then(({ slots, notes }) => {
      const jobs = notes.map((note) => new ResumedSwitch(acceptor, note));
      for (const job of jobs) if (this.isUndecided(job)) this.start(job);
      table.releaseCommands(own);
      const rest = [...this.running.keys()].reduce((left, job) => subtract(left, job.slots), slots);
      return rest.length > 0 ? cleanUpMarkedSlots(acceptor, rest, subtract(rest, this.foreignSlots())) : undefined;
    });
    this.swept = Promise.all([this.swept, swept]);
    acceptor.host.watch(swept);
    return intersect((await marks).slots, this.foreignSlots());
  }

  /**
   * Returns the slots that other nodes own. Unassigned slots are excluded: a backup restored on a new node may contain
   * the only copy of their keys.
   */
  private foreignSlots(): SlotRange[] {
    return normalize(this.view.nodes.slice(1).flatMap(({ slots }) => slots));
  }

  private isUndecided({ slots, plan }: ResumedSwitch): boolean {
    return ownsAny(this.view.nodes[0], slots) && plan.source !== plan.target && this.jobsIn(slots).length === 0;
  }

  /** Runs a request, and returns its reply as RESP in latin1. */
  async answer(request: MigrationRequest): Promise<string> {
    try {
      if (request.type === 'list') return this.list(request.resp);
      if (request.type === 'outcome') return await this.outcome(request.plan);
      if (request.type === 'migrate') await this.migrate(request.orders);
      else if (request.type === 'cancel') await this.cancel();
      else if (request.type === 'begin') await this.beginImport(request.plan, request.client);
      else await this.continueImport(request);
      return OK;
    } catch (error) {
      if (!(error instanceof MigrationError)) throw error;
      return `-ERR ${error.message.replace(/[\r\n]/g, ' ')}\r\n`;
    }
  }

  private start(job: MigrationJob): void {
    const ended = job.run().then(() => {
      this.running.delete(job);
      this.finished.unshift(job.report());
      this.trimLog();
    });
    this.running.set(job, ended);
    this.acceptor.host.watch(ended);
  }

  private trimLog(): void {
    this.finished.splice(this.acceptor.settings.number('cluster-slot-migration-log-max-len'));
  }

  private list(resp: 2 | 3): string {
    this.trimLog();
    const reports = [...Array.from(this.running.keys(), (job) => job.report()).reverse(), ...this.finished];
    const reply = new ReplyWriter();
    reply.resp = resp;
    reply.array(reports.length);
    for (const fields of reports.map(Object.entries)) {
      reply.map(fields.length);
      for (const word of fields.flat()) {
        if (typeof word === 'number') reply.integer(word);
        else reply.bulkText(word);
      }
    }
    return reply.buf.toString('latin1', 0, reply.pos);
  }

  private jobsIn(slots: SlotRange[]): MigrationJob[] {
    return [...this.running.keys()].filter((job) => intersect(job.slots, slots).length > 0);
  }

  private async awaitEnds(jobs: readonly MigrationJob[]): Promise<void> {
    await Promise.all([this.swept, ...jobs.map((job) => this.running.get(job))]);
  }

  private checkRole(): void {
    refuseIf(!this.isMaster, 'Slot migration can only be used on primary nodes.');
    refuseIf(this.view.importing.length > 0, 'Slots are being manually imported');
    refuseIf(this.view.migrating.length > 0, 'Slots are being manually migrated');
  }

  // ---- the source

  /** Starts all requested migrations, or none if any of them is invalid. */
  private async migrate(orders: readonly MigrateSlotsRequest[]): Promise<void> {
    // Wait for imports of these slots that are finishing: clients see this node as the new owner shortly before its
    // import job ends.
    const jobs = this.jobsIn(normalize(orders.flatMap(({ slots }) => slots)));
    await this.awaitEnds(jobs.filter((job) => job instanceof SlotImport && !job.canStop));
    this.checkRole();
    for (const { slots, target } of orders) {
      this.checkSlots(normalize(slots));
      this.checkTarget(target);
    }
    const source = this.view.nodes[0].id;
    for (const order of orders)
      this.start(new SlotExport(this.acceptor, { ...order, source, name: this.acceptor.host.random.hex(NAME_BYTES) }));
  }

  private checkSlots(slots: SlotRange[]): void {
    const { nodes } = this.view;
    const [unserved] = nodes.reduce((rest, node) => subtract(rest, node.slots), slots);
    if (unserved !== undefined) throw new MigrationError(`Slot ${unserved[0]} has no node served.`);
    refuseIf(!nodes.some((node) => ownsAll(node, slots)), 'Requested slots span multiple shards');
    refuseIf(!ownsAll(nodes[0], slots), 'Slots are not served by this node.');
    const [job] = this.jobsIn(slots);
    if (job !== undefined)
      throw new MigrationError(`I am already migrating slot ${intersect(job.slots, slots)[0][0]}.`);
  }

  private checkTarget(id: string): void {
    const target = nodeOf(this.view, id);
    refuseIf(target === undefined, `Unknown node name: ${id}`);
    refuseIf(target === this.view.nodes[0], 'Target node can not be this node.');
  }

  private async cancel(): Promise<void> {
    const exports = [...this.running.keys()].filter((job) => job instanceof SlotExport);
    refuseIf(exports.length === 0, 'No migrations ongoing');
    const cancelled = exports.filter((job) => job.canStop);
    for (const job of cancelled) job.cancel();
    await this.awaitEnds(cancelled);
  }

  // ---- the target

  private checkIdentity({ source, target }: MigrationPlan): void {
    refuseIf(target !== this.view.nodes[0].id, 'Another node has the address of the target');
    refuseIf(source === target, 'Source node is target node itself');
  }

  private async beginImport(plan: MigrationPlan, client: ImportClient): Promise<void> {
    const slots = normalize(plan.slots);
    this.checkIdentity(plan);
    // A source runs only one export of a slot at a time, so a new BEGIN means that it has abandoned the earlier import.
    for (const job of this.jobsIn(slots))
      if (job.plan.source === plan.source) job.stop('The source has restarted the migration');
    await this.awaitEnds(this.jobsIn(slots).filter((job) => !job.canStop));
    this.checkRole();
    const source = nodeOf(this.view, plan.source);
    refuseIf(source === undefined, 'Target node does not know the source node');
    refuseIf(!ownsAll(source, slots), 'Target node does not agree about current slot ownership');
    refuseIf(this.jobsIn(slots).length > 0, 'Slot is already being imported on the target by a different migration');
    const job = new SlotImport(this.acceptor, plan, client);
    const begun = job.begin();
    this.start(job);
    await begun;
  }

  private importNamed(name: string): SlotImport | undefined {
    return [...this.running.keys()].filter((job) => job instanceof SlotImport).find((job) => job.plan.name === name);
  }

  private async continueImport(step: ImportStep): Promise<void> {
    const job = this.importNamed(step.name);
    if (job === undefined) {
      const report = this.finished.find((one) => one['name'] === step.name);
      throw new MigrationError(String(report?.['message'] || 'No such import'));
    }
    await job.step(step);
    if (step.type === 'end') await this.awaitEnds([job]);
  }

  /**
   * Replies to OUTCOME with KEPT or TAKEN. The reply is derived from the view rather than from a job, because this node
   * may have restarted. One of its replicas may own the slots by now.
   */
  private async outcome(plan: MigrationPlan): Promise<string> {
    this.checkIdentity(plan);
    await this.importNamed(plan.name)?.settle();
    const slots = normalize(plan.slots);
    const owners = this.view.nodes.filter((node) => ownsAny(node, slots));
    return owners.length === 0 || owners.some(({ id }) => id === plan.source) ? '+KEPT\r\n' : '+TAKEN\r\n';
  }
}
