/**
 * The durability oracle for a server's own files (docs/guide/server.md, "Guarantees in detail"). After a restart, each
 * shard must be as it was at one point of the previous process, its *cut*. The cuts split no transaction, and no cut is
 * before a change that a client has seen and that the fsync policy protects. A snapshot has one cut for all shards.
 */
import { DurabilityRules } from '../../../../src/engine/api/rules/durability-rules.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { MINUS } from '../../../../src/resp/ascii.ts';
import { POLICY, type Policy } from '../../../../src/storage/journal/journal-memory.ts';
import { slotOf } from '../../../../src/storage/keyspace/slot.ts';
import { type Execution, fateOf, type History } from '../history.ts';
import type { Settings } from '../plan.ts';
import type { Life } from '../server.ts';
import type { Twin } from './twin.ts';
import { ABSENT, isServersOwn, parseKeyId, type Value } from './values.ts';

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
  if (policies.includes(POLICY.none) || life.hadSystemError) return true;
  // An earlier process may have left bytes in the page cache.
  const earlier = life.server.lives.flatMap(({ periods }) => periods.map(({ settings }) => policyOf(settings, id)));
  return life.ending?.how === 'power loss' && earlier.some((policy) => policy !== POLICY.always);
}

/** Compares the data that `next` has loaded with the history of the process that served before it. */
export function checkRecovery(next: Life, history: History, twin: Twin): void {
  const between: Life[] = [];
  let life = next.previous;
  for (; life !== null && life.loaded === null; life = life.previous) between.push(life);
  if (life === null || life.hasReceivedData || next.hasReceivedData || between.some((one) => one.hasReceivedData))
    return;
  const modes = new Set(
    [life, ...between, next].flatMap(({ periods }) => periods.map(({ settings }) => settings['appendonly'])),
  );
  if (modes.size > 1) return;
  const hasLostPower = [life, ...between].some(({ ending }) => ending?.how === 'power loss');
  const text = new Recovery(life, next, hasLostPower, history, twin).check();
  if (text !== null)
    history.fail('recovery', `${next.server.name} after its ${life.ending?.how}: ${text.text}`, text.keys);
}

function handsOut([name]: readonly string[]): boolean {
  return COMMANDS.byName(name)?.handsOut === true;
}

type Violation = { text: string; keys: string[] };

class Recovery {
  private readonly life: Life;
  private readonly next: Life;
  private readonly hasLostPower: boolean;
  private readonly twin: Twin;
  private readonly hasAof: boolean;
  private readonly executions: Execution[];
  /** The changes of each shard, in order. */
  private readonly changes: Change[][];

  constructor(life: Life, next: Life, hasLostPower: boolean, history: History, twin: Twin) {
    this.life = life;
    this.next = next;
    this.hasLostPower = hasLostPower;
    this.twin = twin;
    this.hasAof = life.periods[0].settings['appendonly'] === 'yes';
    this.executions = history.executions.filter((execution) => execution.life === life && !execution.isUndone);
    this.changes = life.acceptor!.access.spaces.map(() => []);
    for (const execution of this.executions)
      for (const [id, { seq, before, after }] of execution.accesses)
        if (before !== after && this.isChecked(id))
          this.changes[this.shardOf(id)].push({ seq, id, value: after, execution });
    for (const changes of this.changes) changes.sort((a, b) => a.seq - b.seq);
  }

  check(): Violation | null {
    // What the process has loaded may itself not have been synced.
    const mayPrecedeLoad =
      this.hasLostPower && this.life.previous !== null && this.life.previous.ending?.how !== 'power loss';
    const floors = this.floors();
    const cuts: number[][] = [];
    for (const shard of this.changes.keys()) {
      const found = this.possibleCuts(shard, floors[shard]);
      if (Array.isArray(found)) cuts.push(found);
      else if (floors[shard] > 0 || !mayPrecedeLoad) return found;
      else cuts.push([0]);
    }
    return this.findSplit(cuts);
  }

  private shardOf(id: string): number {
    const key = Buffer.from(parseKeyId(id).key, 'latin1');
    return this.hasAof ? this.life.acceptor!.access.shardOfSlot[slotOf(key, 0, key.length)] : 0;
  }

