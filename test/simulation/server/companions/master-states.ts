/**
 * The states that the masters of a run have had. An *era* is the time in which one process is the source of one
 * replication history, so the data at its beginning and the later executions of that process give all its states.
 */
import { StreamLog } from '../../../../src/storage/backlog/stream-log.ts';
import { type Execution, fateOf } from '../history.ts';
import { ABSENT, type State, type Value } from '../oracles/values.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { isCopied, isSource } from './servers.ts';

interface Era {
  readonly life: Life;
  readonly id: string;
  readonly seq: number;
  readonly state: State;
  /** When the next era of the process began. */
  endSeq: number;
  endMs: number;
}

/** A value that a snapshot or the stream may show between two times of the scheduler. */
interface Version {
  readonly value: Value;
  readonly origin: Execution | null;
  readonly fromMs: number;
  /** When a later change was acknowledged. The stream can have the changes of other keys before that one. */
  untilMs: number;
}

const MAX_SHOWN = 400;

/** How often each Raft member has ceased to lead. Its replication id stays if its stream has had no reader. */
const STANDBY_COUNTS = new WeakMap<StreamLog, number>();
const { beginStandby } = StreamLog.prototype;
StreamLog.prototype.beginStandby = function (this: StreamLog, next) {
  STANDBY_COUNTS.set(this, (STANDBY_COUNTS.get(this) ?? 0) + 1);
  beginStandby.call(this, next);
};

const acknowledgedMs = (execution: Execution): number =>
  fateOf(execution) === 'lasts' ? execution.request!.answeredMs : Infinity;

export class MasterStates {
  private readonly run: Run;
  private readonly eras: Era[] = [];

  constructor(run: Run) {
    this.run = run;
    run.probe.beforeHandler.push((_, { life }) => this.observe(life));
  }

  /** Notices the eras in which no handler runs. Call it whenever a tool may have heard from a master. */
  observeAll(): void {
    for (const { life } of this.run.servers) this.observe(life);
  }

  /**
   * Returns null if a master had `state` at some time in a range, with no transaction split. Otherwise describes what
   * differs in the closest era.
   */
  findViolation(state: State, fromMs: number, toMs: number): { text: string; keys: string[] } | null {
    let closest = { text: 'no master was running', keys: [] as string[], distance: Infinity };
    for (const era of this.eras.toReversed()) {
      const found = this.endOf(era) < fromMs ? closest : this.compare(era, state, fromMs, toMs);
      if (found === null) return null;
      if (found.distance < closest.distance) closest = found;
    }
    return closest;
  }

  private observe(life: Life): void {
    if (!isSource(life)) return;
    const { history, probe, scheduler } = this.run;
    const { stream } = life.acceptor!;
    const id = `${stream.id} ${STANDBY_COUNTS.get(stream) ?? 0}`;
    const last = this.eras.findLast((era) => era.life === life);
    if (last?.id === id) return;
    const seq = history.nextSeq();
    if (last !== undefined) [last.endSeq, last.endMs] = [seq, scheduler.nowMs];
    this.eras.push({ life, id, seq, state: probe.readAll(life), endSeq: Infinity, endMs: Infinity });
  }

  private executionsOf({ life, seq, endSeq }: Era): Execution[] {
    const isInEra = ({ accesses }: Execution) => accesses.values().some((one) => one.seq > seq && one.seq < endSeq);
    return this.run.history.executions.filter((one) => one.life === life && !one.isUndone && isInEra(one));
  }

  /** A Raft leader is also outdated once a later leader has acknowledged a change, whether or not it knows that. */
  private endOf(era: Era): number {
    const term = Math.max(0, ...this.executionsOf(era).map((one) => (one.isStale ? 0 : one.term)));
    const later = this.run.history.executions.filter(
      (one) => term > 0 && one.term > term && one.life !== era.life && one.firstChangeAt !== undefined,
    );
    return Math.min(era.endMs, era.life.endMs, ...later.map(acknowledgedMs));
  }

  private versionsOf(era: Era, executions: readonly Execution[], state: State): Map<string, Version[]> {
    const changes = executions
      .flatMap((origin) => [...origin.accesses].map(([id, access]) => ({ id, origin, ...access })))
      .filter(({ before, after }) => before !== after)
      .sort((a, b) => a.seq - b.seq);
    const ids = [...new Set([...era.state.keys(), ...state.keys(), ...changes.map(({ id }) => id)])];
    const first = (id: string): Version[] => [
      { value: era.state.get(id) ?? ABSENT, origin: null, fromMs: -Infinity, untilMs: Infinity },
    ];
    const versions = new Map(ids.filter((id) => isCopied(this.run, id)).map((id) => [id, first(id)]));
    for (const { id, origin, after } of changes) {
      const untilMs = acknowledgedMs(origin);
      for (const earlier of versions.get(id) ?? []) earlier.untilMs = Math.min(earlier.untilMs, untilMs);
      versions.get(id)?.push({ value: after, origin, fromMs: origin.atMs, untilMs: Infinity });
    }
    return versions;
  }

  private compare(era: Era, state: State, fromMs: number, toMs: number) {
    const { twin, probe } = this.run;
    const executions = this.executionsOf(era);
    const versions = this.versionsOf(era, executions, state);
    const matches = [...versions].map(([id, all]) => {
      const isFound = (one: Version): boolean =>
        one.fromMs <= toMs &&
        one.untilMs >= fromMs &&
        twin.isSameCopy(one.value, state.get(id) ?? ABSENT, probe.horizonMs);
      return [id, all.filter(isFound)] as const;
    });
    const times = new Set([
      fromMs,
      ...matches.flatMap(([, found]) => found.map((one) => Math.max(one.fromMs, fromMs))),
    ]);
    let closest = { text: '', keys: [] as string[], distance: Infinity };
    for (const ms of times) {
      const isValid = (one: Version): boolean => one.fromMs <= ms && ms <= one.untilMs;
      const differing = matches.flatMap(([id, found]) => (found.some(isValid) ? [] : [id]));
      if (differing.length >= closest.distance && differing.length > 0) continue;
      if (differing.length === 0) {
        const valid = new Map(matches.map(([id, found]) => [id, found.filter(isValid)]));
        const split = executions.find((execution) => isSplit(execution, valid));
        if (split === undefined) return null;
        closest = {
          text: `it has a part of request #${split.request?.id}`,
          keys: [...split.accesses.keys()],
          distance: 0,
        };
        continue;
      }
      const [id] = differing;
      const [had, has] = [versions.get(id)!.findLast(isValid)?.value, state.get(id)].map((value) =>
        twin.visibleAt(value ?? ABSENT, probe.horizonMs).slice(0, MAX_SHOWN),
      );
      const text = `at ${ms.toFixed(1)} ms, ${id} at ${era.life.server.name} was\n  ${had}\nbut it is\n  ${has}`;
      closest = { text, keys: [id], distance: differing.length };
    }
    return closest;
  }
}

/** `found` has the versions that each key may be in. */
function isSplit(execution: Execution, found: ReadonlyMap<string, readonly Version[]>): boolean {
  const changed = [...execution.accesses].filter(([id, { before, after }]) => before !== after && found.has(id));
  const isEach = (isKept: boolean): boolean =>
    changed.some(([id, { seq }]) =>
      found.get(id)!.every(({ origin }) => (origin !== null && origin.accesses.get(id)!.seq >= seq) === isKept),
    );
  return isEach(true) && isEach(false);
}
