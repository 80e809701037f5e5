/** The placement of a cluster node: it serves its slots, and redirects clients for the others. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type LocalSlots, Placement } from '../../../engine/api/session/placement.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { type AdmissionResult, type CONFIRM, RUN } from '../../../engine/api/session/verdict.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Engine } from '../../../engine/dispatch/create-worker.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import type { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { ASKING, isAsking } from '../cluster-client.ts';
import { LostSlots } from './lost-slots.ts';
import { ScriptSlots } from './script-slots.ts';
import { SlotGate } from './slot-gate.ts';
import type { SlotTable } from './slot-table.ts';
import { SlotView } from './slot-view.ts';

/** Connects a worker's engine to the slot gate, which decides whether a command runs, waits or is redirected. */
export class SlotPlacement extends Placement {
  readonly view: SlotView;
  private readonly executor: Executor;
  private readonly gate: SlotGate;
  private readonly scripts: ScriptSlots;
  private readonly lostSlots: LostSlots;

  /** Installs this object as the placement of `engine`. */
  constructor(table: SlotTable, engine: Engine) {
    super();
    this.view = new SlotView(table);
    this.executor = engine.executor;
    this.gate = new SlotGate(this.view, engine.executor);
    this.scripts = new ScriptSlots(this.gate);
    this.lostSlots = new LostSlots(this.gate, engine);
    engine.usePlacement(this);
  }

  arrive(session: Session, command: CommandInfo | null, args: Args, bits: number): AdmissionResult {
    return this.gate.arrive(session, command, args, bits);
  }

  override repeat(session: Session): void {
    const client = session.states.cluster;
    if (client?.asking === ASKING.now && session.multi === null) client.asking = ASKING.next;
  }

  resume(session: Session, command: CommandInfo, args: Args, bits: number): AdmissionResult {
    this.gate.follow(bits);
    return this.gate.admit(session, command, args);
  }

  override confirm(session: Session, command: CommandInfo, args: Args): Exclude<AdmissionResult, typeof CONFIRM> {
    const { gate, executor } = this;
    // Locate the keys again: if a script is being restarted, its commands have overwritten `gate.keys`.
    gate.keys.locate(session, command, args);
    // If that latch is not held, the request accesses no key: it names only channels, or it fails.
    if (!executor.latched.has(gate.keys.shard)) return RUN;
    return gate.admitKeys(session, command, args, executor.time.enter());
  }

  beginBatch(session: Session, bits: number): boolean {
    this.gate.follow(bits);
    return !isAsking(session);
  }

  override admitsBatch(session: Session, command: CommandInfo, slot: number): boolean {
    return this.gate.isFree(session, command, slot);
  }

  override beginScript(slot: number, mayCross: boolean, latch: (shard: number) => boolean): void {
    this.scripts.begin(slot, mayCross, latch);
  }

  override checkScriptCall(session: Session, command: CommandInfo, args: Args): string | null {
    return this.scripts.refuse(session, command, args, this.executor.ctx.nowMs);
  }

  override poll(): void {
    this.lostSlots.check();
  }

  override get splitsBySlot(): boolean {
    return true;
  }

  override isSlotOpen(slot: number): boolean {
    return this.view.owners.targets.has(slot) || this.view.owners.imports.has(slot);
  }

  override hides(ks: Keyspace, entry: Handle): boolean {
    return this.view.table.hidden.hasEntry(ks, entry);
  }

  override countHidden(): number {
    const { spaces, shardOfSlot } = this.executor.ctx;
    return this.view.table.hidden.countKeys(spaces, shardOfSlot);
  }

  override localSlots(): LocalSlots {
    return this.view.owners;
  }
}
