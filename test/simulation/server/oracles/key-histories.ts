/**
 * Checks that each key has one history, on whichever servers its requests ran: an acknowledged request finds the value
 * that the last acknowledged write left, or one that a request with an unknown outcome made of it. A lost write, a
 * write that runs twice or in spite of an error, a stale read, and a key that a migration drops all break this chain.
 * A replica may be behind. But no process returns to an older value, not even in a forced failover that promotes it.
 */
import {
  type Access,
  type Execution,
  fateOf,
  finalExecution,
  type History,
  isBetweenProcesses,
  isRaftWatch,
  type LossWindow,
  outcomeOf,
} from '../history.ts';
import type { Life } from '../server.ts';
import type { Observation } from './prefixes.ts';
import type { Twin } from './twin.ts';
import { ABSENT, isServersOwn, type Value } from './values.ts';

interface Version {
  readonly value: Value;
  /** The execution that has made the version, or null for the initial one. */
  readonly origin: Execution | null;
  /** A request that is sent after this sequence number must not see the version. */
  visibleUntil: number;
}

const MAX_SHOWN = 400;

/** Returns what the stale reads have found. */
export function checkKeyHistories(history: History, twin: Twin): Observation[] {
  const observations: Observation[] = [];
  const uses = new Map<string, [Execution, Access][]>();
  /** For each key, the sequence numbers at which a node has deleted it because another node has it now. */
  const moves = new Map<string, number[]>();
  for (const execution of history.executions) {
    if (execution.isMove)
      for (const [id, { seq, before, after }] of execution.accesses)
        if (before !== ABSENT && after === ABSENT) moves.set(id, [...(moves.get(id) ?? []), seq]);
    const isVoid = fateOf(execution) === 'is void' && !isLostAttempt(execution, history);
    if (isVoid || execution.isMove || isRaftWatch(execution)) continue;
    for (const [id, access] of execution.accesses) {
      if (!access.isNamed && access.before === access.after) continue;
      if (!uses.has(id)) uses.set(id, []);
      uses.get(id)!.push([execution, access]);
    }
  }
  let first: { seq: number; id: string; text: string; oracle: string } | null = null;
  for (const [id, list] of uses) {
    if (isServersOwn(id)) continue;
    const key = new KeyHistory(id, history, twin, observations, moves.get(id) ?? []);
    for (const [execution, access] of list.sort(([, a], [, b]) => a.seq - b.seq)) {
      // As in Redis, a replica does not know that its master moves a slot, so it shows a moved key as missing.
      const hasMoved =
        execution.life.server.settings['cluster-enabled'] === 'yes' && moves.get(id)?.some((seq) => seq < access.seq);
      if (execution.isStale && access.before === ABSENT && hasMoved) {
        history.reach('a replica lacks a key that has moved to another node');
        continue;
      }
      const text = key.add(execution, access);
      const oracle = execution.isStale ? 'replica' : isPromoted(execution) ? 'promotion' : 'key history';
      if (text !== null && access.seq < (first?.seq ?? Infinity)) first = { seq: access.seq, id, text, oracle };
      if (text !== null) break;
    }
  }
  if (first !== null) history.fail(first.oracle, `${first.id}: ${first.text}`, [first.id]);
  return observations;
}

const isPromoted = ({ life, seq }: Execution): boolean => life.promoted !== null && life.promoted.seq < seq;

/**
 * Returns true for an attempt whose changes may have been lost, so that the request has rightly run again or been
 * refused: under CLIENT ONCE after a failover, or on a key that Raft does not log. Other clients may have seen the
 * changes before the loss.
 */
function isLostAttempt(execution: Execution, history: History): boolean {
  const { request, seq, isUndone } = execution;
  const last = request === null || isUndone ? undefined : finalExecution(request);
  if (last === undefined || (last === execution && outcomeOf(request!) !== 'refused')) return false;
  const endSeq = last === execution ? request!.answeredSeq : last.seq;
  return history.lossWindows.some(
    ({ fromSeq, toSeq, includes }) => fromSeq <= endSeq && toSeq >= seq && execution.accesses.keys().some(includes),
  );
}

class KeyHistory {
  private readonly id: string;
  private readonly history: History;
  private readonly observations: Observation[];
  private readonly twin: Twin;
  private readonly moves: readonly number[];
  private readonly windows: readonly LossWindow[];
  private readonly versions: Version[] = [{ value: ABSENT, origin: null, visibleUntil: Infinity }];
  /** The versions that a write may find, oldest first. */
  private current = [...this.versions];
  /** The sequence number of the last execution that has ruled out versions. */
  private confirmedSeq = 0;
  /** For each process, its last use of the key, and the index of the oldest version that it can have had afterwards. */
  private readonly lastUses = new Map<Life, { execution: Execution; index: number }>();

  /** `moves` are the sequence numbers at which a node has given the key away. */
  constructor(id: string, history: History, twin: Twin, observations: Observation[], moves: readonly number[]) {
    this.moves = moves;
    this.id = id;
    this.history = history;
    this.twin = twin;
    this.observations = observations;
    this.windows = history.lossWindows.filter((window) => window.includes(id));
  }

