/**
 * Commands that wait for CLIENT PAUSE, a brief load, or snapshot memory (rule "announce before changing"). They have
 * not begun to run. Afterwards each goes through the dispatcher as if it had just arrived, in the order of arrival.
 */

import type { Args } from '../../../resp/args.ts';
import { STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import type { Session } from '../../api/session/session.ts';
import { CLIENT_FLAG } from '../../stats/client-records.ts';
import { COUNTER } from '../../stats/server-counters.ts';

interface Paused {
  session: Session;
  args: Args;
  /** The bits of WAIT_BITS for which it waits. */
  bits: number;
}

/** One thread's list. It does not watch the state: the commands wait until `resume` is called. */
export class PausedCommands {
  private list: Paused[] = [];
  /** This thread's counters. */
  private readonly counters: Float64Array;

  constructor(counters: Float64Array) {
    this.counters = counters;
  }

  /** Parks the session and copies the arguments. `bits` is the state of the server. */
  add(session: Session, args: Args, bits: number): void {
    session.park();
    session.server.clients.setFlag(session.record, CLIENT_FLAG.waiting, true);
    this.list.push({ session, args: args.copyOwned(), bits: bits & WAIT_BITS });
    if ((bits & STATE.snapshotFull) !== 0) this.counters[COUNTER.throttledWrites]++;
  }

  /** Calls `run` for the commands that need not wait any more in state `bits`. Forgets sessions that have ended. */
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
