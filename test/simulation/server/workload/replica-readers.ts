/** Clients that read the latest written keys at the replicas or followers, while those writes are on their way. */
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { isServersOwn, parseKeyId } from '../oracles/values.ts';
import type { Run } from '../run.ts';
import { Client, slotOfKey } from './client.ts';
import { single } from './units.ts';

const MAX_READS = 150;
/** The keys of a read come from the writes among this many executions. */
const RECENT_EXECUTIONS = 60;
const MAX_KEYS = 16;
/** The reads after a write are spread over this many delays of the network. */
const READS_PER_WRITE = 3;

/** Reads until the load ends, in half of the seeds that have replicas or followers. */
export async function readAtReplicas(run: Run): Promise<void> {
  const { plan, history, topology } = run;
  const choice = new SeededChoice(plan.seed + 4);
  const sets = topology.copies().filter(({ length }) => length > 1);
  if (sets.length === 0 || choice.chance(0.5)) return;
  // In a cluster, a client reaches a replica only as its home.
  const home = run.servers.indexOf(choice.one(choice.one(sets).slice(1)));
  const client = new Client(run, 'reader', {
    db: 0,
    resp: 2,
    timeoutMs: 1000,
    home,
    prefersReplica: true,
    greeting: [],
  });
  for (let left = MAX_READS, seen = history.executions.length; left > 0 && run.isUnderLoad;) {
    await run.nextReply(Infinity);
    const hasNews = writtenKeys(run, seen).length > 0;
    seen = history.executions.length;
    // A replica that lags is still applying earlier writes.
    const keys = hasNews ? writtenKeys(run, Math.max(seen - RECENT_EXECUTIONS, 0)) : [];
    const together = keys.filter((key) => topology.seesAllKeys || slotOfKey(key) === slotOfKey(keys.at(-1)!));
    if (together.length < 2) continue;
    for (let i = 0; i < READS_PER_WRITE && run.isUnderLoad; i++, left--) {
      client.send([single(['EXISTS', ...together.slice(-MAX_KEYS)])]);
      await run.sleep(plan.network.latencyMs * choice.fraction());
    }
  }
  await run.sleep(Infinity);
  client.leave('close');
}

/** Returns the keys of database 0 that have changed since the execution with the index `from`. */
function writtenKeys({ history }: Run, from: number): string[] {
  const ids = history.executions
    .slice(from)
    .flatMap(({ accesses }) => [...accesses].filter(([, { before, after }]) => before !== after).map(([id]) => id));
  const keys = [...new Set(ids)].filter((id) => !isServersOwn(id)).map(parseKeyId);
  return keys.filter(({ db }) => db === 0).map(({ key }) => key);
}
