/**
 * Checks during the load that no command stays blocked for a client that is gone. `checkDepartures` notices such a
 * command only if an element arrives for it.
 */
import type { BlockedCommand } from '../../../../src/engine/api/session/waiting.ts';
import { isReachable } from '../../../../src/features/raft/group-view.ts';
import type { Run } from '../run.ts';
import { findAbsence } from './requests.ts';

/** A leader may keep the clients of a member that it reports as unreachable during this many checks. */
const MAX_CHECKS = 3;

export class WaiterWatch {
  private readonly run: Run;
  /** The number of consecutive checks in which each command belonged to an unreachable member. */
  private readonly checks = new WeakMap<BlockedCommand, number>();

  constructor(run: Run) {
    this.run = run;
  }

  check(): void {
    const { servers, history, probe, scheduler } = this.run;
    for (const { life, name, isServing } of servers) {
      if (!isServing || life.process.busyUntilMs > scheduler.nowMs || scheduler.blockedThreads > 0) continue;
      const inspect = (blocked: BlockedCommand): false => {
        const request = probe.requestOf(blocked.command, blocked.args);
        if (request?.attempts !== 1) return false;
        const checks = isOfUnreachableMember(blocked) ? (this.checks.get(blocked) ?? 0) + 1 : 0;
        this.checks.set(blocked, checks);
        const absence =
          checks > MAX_CHECKS
            ? 'it has reported the member as unreachable'
            : findAbsence(request, scheduler.nowMs, history, servers);
        if (absence !== null) history.fail('leaks', `${name} has #${request.id} blocked long after ${absence}`);
        return false;
      };
      for (const worker of life.workers) worker?.blocked.retry(inspect);
    }
  }
}

function isOfUnreachableMember({ session: { states, server } }: BlockedCommand): boolean {
  const member = states.raft?.receipts?.member;
  return member !== undefined && !isReachable(server.features.raft!, member);
}
