/**
 * The durability oracle for a server's own files (docs/guide/server.md, "Guarantees in detail"). After a restart, the
 * data must be as it was at one point of the previous process, the *cut*. The cut splits no transaction and keeps the
 * order of each pipeline. It is not before a change that a client has seen and that the fsync policy protects.
 */
import { DurabilityRules } from '../../../../src/engine/api/rules/durability-rules.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { MINUS } from '../../../../src/resp/ascii.ts';
import { POLICY, type Policy } from '../../../../src/storage/journal/journal-memory.ts';
import { type Execution, fateOf, type History, type Request } from '../history.ts';
import type { Settings } from '../plan.ts';
import type { Life, SettingsPeriod } from '../server.ts';
import type { Twin } from './twin.ts';
import { ABSENT, isServersOwn, parseKeyId, type State, type Value } from './values.ts';

/** With `everysec` and a healthy disk, a power loss takes no write that was acknowledged this long before it. */
const EVERYSEC_MS = 3000;

interface Change {
  readonly seq: number;
  readonly id: string;
  readonly value: Value;
  readonly execution: Execution;
}

/** Returns the fsync policy of a key. `none` also stands for an AOF that is off, or that is being turned on. */
export function policyOf(settings: Settings, id: string): Policy {
  if (settings['appendonly'] !== 'yes' && settings['raft-peers'] === undefined) return POLICY.none;
  const general = settings['raft-peers'] ? POLICY.always : POLICY[settings['appendfsync'] as 'always'];
  if (!settings['durability-rule']) return general;
  const { db, key } = parseKeyId(id);
  return new DurabilityRules(settings['durability-rule']).policyOf(
    db,
    Buffer.from(key, 'latin1'),
    0,
    key.length,
    general,
  );
}

/** Returns true if the way in which a process has ended allows the loss of an acknowledged write to a key. */
export function mayLose(life: Life, id: string): boolean {
  const policies = life.periods.map(({ settings }) => policyOf(settings, id));
  // While the disk fails, reads continue and show changes that are not written.
  if (policies.includes(POLICY.none) || life.hadDiskError) return true;
  // An earlier process may have left bytes in the page cache.
  const earlier = life.server.lives.flatMap(({ periods }) => periods.map(({ settings }) => policyOf(settings, id)));
  return life.ending?.how === 'power loss' && earlier.some((policy) => policy !== POLICY.always);
}

/**
 * Returns the periods of a process since it last turned its AOF on, or all periods if it was always on. Returns none if
 * the AOF may have been off at the end, or if a request to turn it off was refused, perhaps after it had begun.
 */
function periodsWithAof({ periods }: Life): SettingsPeriod[] {
  const without = periods.filter(({ settings }) => settings['appendonly'] !== 'yes');
  const later = periods.filter(({ toSeq }) => without.every((off) => toSeq > off.toSeq));
  return later.every(({ fromSeq }) => without.every((off) => fromSeq > off.fromSeq)) ? later : [];
}

/** Compares the data that `next` has loaded with the history of the process that served before it. */
export function checkRecovery(next: Life, history: History, twin: Twin): void {
  const between: Life[] = [];
  let life = next.previous;
  for (; life !== null && life.loaded === null; life = life.previous) between.push(life);
  if (life === null) return;
  const base = life.hasReceivedData ? life.promoted : life.loaded;
  if (base === null || next.hasReceivedData || between.some((one) => one.hasReceivedData))
    return history.reach("a recovery is not checked: the data is another server's");
  const withAof = periodsWithAof(life);
  const periods = withAof.length > 0 ? withAof : life.periods;
  const starts = [...between, next].map((one) => one.periods[0]);
  if (new Set([...periods, ...starts].map(({ settings }) => settings['appendonly'])).size > 1)
    return history.reach('a recovery is not checked: the AOF was turned off');
  if (periods[0] !== life.periods[0]) history.reach('a restart loads an AOF that was turned on at run time');
  const hasLostPower = [life, ...between].some(({ ending }) => ending?.how === 'power loss');
  const text = new Recovery(life, base, periods, next, hasLostPower, history, twin).check();
  const oracle = base === life.promoted ? 'promotion' : 'recovery';
  history.reach(`the recovery of a ${base === life.promoted ? 'promoted replica' : 'server'} is checked`);
  if (text !== null) history.fail(oracle, `${next.server.name} after its ${life.ending?.how}: ${text.text}`, text.keys);
}

