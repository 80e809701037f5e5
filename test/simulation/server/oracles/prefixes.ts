/**
 * A replica or a follower shows a growing prefix of the writes, across all keys (docs/guide/replication.md). Once it
 * has shown a write, it must show the rest of that transaction and every write before it, until it loads other data.
 *
 * Only orders that a client can know count, because a sorted batch does not run its commands in the order of its log.
 */
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import { type Execution, fateOf, type History } from '../history.ts';
import type { Run } from '../run.ts';
import { slotOfKey } from '../workload/client.ts';
import { follows, policyOf } from './recovery.ts';
import { parseKeyId } from './values.ts';

/** What a stale read has learnt from the value of one key. */
export interface Observation {
  readonly read: Execution;
  readonly id: string;
  /** The oldest write that can have left the value, or null for the initial value. */
  readonly shown: Execution | null;
  /** The acknowledged writes of the key that are newer than the value. */
  readonly missed: readonly Execution[];
}

export function checkPrefixes(run: Run, observations: readonly Observation[]): void {
  const { history, topology } = run;
  const byLoad = Map.groupBy(observations, ({ read }) => read.loadSeq);
  byLoad.delete(Infinity);
  for (const all of byLoad.values()) {
    // The first observation of a write binds the most reads.
    const byRead = Map.groupBy(all, ({ read }) => read);
    const byWrite = Map.groupBy(all, ({ id, shown }) => `${shown?.seq} ${id}`);
    const firsts = [...byWrite.values()].map(([first]) => first);
    for (const late of all.filter(({ missed }) => missed.length > 0)) {
      history.reach('a replica lacks an acknowledged write');
      const { read, id } = late;
      const isBinding = (early: Observation): boolean =>
        early.shown !== null &&
        (early.read === read || early.read.request!.answeredSeq < read.request!.sentSeq) &&
        // Each slot of a cluster and each region of a group has its own order.
        (topology.seesAllKeys || slotOf(early.id) === slotOf(id));
      for (const early of [...byRead.get(read)!, ...firsts].filter(isBinding)) {
        const missed = late.missed.find((write) => precedes(write, early.shown!));
        if (missed === undefined) continue;
        const excuse = findExcuse(history, early, late, missed);
        if (excuse !== null) history.reach(`a replica shows no prefix because of ${excuse}`);
        else return history.fail('prefix', describe(early, late, missed), [early.id, id]);
      }
    }
  }
}

const slotOf = (id: string): number => slotOfKey(parseKeyId(id).key);

/** Returns true if a prefix that has `later` must have the acknowledged `write` too. */
function precedes(write: Execution, later: Execution): boolean {
  if (write.request!.answeredSeq < later.seq) return true;
  // If `later` has not lasted, the value is from a still later write, to which only the rule above applies.
  if (fateOf(later) !== 'lasts') return false;
  return write === later || (write.life === later.life && follows(later.request!, write.request));
}

function findExcuse(history: History, early: Observation, { read, id }: Observation, missed: Execution): string | null {
  const window = history.findLoss(id, missed.seq, read.seq) ?? history.findLoss(early.id, early.shown!.seq, read.seq);
  if (window !== undefined) return window.cause;
  // While a slot moves key by key, its two masters each have their own writes and their own replicas.
  if (missed.request?.isAsked && missed.life.server !== early.shown!.life.server) return 'a write at an importing node';
  const { life, loadSeq } = read;
  const earlier = life.server.lives.filter(({ startMs }) => startMs <= life.startMs);
  // Other workers may have applied the writes after one that has failed.
  if (earlier.some(({ hadMemoryError }) => hadMemoryError)) return 'refused memory';
  const isRestarted = life.previous !== null && loadSeq === life.periods[0].fromSeq;
  const omitsKey = earlier.some(({ periods }) =>
    periods.some(({ settings }) => policyOf({ ...settings, appendonly: 'yes' }, id) === POLICY.none),
  );
  return isRestarted && omitsKey ? 'a restart without the keys of a durability rule' : null;
}

function describe(early: Observation, { read, id }: Observation, missed: Execution): string {
  const name = ({ request }: Execution): string => (request === null ? 'no request' : `#${request.id}`);
  const shown = `${read.life.server.name} has shown the write of ${name(early.shown!)} to ${early.id} in ${name(early.read)}`;
  return `${shown}, but in ${name(read)} it lacks the write of ${name(missed)} to ${id}`;
}
