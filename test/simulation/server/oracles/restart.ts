/**
 * A restart of all servers, after the faults are over, must keep every key that is journalled. Unlike `checkRecovery`,
 * this also covers a promoted replica, an imported slot, and an AOF that was turned on at run time.
 */
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { describeDifference } from './copies.ts';
import { policyOf } from './recovery.ts';
import { isServersOwn, type State } from './values.ts';

/** Returns a server whose AOF still lacks its first rewrite, or null. */
export async function findPendingRewrite(run: Run): Promise<string | null> {
  for (const server of run.servers) {
    const info = await run.info(server, 'persistence');
    if (info['aof_enabled'] === undefined) return `${server.name} does not answer`;
    const isPending = ['aof_rewrite_in_progress', 'aof_rewrite_scheduled', 'aof_pending_rewrite'];
    const field = isPending.find((name) => info[name] === '1');
    if (field !== undefined) return `${server.name} has ${field}`;
  }
  return null;
}

/** Records the keys, and returns a function that describes a journalled key that has changed since, or returns null. */
export function recordKeys(run: Run): () => string | null {
  const { topology, probe } = run;
  const readSources = (): State => new Map(topology.copies().flatMap(([{ life }]) => [...probe.readAll(life)]));
  // Only the replicas that an operator promotes never replace their master by themselves.
  const keepers = (run.plan.topology === 'replicas' ? topology.copies()[0].slice(0, 1) : run.servers).map(
    ({ life }) => life,
  );
  const before = readSources();
  return () => {
    const isChecked = (id: string): boolean => !isServersOwn(id) && keepers.every((life) => keeps(life, id));
    const difference = describeDifference(run, before, readSources(), isChecked);
    if (difference === null) return null;
    const { id, wanted, had } = difference;
    run.suspectedKeys = [id];
    return `${id} differs\n  before: ${wanted}\n  after:  ${had}`;
  };
}

function keeps({ periods, server }: Life, id: string): boolean {
  const last = [server.settings, ...periods.filter(({ toSeq }) => toSeq === Infinity).map(({ settings }) => settings)];
  return last.every((settings) => policyOf(settings, id) !== POLICY.none);
}
