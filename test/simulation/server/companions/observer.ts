/**
 * An observer of one server must learn of everything that the server runs: from keyspace events, from invalidations,
 * from MONITOR, and from the statistics of INFO.
 */
import type { Command } from '../../../../src/engine/api/command.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply, ReplyError, ReplyPush } from '../../../support/reply-reader.ts';
import { type Execution, finalExecution, outcomeOf } from '../history.ts';
import { isServersOwn, keyId, parseKeyId } from '../oracles/values.ts';
import type { Plan } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { Connection } from '../workload/connection.ts';
import type { Companion } from './list.ts';
import { withSettings } from './servers.ts';

/** As in Redis, some commands of the other types change a key without an event. */
const GROUPS_WITH_EVENTS = ['string', 'bitmap', 'list', 'set', 'sorted-set', 'hash', 'generic'];
const KEYSPACE_CHANNEL = /^__keyspace@(\d+)__:(.*)$/s;
const MONITOR_LINE = /^[\d.]+ \[.*?\] "([^"]+)"/;

const SUBSCRIPTIONS = {
  'keyspace events': ['PSUBSCRIBE', '__keyspace@*'],
  invalidations: ['CLIENT', 'TRACKING', 'ON', 'BCAST'],
  MONITOR: ['MONITOR'],
} satisfies Record<string, Words>;

type Kind = keyof typeof SUBSCRIPTIONS;

/** One connection, and what it has received. */
class Subscription {
  /** The sequence number from which nothing may be missing. */
  fromSeq = Number.POSITIVE_INFINITY;
  /** For each key or command name, the sequence numbers at which it has arrived. */
  readonly arrivals = new Map<string, number[]>();
  readonly connection: Connection;
  private replies = 0;

  constructor(run: Run, life: Life, kind: Kind) {
    const receive = (bytes: Buffer): void => {
      const message = decodeReply(bytes);
      const seq = run.history.nextSeq();
      // The first reply is that of HELLO.
      if (++this.replies === 2 && !(message instanceof ReplyError)) this.fromSeq = seq;
      for (const name of this.replies > 2 ? namesIn(message) : [])
        this.arrivals.set(name, [...(this.arrivals.get(name) ?? []), seq]);
    };
    this.connection = new Connection(run, life.server.ip, { onReply: receive, onPush: receive, onClose: () => {} });
    this.connection.send([['HELLO', '3'], SUBSCRIPTIONS[kind]]);
  }

  countSince(name: string, seq: number): number {
    return this.arrivals.get(name)?.filter((one) => one > seq).length ?? 0;
  }
}

/** The name under which the invalidation of all keys arrives. No key has it. */
const ALL_KEYS = '\0all';

function namesIn(message: Reply): string[] {
  if (!(message instanceof ReplyPush)) return [MONITOR_LINE.exec(String(message))![1].toLowerCase()];
  const [kind, keys, channel] = message.items;
  if (kind === 'invalidate') return (keys as string[] | null) ?? [ALL_KEYS];
  const [, db, key] = KEYSPACE_CHANNEL.exec(String(channel))!;
  return [keyId(Number(db), key)];
}

export class Observer implements Companion {
  static readonly actionsPerRound = 6;
  private readonly run: Run;
  private life: Life | null = null;
  private readonly subscriptions = new Map<Kind, Subscription>();
  private readonly commands = new Map<Execution, Set<Command>>();

  constructor(run: Run) {
    this.run = run;
    run.probe.beforeHandler.push((_, execution, command) =>
      this.commands.set(execution, (this.commands.get(execution) ?? new Set<Command>()).add(command)),
    );
  }

  /** A member of a Raft group may run a command that it never commits. */
  static fits = ({ topology }: Plan): boolean => topology !== 'raft';

  static prepare(plan: Plan): Plan {
    return withSettings(plan, { 'notify-keyspace-events': 'KEA' });
  }

  act(choice: SeededChoice): void {
    const life = (this.life ??= this.run.topology.leader(choice).life);
    const kind = choice.one(Object.keys(SUBSCRIPTIONS) as Kind[]);
    if (life.isReady && life.ending === null && !this.subscriptions.has(kind))
      this.subscriptions.set(kind, new Subscription(this.run, life, kind));
  }