/**
 * Returns the write whose worker has died without memory for its record. Its latches stay held, so nobody has seen it,
 * but other workers may write to other shards until the process exits.
 */
function findUnrecordedWrite({ ending, process }: Life, history: History): Execution | undefined {
  if (ending?.how !== 'exit' || !ending.cause.endsWith('the record of a write that has started')) return undefined;
  const last = history.executions.findLast(({ task }) => task === process.failedTask);
  return last?.request?.replies === null ? last : undefined;
}

function handsOut([name]: readonly string[]): boolean {
  return COMMANDS.byName(name)?.handsOut === true;
}

/** The data with which the checked part of a life begins. */
type Base = { readonly state: State; readonly seq: number };
type Violation = { text: string; keys: string[] };

class Recovery {
  private readonly life: Life;
  /** The settings under which the files were written. */
  private readonly periods: readonly SettingsPeriod[];
  private readonly base: Base;
  private readonly next: Life;
  private readonly history: History;
  private readonly hasLostPower: boolean;
  private readonly twin: Twin;
  private readonly hasAof: boolean;
  private readonly executions: Execution[];
  /** WAITAOF has confirmed the writes that were acknowledged before this sequence number. */
  private readonly syncedSeq: number;
  /** The changes of all shards, in their serial order. */
  private readonly changes: Change[] = [];

  constructor(
    life: Life,
    base: Base,
    periods: readonly SettingsPeriod[],
    next: Life,
    hasLostPower: boolean,
    history: History,
    twin: Twin,
  ) {
    this.life = life;
    this.periods = periods;
    this.base = base;
    this.next = next;
    this.history = history;
    this.hasLostPower = hasLostPower;
    this.twin = twin;
    this.hasAof = periods[0].settings['appendonly'] === 'yes';
    const unrecorded = findUnrecordedWrite(life, history);
    if (unrecorded !== undefined) history.reach('a recovery lacks the write whose record has ended the process');
    this.executions = history.executions.filter(
      (one) => one.life === life && one.seq > base.seq && !one.isUndone && one !== unrecorded,
    );
    this.syncedSeq = history.requests.findLast((request) => confirmsSync(request, life))?.sentSeq ?? 0;
    for (const execution of this.executions)
      for (const [id, { seq, before, after }] of execution.accesses)
        if (before !== after && this.isChecked(id)) this.changes.push({ seq, id, value: after, execution });
    const placeOf = (change: Change): number => history.serialOrder.seqOf(change.execution, change);
    this.changes.sort((a, b) => placeOf(a) - placeOf(b) || a.seq - b.seq);
  }

  check(): Violation | null {
    const floor = this.floor();
    const cuts = this.possibleCuts(floor);
    if (!Array.isArray(cuts)) {
      if (floor > 0 || !this.mayPrecedeBase()) return cuts;
      this.history.reach('a recovery may lack unsynced data that the process has loaded or received');
      return null;
    }
    const violations = cuts.map((cut) => this.findSplit(cut));
    return violations.includes(null) ? null : violations.at(-1)!;
  }

  /** Returns true if the files need not contain the data that the process has begun with. */
  private mayPrecedeBase(): boolean {
    const { life, hasLostPower } = this;
    if (this.base === life.promoted) return hasLostPower || !this.hasAof || life.hadDiskError;
    return hasLostPower && life.previous !== null && life.previous.ending?.how !== 'power loss';
  }

  private isChecked(id: string): boolean {
    if (isServersOwn(id)) return false;
    return !this.hasAof || this.periods.every(({ settings }) => policyOf(settings, id) !== POLICY.none);
  }

  /** Returns how many of the changes must have survived. */
  private floor(): number {
    const { life } = this;
    const isSaved = life.ending?.how === 'exit' && life.ending.code === 0 && !this.hasLostPower;
    // Turning the AOF on writes and syncs all data.
    let floor = 1 + this.changes.findLastIndex(({ seq }) => seq < this.periods[0].fromSeq);
    if (!this.hasAof && !(isSaved && life.periods.every(({ settings }) => settings['save'] !== ''))) return floor;
    for (const execution of this.executions) {
      if (fateOf(execution) !== 'lasts') continue;
      // UNSAVED replaces neither an error nor a reply with removed data, as that of LPOP, so these prove no write.
      const { unit, replies } = execution.request!;
      if (life.hadDiskError && (replies![unit.resultAt][0] === MINUS || unit.commands.some(handsOut))) continue;
      for (const [id, { seq, before, after, isNamed }] of execution.accesses) {
        // While the disk fails, a reply proves only its own changes, and the deletion of an expired key is none.
        const isProved = life.hadDiskError
          ? !this.twin.isSame(before, after, execution.serverMs)
          : isNamed || before !== after;
        if (!isProved || !this.isChecked(id) || !this.isProtected(execution, id)) continue;
        floor = Math.max(floor, 1 + this.changes.findLastIndex((change) => change.id === id && change.seq <= seq));
      }
    }
    return floor;
  }

