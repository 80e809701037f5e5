/**
 * Resumes an ownership switch after the source node has restarted or failed over, while the target may still claim the
 * slots. Commands on those slots wait until ownership is decided.
 */
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { cleanUpMarkedSlots, type SwitchIntent } from './import-marks.ts';
import { MigrationJob } from './migration-job.ts';
import { OwnerSwitch } from './owner-switch.ts';

/**
 * An export that starts in the state failover-granted, so it cannot be stopped. This node acts as the source, even if
 * it was a replica when the migration began.
 */
export class ResumedSwitch extends MigrationJob {
  private readonly ownerSwitch: OwnerSwitch;

  constructor(acceptor: Acceptor, note: SwitchIntent) {
    super(
      acceptor,
      { ...note.plan, source: acceptor.features.cluster!.view.nodes[0].id },
      'EXPORT',
      'failover-granted',
    );
    this.ownerSwitch = new OwnerSwitch(acceptor, { ...note, plan: this.plan }, null);
  }

  protected override async work(): Promise<void> {
    const table = this.acceptor.features.cluster!.table;
    table.holdCommands(this.slots);
    try {
      await this.ownerSwitch.decide().finally(() => table.releaseCommands(this.slots));
      await this.ownerSwitch.confirm();
    } finally {
      await cleanUpMarkedSlots(this.acceptor, this.slots, this.view.nodes[0].slots);
    }
  }
}