  private isChecked(id: string): boolean {
    if (isServersOwn(id)) return false;
    return !this.hasAof || this.life.periods.every(({ settings }) => policyOf(settings, id) !== POLICY.none);
  }

  /** Returns for each shard how many of its changes must have survived. */
  private floors(): number[] {
    const { life } = this;
    const isSaved = life.ending?.how === 'exit' && life.ending.code === 0 && !this.hasLostPower;
    const floors = this.changes.map(() => 0);
    if (!this.hasAof && !(isSaved && life.periods.every(({ settings }) => settings['save'] !== ''))) return floors;
    for (const execution of this.executions) {
      if (fateOf(execution) !== 'lasts') continue;
      // UNSAVED replaces neither an error nor a reply with removed data, as that of LPOP, so these prove no write.
      const { unit, replies } = execution.request!;
      if (life.hadSystemError && (replies![unit.resultAt][0] === MINUS || unit.commands.some(handsOut))) continue;
      for (const [id, { seq, before, after, isNamed }] of execution.accesses) {
        // While the disk fails, a reply proves only its own changes, and the deletion of an expired key is none.
        const isProved = life.hadSystemError
          ? !this.twin.isSame(before, after, execution.serverMs)
          : isNamed || before !== after;
        if (!isProved || !this.isChecked(id) || !this.isProtected(execution, id)) continue;
        const shard = this.shardOf(id);
        const count = 1 + this.changes[shard].findLastIndex((change) => change.id === id && change.seq <= seq);
        floors[shard] = Math.max(floors[shard], count);
      }
    }
    return floors;
  }

  private isProtected({ request }: Execution, id: string): boolean {
    if (!this.hasLostPower) return true;
    const { life } = this;
    const policies = life
      .settingsDuring(request!.sentSeq, request!.answeredSeq)
      .map((settings) => policyOf(settings, id));
    if (policies.every((policy) => policy === POLICY.always)) return true;
    const isOld = request!.answeredMs < life.endMs - EVERYSEC_MS && !life.hadDiskFault;
    return isOld && life.periods.every(({ settings }) => policyOf(settings, id) !== POLICY.no);
  }

  /** Returns the numbers of changes, from `floor` on, after which the shard equals its recovered data. */
  private possibleCuts(shard: number, floor: number): number[] | Violation {
    const { state: recovered, horizonMs } = this.next.loaded!;
    const state = new Map(this.life.loaded!.state);
    const matches = (id: string): boolean =>
      this.twin.isSame(state.get(id) ?? ABSENT, recovered.get(id) ?? ABSENT, horizonMs);
    const ids = [...state.keys(), ...recovered.keys()].filter((id) => this.isChecked(id) && this.shardOf(id) === shard);
    const changes = this.changes[shard];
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
    const text = `shard ${shard} is in no state that it had since ${after}. In the closest one, ${closest.id} is\n  ${want}\nbut it is\n  ${have}`;
    return { text, keys: [closest.id] };
  }

  /** Lowers the cuts until none splits an execution. Returns a violation if that is impossible. */
  private findSplit(cuts: number[][]): Violation | null {
    const parts = new Map<Execution, { shard: number; index: number }[]>();
    for (const [shard, changes] of this.changes.entries())
      for (const [index, { execution }] of changes.entries())
        parts.set(execution, [...(parts.get(execution) ?? []), { shard, index }]);
    for (let hasChanged = true; hasChanged; ) {
      hasChanged = false;
      for (const [execution, list] of parts) {
        const kept = list.filter(({ shard, index }) => index < cuts[shard].at(-1)!);
        if (kept.length === 0 || kept.length === list.length) continue;
        hasChanged = true;
        for (const { shard, index } of kept) while (cuts[shard].at(-1)! > index) cuts[shard].pop();
        if (cuts.some((possible) => possible.length === 0))
          return {
            text: `only a part of request #${execution.request?.id} has survived`,
            keys: [...execution.accesses.keys()],
          };
      }
    }
    return null;
  }
}