  private isProtected({ request }: Execution, id: string): boolean {
    if (!this.hasLostPower) return true;
    const { life } = this;
    const policies = life
      .settingsDuring(request!.sentSeq, request!.answeredSeq)
      .map((settings) => policyOf(settings, id));
    if (policies.every((policy) => policy === POLICY.always)) return true;
    if (request!.answeredSeq < this.syncedSeq) return true;
    const isOld = request!.answeredMs < life.endMs - EVERYSEC_MS && !life.hadDiskFault;
    return isOld && this.periods.every(({ settings }) => policyOf(settings, id) !== POLICY.no);
  }

  /** Returns the numbers of changes, from `floor` on, after which the data equals the recovered data. */
  private possibleCuts(floor: number): number[] | Violation {
    const { state: recovered, horizonMs } = this.next.loaded!;
    const state = new Map(this.base.state);
    const matches = (id: string): boolean =>
      this.twin.isSame(state.get(id) ?? ABSENT, recovered.get(id) ?? ABSENT, horizonMs);
    const ids = [...state.keys(), ...recovered.keys()].filter((id) => this.isChecked(id));
    const { changes } = this;
    for (const { id, value } of changes.slice(0, floor)) state.set(id, value);
    const differing = new Set([...ids, ...changes.map(({ id }) => id)].filter((id) => !matches(id)));
    const cuts: number[] = [];
    let closest = { count: Infinity, id: '', value: ABSENT };
    for (let cut = floor; ; cut++) {
      const [first] = differing;
      if (first === undefined) cuts.push(cut);
      else if (differing.size <= closest.count)
        closest = { count: differing.size, id: first, value: state.get(first) ?? ABSENT };
      if (cut === changes.length) break;
      const { id, value } = changes[cut];
      state.set(id, value);
      if (matches(id)) differing.delete(id);
      else differing.add(id);
    }
    if (cuts.length > 0) return cuts;
    const [have, want] = [recovered.get(closest.id) ?? ABSENT, closest.value].map((value) =>
      this.twin.visibleAt(value, horizonMs).slice(0, 400),
    );
    const after = floor === 0 ? 'the start' : `request #${changes[floor - 1].execution.request?.id}`;
    const text = `the data is in no state that it had since ${after}. In the closest one, ${closest.id} is\n  ${want}\nbut it is\n  ${have}`;
    return { text, keys: [closest.id] };
  }

  /**
   * Returns a violation if the cut splits an execution, or keeps a command without an earlier one of its pipeline. The
   * changes of a sorted batch are not in program order.
   */
  private findSplit(cut: number): Violation | null {
    const task = this.changes[cut]?.execution.task;
    const inTask = (changes: Change[]) =>
      changes.flatMap(({ execution }) => (execution.task === task ? [execution] : []));
    const kept = inTask(this.changes.slice(0, cut));
    for (const lost of inTask(this.changes.slice(cut))) {
      const keys = [...lost.accesses.keys()];
      if (kept.includes(lost)) return { text: `only a part of request #${lost.request?.id} has survived`, keys };
      const later = kept.find(({ request }) => request !== null && follows(request, lost.request));
      if (later !== undefined)
        return { text: `request #${later.request!.id} has survived without #${lost.request!.id}`, keys };
    }
    return null;
  }
}

/** Returns true for a WAITAOF with which a process has confirmed its own files. It covers the writes of all clients. */
function confirmsSync({ unit, replies, endpoint, sentSeq, answeredSeq }: Request, life: Life): boolean {
  const isAtLife = sentSeq > life.periods[0].fromSeq && answeredSeq < life.endSeq;
  if (!isAtLife || unit.commands[0][0] !== 'WAITAOF' || endpoint?.peer.machine !== life.server.ip) return false;
  return String(replies![0]).startsWith('*2\r\n:1');
}

/** Returns true if a request is after another in a pipeline. One that was sent again has left its place. */
export function follows(request: Request, other: Request | null): boolean {
  if (other === null || request.attempts > 1 || other.attempts > 1) return false;
  return request.endpoint === other.endpoint && request.id > other.id;
}