  /** Adds the next use of the key. Returns the violation, or null. */
  add(execution: Execution, { seq, before, after, isNamed }: Access): string | null {
    const { request, horizonMs, life } = execution;
    // FLUSHDB at a node also deletes the copies that the node still has of a slot that it has given away.
    const lasts = fateOf(execution) === 'lasts' && (isNamed || life.server.settings['cluster-enabled'] !== 'yes');
    const writes = !this.twin.isSame(before, after, execution.serverMs);
    const isFound = ({ value }: Version): boolean => this.twin.isSameCopy(value, before, horizonMs);
    const loss = this.windows.find((one) => one.fromSeq <= seq && one.toSeq >= this.confirmedSeq);
    const mayBeOld = execution.isStale || loss !== undefined;
    const found = this.current.find(isFound);
    const isOwn = ({ origin }: Version): boolean => origin?.request === request && fateOf(origin) === 'is void';
    if (lasts && writes && found !== undefined && isOwn(found) && this.versions.filter(isFound).every(isOwn))
      return `request #${request!.id} has run twice: it found the value that its earlier attempt had left`;
    if (lasts && found?.origin?.request && fateOf(found.origin) !== 'lasts')
      this.history.reach(
        `a request finds a write that ${fateOf(found.origin) === 'may last' ? 'may last' : 'was lost afterwards'}`,
      );
    const isShifted = found === undefined && execution.isArrival && this.differsOnlyInExpiry(after, execution.serverMs);
    if (isShifted) this.history.reach('MIGRATE has shifted an expiry time');
    if (found === undefined && !isShifted) {
      const sinceSeq = mayBeOld ? 0 : writes || request === null ? Infinity : request.sentSeq;
      const isExplained = this.versions.findLast((one) => one.visibleUntil >= sinceSeq && isFound(one)) !== undefined;
      if (!isExplained) return lasts ? this.describe(execution, before) : null;
      if (lasts && !execution.isStale && loss !== undefined) this.history.reach(`a write is lost in ${loss.cause}`);
    }
    const regression = lasts ? this.addUse(execution, before, isFound) : null;
    if (regression !== null) return regression;
    if (lasts && execution.isStale && isNamed) this.observe(execution, isFound);
    // PFCOUNT updates the cache of a replica's HyperLogLog, which does not make that copy newer than the master's.
    if (execution.isStale && before !== after && this.twin.isSameCopy(before, after, execution.serverMs)) {
      this.history.reach('a read on a replica updates only a cache');
      return null;
    }
    if (lasts && before !== after) this.lastUses.set(life, { execution, index: this.versions.length });
    const made = { value: after, origin: execution, visibleUntil: Infinity };
    const isConfirmed =
      lasts && !execution.isStale && !this.windows.some((one) => one.fromSeq <= seq && seq <= one.toSeq);
    if (isConfirmed && (writes || found !== undefined || mayBeOld)) {
      // A read rules out only older versions. A newer one may belong to a write that is not committed yet.
      const outdated = writes || found === undefined ? this.current.length : this.current.indexOf(found);
      for (const version of this.current.splice(0, outdated)) version.visibleUntil = request!.answeredSeq;
      this.confirmedSeq = seq;
    }
    if (before !== after || this.current.length === 0) {
      this.versions.push(made);
      this.current.push(made);
    }
    return null;
  }

  /** Returns the violation if a process has an older version than before, although it has not loaded other data. */
  private addUse(execution: Execution, found: Value, isFound: (version: Version) => boolean): string | null {
    const { life, loadSeq, seq, request, horizonMs } = execution;
    const last = this.lastUses.get(life);
    // A slot can return with what another process has left of it.
    const hasMoved = last !== undefined && this.moves.some((one) => last.execution.seq < one && one < seq);
    const mayImport =
      life.server.settings['cluster-enabled'] === 'yes' && (hasMoved || this.history.events.has('change the shape'));
    const mayLose = (window: LossWindow): boolean =>
      window.fromSeq <= seq && window.toSeq >= last!.execution.seq && (mayImport || !isBetweenProcesses(window));
    const isBound = last?.execution.loadSeq === loadSeq && loadSeq !== Infinity && !this.windows.some(mayLose);
    if (isBound && last.execution.isStale && !execution.isStale)
      this.history.reach('a promoted replica uses a key that it has shown');
    const index = this.versions.findIndex((version, i) => (!isBound || i >= last.index) && isFound(version));
    this.lastUses.set(life, { execution, index });
    if (index >= 0 || !isBound) return null;
    const value = this.twin.visibleAt(found, horizonMs).slice(0, MAX_SHOWN);
    return `request #${request!.id} at ${life.server.name} found\n  ${value}\nwhich is older than what #${last.execution.request!.id} left there`;
  }

  private observe(read: Execution, isFound: (version: Version) => boolean): void {
    const { id, versions } = this;
    const newer = versions.slice(versions.findLastIndex(isFound) + 1);
    const missed = newer.flatMap(({ origin }) => (origin !== null && fateOf(origin) === 'lasts' ? origin : []));
    this.observations.push({ read, id, shown: versions[this.lastUses.get(read.life)!.index].origin, missed });
  }

  /** As in Redis, MIGRATE sends a relative TTL, so the expiry time shifts by the delay and by the clocks' offset. */
  private differsOnlyInExpiry(arrived: Value, nowMs: number): boolean {
    const { expiresAt } = arrived;
    return (
      expiresAt !== Infinity &&
      this.current.some(
        ({ value }) => value.expiresAt !== Infinity && this.twin.isSame({ ...value, expiresAt }, arrived, nowMs),
      )
    );
  }

  private describe({ request, life, horizonMs }: Execution, found: Value): string {
    const show = (value: Value): string => this.twin.visibleAt(value, horizonMs).slice(0, MAX_SHOWN);
    const originOf = ({ origin }: Version): string =>
      origin?.request ? `request #${origin.request.id}` : 'no request';
    const expected = this.current.slice(-3).map((version) => `\n  ${show(version.value)} (from ${originOf(version)})`);
    return `request #${request!.id} at ${life.server.name} found\n  ${show(found)}\nbut the value must be${expected.join(' or')}`;
  }
}