  async endRound(): Promise<void> {
    const { life, run, subscriptions } = this;
    const runs = this.acknowledgedRuns();
    for (const [kind, subscription] of subscriptions) {
      const isLost = (): boolean => subscription.connection.endpoint.isClosed || life!.ending !== null;
      const seen = runs.filter(({ request }) => request!.sentSeq > subscription.fromSeq);
      await run.until(kind, () => (isLost() ? null : this.findMissing(kind, subscription, seen)), 'observer');
      if (isLost()) run.history.reach(`an observer may miss ${kind}: its connection has ended`);
      else if (seen.length > 0) run.history.reach(`an observer gets all ${kind}`);
      subscription.connection.close();
    }
    if (life !== null) await run.until('the statistics', () => this.findWrongStatistic(life, runs), 'observer');
    subscriptions.clear();
    this.life = null;
  }

  /** Returns the executions of the observed process whose replies the clients have. */
  private acknowledgedRuns(): Execution[] {
    return this.run.history.requests.flatMap((request) => {
      const execution = outcomeOf(request) === 'acknowledged' ? finalExecution(request) : undefined;
      return execution?.life === this.life && this.commands.has(execution) ? [execution] : [];
    });
  }

  /** Counts the executions in which each name occurs. */
  private count(runs: readonly Execution[], nameOf: (command: Command) => string | null): Map<string, number> {
    const names = runs.flatMap((execution) => [...new Set([...this.commands.get(execution)!].map(nameOf))]);
    return new Map([...Map.groupBy(names, (name) => name ?? '')].map(([name, { length }]) => [name, length]));
  }

  private findMissing(kind: Kind, subscription: Subscription, runs: readonly Execution[]): string | null {
    if (kind === 'MONITOR') {
      const isHidden = ({ spec: { flags } }: Command) => flags.includes('admin') || flags.includes('skip_monitor');
      for (const [name, count] of this.count(runs, (one) => (isHidden(one) ? null : one.fullName.split('|')[0])))
        if (name !== '' && subscription.countSince(name, 0) < count) return `some of ${count} × ${name} are missing`;
      return null;
    }
    const later = new Map<string, number>();
    for (const execution of runs.toSorted((a, b) => b.seq - a.seq)) {
      const hasEvents = [...this.commands.get(execution)!].every(({ spec }) => GROUPS_WITH_EVENTS.includes(spec.group));
      for (const [id, { seq, before, after, isNamed }] of execution.accesses) {
        if (!isNamed || isServersOwn(id) || this.run.twin.isSameCopy(before, after, execution.horizonMs)) continue;
        // Invalidations are merged, but each change has an event of its own.
        later.set(id, (later.get(id) ?? 0) + Number(hasEvents));
        const isMissing =
          kind === 'invalidations'
            ? subscription.countSince(parseKeyId(id).key, seq) + subscription.countSince(ALL_KEYS, seq) === 0
            : subscription.countSince(id, seq) < later.get(id)!;
        if (isMissing) return `request #${execution.request!.id} has changed ${id} unnoticed`;
      }
    }
    return null;
  }

  private async findWrongStatistic(life: Life, runs: readonly Execution[]): Promise<string | null> {
    const { run } = this;
    const info = await run.info(life.server, 'everything');
    if (life.ending !== null) return null;
    for (const [name, count] of this.count(runs, ({ fullName }) => fullName)) {
      const text = info[`cmdstat_${name}`];
      if (!(Number(/^calls=(\d+)/.exec(text ?? '')?.[1]) >= count)) return `${name} has run ${count} times: ${text}`;
    }
    for (const [db, keys] of Map.groupBy(run.probe.readAll(life), ([id]) => parseKeyId(id).db)) {
      // INFO omits some of the server's own keys.
      const [usual, own] = [false, true].map((isOwn) => keys.filter(([id]) => isServersOwn(id) === isOwn));
      const wanted = [usual.length, usual.filter(([, { expiresAt }]) => expiresAt !== Infinity).length];
      const shown = /^keys=(\d+),expires=(\d+)/
        .exec(info[`db${db}`] ?? 'keys=0,expires=0')!
        .slice(1)
        .map(Number);
      if (shown.some((count, i) => count < wanted[i] || count > wanted[i] + own.length))
        return `database ${db} has ${wanted[0]} keys, ${wanted[1]} of which expire: ${info[`db${db}`]}`;
    }
    run.history.reach('the statistics count all calls and keys');
    return null;
  }
}
