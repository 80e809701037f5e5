/**
 * Slot checks for the commands that a script calls. They fail with an error instead of a redirection, because a client
 * must not retry a script that has partly run.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import { CONFIRM, RUN } from '../../../engine/api/session/verdict.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Args } from '../../../resp/args.ts';
import { NO_SLOT } from './request-keys.ts';
import { SLOT_ERROR } from './slot-errors.ts';
import type { SlotGate } from './slot-gate.ts';

const NOT_LOCAL = 'ERR Script attempted to access a non local key in a cluster node';
const OTHER_SLOT = 'ERR Script attempted to access keys that do not hash to the same slot';
const WHILE_DOWN = new Map<string, string>([
  [SLOT_ERROR.down, 'ERR Script attempted to execute a command while the cluster is down'],
  [SLOT_ERROR.onlyReads, 'ERR Script attempted to execute a write command while the cluster is down and readonly'],
]);

/**
 * Tracks one script at a time, starting at `begin`. A script that begins with NO_SLOT is bound to the slot of the first
 * key that it accesses.
 */
export class ScriptSlots {
  private readonly gate: SlotGate;
  private latch: (shard: number) => boolean = () => false;
  private slot = NO_SLOT;
  private mayCross = false;

  constructor(gate: SlotGate) {
    this.gate = gate;
  }

  /** See Placement.beginScript. */
  begin(slot: number, mayCross: boolean, latch: (shard: number) => boolean): void {
    this.latch = latch;
    this.slot = slot;
    this.mayCross = mayCross;
  }

  /** Returns the error if the script may not run this command, or null. */
  refuse(session: Session, command: CommandInfo, args: Args, nowMs: number): string | null {
    const { gate } = this;
    const verdict = gate.admit(session, command, args);
    if (typeof verdict === 'string') return WHILE_DOWN.get(verdict) ?? NOT_LOCAL;
    const isHere =
      verdict === CONFIRM
        ? this.latch(gate.keys.shard) && gate.admitKeys(session, command, args, nowMs) === RUN
        : verdict === RUN;
    if (!isHere) return NOT_LOCAL;
    const { slot } = gate.keys;
    if (this.slot === NO_SLOT) this.slot = slot;
    return this.mayCross || slot === NO_SLOT || slot === this.slot ? null : OTHER_SLOT;
  }
}
