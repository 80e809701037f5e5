/**
 * A source has restarted, or its replica has taken over, while the target may still claim the slots. Their commands
 * wait until that is decided.
 */
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { endMarks, type SwitchNote } from './import-marks.ts';
import { MigrationJob } from './migration-job.ts';
import { OwnerSwitch } from './owner-switch.ts';

/** An export that begins in the state failover-granted, so it cannot be stopped. This node counts as its source. */
export class ResumedSwitch extends MigrationJob {
  private readonly ownerSwitch: OwnerSwitch;

  constructor(acceptor: Acceptor, note: SwitchNote) {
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
      await endMarks(this.acceptor, this.slots, this.view.nodes[0].slots);
    }
  }
}
