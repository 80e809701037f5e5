/**
 * Transactions of all kinds on lists in several shards, and reads at followers. Their history must be strictly
 * serializable.
 */
import { deepStrictEqual } from 'node:assert';
import type { Reply } from '../../../support/reply-reader.ts';
import type { Command } from '../../../support/resp-client.ts';
import { pauseFor } from '../../../support/wait-until.ts';
import { type Append, checkListAppend, type ListTransaction, type Read } from '../../checkers/list-append.ts';
import { commandOf, plannedOperations, type Roll, withReply } from '../../checkers/list-append-clients.ts';
import { allOk, type GroupClients, outcomeOf } from './group-clients.ts';
import { type KeySet, KeySets } from './key-sets.ts';
import type { CheckedLoad } from './paced-load.ts';
import { pick } from './run-plan.ts';

type Steps = readonly (Append | Read)[];

const SCRIPT = `local replies = {}
for i, key in ipairs(KEYS) do
  replies[i] = ARGV[i] == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, ARGV[i])
end
return replies`;
const RETRIES = 20;
const RETRY_MS = 100;

const readOf = (key: string): Read => ({ kind: 'read', key, values: [] });
const asMulti = (steps: Steps): Command[] => [['MULTI'], ...steps.map(commandOf), ['EXEC']];
const asScript = (steps: Steps): Command[] => [
  ['EVAL', SCRIPT, steps.length, ...steps.map(({ key }) => key), ...steps.map((s) => ('value' in s ? s.value : ''))],
];

export class ListLoad implements CheckedLoad {
  readonly sets: KeySets;
  /** Counts the transactions that took effect, by kind. */
  readonly kinds: Record<string, number> = {};
  answered = 0;
  private readonly history: ListTransaction[] = [];
  /** The idle CLIENT ONCE sessions of each slot range (see `KeySet.area`). */
  private readonly sessions: { name: string; number: number }[][];
  private readonly clients: GroupClients;
  private readonly roll: Roll;
  private values = 0;

  constructor(clients: GroupClients, areas: number, roll: Roll) {
    this.sets = new KeySets('list', areas, roll);
    this.sessions = Array.from({ length: areas }, () => []);
    this.clients = clients;
    this.roll = roll;
  }

  step(): Promise<unknown> {
    const { roll } = this;
    const set = this.sets.next();
    const steps = plannedOperations(roll, set.keys, () => String(this.values++));
    const key = pick(roll, set.keys);
    return pick<() => Promise<unknown>>(roll, [
      () => this.plain('MULTI', set, steps, asMulti),
      () => this.plain('script', set, steps, asScript),
      () => this.optimistic('WATCH', set, [readOf(key)], steps),
      // Snapshot isolation is serializable if a transaction writes what it has read, or writes nothing.
      () => this.optimistic('snapshot', set, [readOf(key)], [this.appendTo(key)]),
      () => this.optimistic('snapshot', set, set.keys.map(readOf), []),
      () => this.once(set, [...steps, this.appendTo(key)]),
      () => this.stale(set, pick(roll, [50, 200, 500])),
      () => this.afterToken(set, this.appendTo(key)),
    ])();
  }

  private appendTo(key: string): Append {
    return { kind: 'append', key, value: String(this.values++) };
  }

  /**
   * Adds a transaction to the history. `reply` is the array of the steps' replies, null for a conflict, or an error.
   * Returns true if the transaction is known to have taken effect.
   */
  private record(kind: string, callMs: number, steps: Steps, reply: Reply): boolean {
    const outcome = reply === null ? 'fail' : outcomeOf(reply);
    const operations = outcome === 'ok' ? steps.map((step, i) => withReply(step, (reply as Reply[])[i])) : steps;
    const returnMs = outcome === 'info' ? Infinity : performance.now();
    this.history.push({ client: this.history.length, callMs, returnMs, outcome, operations });
    if (outcome !== 'ok') return false;
    this.answered++;
    this.kinds[kind] = (this.kinds[kind] ?? 0) + 1;
    return true;
  }

  /** Returns the last reply, or null if nothing was sent. */
  private async send(set: KeySet, commands: Command[], mode?: Command): Promise<Reply> {
    return (await this.clients.use(set.area, (send) => send(...commands), mode))?.at(-1) ?? null;
  }

