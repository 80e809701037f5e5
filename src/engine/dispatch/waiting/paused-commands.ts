/**
 * Commands that have not started yet because they wait for the end of CLIENT PAUSE, a brief load or a shutdown, or for
 * snapshot memory (rule "announce before changing"). Afterwards they are dispatched again in arrival order, as if newly
 * received.
 */

import type { Args } from '../../../resp/args.ts';
import { STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import type { Session } from '../../api/session/session.ts';
import { CLIENT_FLAG } from '../../stats/client-records.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { isPostponed } from '../gate.ts';

interface Paused {
  session: Session;
  args: Args;
  /** The WAIT_BITS that were set when the command was paused. */
  bits: number;
}

/**
 * One thread's paused commands. This class does not monitor the server state: commands wait until `resume` is called.
 */
export class PausedCommands {
  private list: Paused[] = [];
  /** This thread's counters. */
  private readonly counters: Float64Array;

  constructor(counters: Float64Array) {
    this.counters = counters;
  }

  /** Parks the session and copies the arguments. `flags` are the command's, and `bits` is the server's state. */
  add(session: Session, args: Args, flags: number, bits: number): void {
    session.park(isPostponed(flags, bits));
    session.server.clients.setFlag(session.record, CLIENT_FLAG.waiting, true);
    this.list.push({ session, args: args.copyOwned(), bits: bits & WAIT_BITS });
    if ((bits & STATE.snapshotFull) !== 0) this.counters[COUNTER.throttledWrites]++;
  }

  /**
   * Calls `run` for each command for which a reason to wait has cleared in the state `bits`. Drops the commands of
   * disconnected clients.
   */
  resume(bits: number, run: (session: Session, args: Args) => void): void {
    if (this.list.length === 0) return;
    const list = this.list;
    this.list = [];
    for (const item of list) {
      const { session, args } = item;
      if ((bits & item.bits) === item.bits && session.peer !== null) {
        this.list.push(item);
        continue;
      }
      if ((item.bits & STATE.snapshotFull) !== 0) this.counters[COUNTER.admittedWrites]++;
      if (session.peer === null) continue;
      session.parked = false;
      session.server.clients.setFlag(session.record, CLIENT_FLAG.waiting, false);
      run(session, args);
    }
  }
}
