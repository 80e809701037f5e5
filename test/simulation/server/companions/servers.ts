/** What the companions need to know about the servers of a plan or a run. */
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import { policyOf } from '../oracles/recovery.ts';
import { isServersOwn } from '../oracles/values.ts';
import type { Plan, Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';

/** Returns the plan with these settings on all servers. */
export function withSettings(plan: Plan, settings: Settings): Plan {
  return { ...plan, servers: plan.servers.map((one) => ({ ...one, settings: { ...one.settings, ...settings } })) };
}

/** Returns true if one replication stream has all changes. A cluster and a group with several regions have none. */
export function hasOneStream({ topology, servers }: Plan): boolean {
  return topology !== 'cluster' && Number(servers[0].settings['raft-regions'] ?? 1) === 1;
}

/** Returns true if a process is, or was at its end, a master or a leader. */
export function isSource({ isReady, acceptor }: Life): boolean {
  return isReady && !acceptor!.stream.follows && !acceptor!.stream.isStandby;
}

/**
 * Returns true if a copy must have a key. One with the durability rule `none` is not in the stream of a Raft group, and
 * DEBUG RELOAD drops it without a command.
 */
export function isCopied({ servers, plan, history }: Run, id: string): boolean {
  if (isServersOwn(id)) return false;
  if (plan.topology !== 'raft' && !history.events.has('DEBUG RELOAD')) return true;
  const periods = servers.flatMap(({ lives }) => lives.flatMap((life) => life.periods));
  return periods.every(({ settings }) => policyOf({ ...settings, appendonly: 'yes' }, id) !== POLICY.none);
}