  private async plain(kind: string, set: KeySet, steps: Steps, form: typeof asMulti): Promise<boolean> {
    const callMs = performance.now();
    return this.record(kind, callMs, steps, await this.send(set, form(steps)));
  }

  readAll(set: KeySet): Promise<boolean> {
    return this.plain('MULTI', set, set.keys.map(readOf), asMulti);
  }

  private optimistic(kind: 'WATCH' | 'snapshot', set: KeySet, reads: Read[], steps: Steps): Promise<unknown> {
    const begin = kind === 'WATCH' ? ['WATCH', ...reads.map(({ key }) => key)] : ['CLIENT', 'SNAPSHOT', 'ON'];
    const end = kind === 'WATCH' ? ['UNWATCH'] : ['CLIENT', 'SNAPSHOT', 'OFF'];
    return this.clients.use(set.area, async (send) => {
      const callMs = performance.now();
      const seen = await send(begin, commandOf(reads[0]));
      // Occasionally the transaction pauses long enough for the leader to change.
      if (this.roll(40) === 0) await pauseFor(this.roll(1500));
      for (const read of reads.slice(1)) seen.push(...(await send(commandOf(read))));
      if (allOk(seen)) {
        const reply = steps.length === 0 ? [] : (await send(...asMulti(steps))).at(-1)!;
        this.record(kind, callMs, [...reads, ...steps], Array.isArray(reply) ? [...seen.slice(1), ...reply] : reply);
      }
      await send(end);
    });
  }

  /**
   * Sends a request with CLIENT ONCE, and retries it on any member while its outcome is unknown. After a successful
   * reply, sends it once more to check that the same reply is returned.
   */
  private async once(set: KeySet, steps: Steps): Promise<void> {
    const session = this.sessions[set.area].pop() ?? { name: `{${set.keys[0]}}${this.values}`, number: 0 };
    const request = pick(this.roll, [asMulti, asScript])(steps);
    const commands = [['CLIENT', 'ONCE', session.name, ++session.number], ...request];
    const callMs = performance.now();
    let reply = await this.send(set, commands);
    let retries = 0;
    for (; outcomeOf(reply) === 'info' && retries < RETRIES; retries++) {
      await pauseFor(RETRY_MS);
      const next = await this.send(set, commands);
      if (Array.isArray(next)) reply = next;
    }
    if (!this.record(retries > 0 ? 'ONCE after UNKNOWN' : 'ONCE', callMs, steps, reply)) return;
    const again = await this.send(set, commands);
    if (Array.isArray(again)) deepStrictEqual(again, reply, `CLIENT ONCE gave two replies to ${commands[0].join(' ')}`);
    this.sessions[set.area].push(session);
  }

  /**
   * Reads in STALE mode. A read that may be `ms` milliseconds stale is recorded as a linearizable read that started
   * `ms` earlier.
   */
  private async stale(set: KeySet, ms: number): Promise<void> {
    const reads = set.keys.map(readOf);
    const callMs = performance.now() - ms;
    this.record('STALE', callMs, reads, await this.send(set, asMulti(reads), ['STALE', ms]));
  }

  private async afterToken(set: KeySet, append: Append): Promise<void> {
    const callMs = performance.now();
    const replies = await this.clients.use(set.area, (send) => send(commandOf(append), ['CLIENT', 'TOKEN']));
    if (replies === undefined) return;
    const [length, token] = replies;
    this.record('RPUSH', callMs, [append], typeof length === 'number' ? [length] : length);
    if (!allOk(replies)) return;
    const read = readOf(append.key);
    const values = await this.send(set, [commandOf(read)], ['AFTER', String(token)]);
    if (!Array.isArray(values)) return;
    if (!values.includes(append.value)) throw new Error(`AFTER ${token} misses ${append.value} in ${append.key}`);
    this.record('AFTER', callMs, [read], [values]);
  }

  check(): void {
    const anomalies = checkListAppend(this.history).map(({ kind, text }) => `${kind}: ${text}`);
    if (anomalies.length > 0) throw new Error(`not strictly serializable\n${anomalies.slice(0, 3).join('\n')}`);
  }
}
