/** A Redis Cluster of three masters, some of which have a replica. Slots move in both ways that Skein has. */
import { keyOfHistory } from '../../../../src/storage/keyspace/own-keys.ts';
import { SLOTS } from '../../../../src/storage/keyspace/slot.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { ReplyError } from '../../../support/reply-reader.ts';
import type { LossWindow } from '../history.ts';
import { mayLose } from '../oracles/recovery.ts';
import { keyId, parseKeyId } from '../oracles/values.ts';
import type { ClientPlan, Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import { type Life, PORT, type Server } from '../server.ts';
import { slotOfKey } from '../workload/client.ts';
import { COMMON_SETTINGS, draw, QUIET_SETTINGS } from '../workload/settings.ts';
import type { Topology } from './list.ts';
import { REPLICATION_SETTINGS } from './replicas.ts';
import { allowLossOf } from './single.ts';

const MASTERS = 3;
/** The pauses between the steps of a move by keys. A real reshard takes long, so clients meet the open slot. */
const STEP_MS = [100, 1000, 3000];
/** Each hash tag occurs about as often as in the workload. */
export const TAG_SLOTS = [...'aaaabbbc'].map(slotOfKey);

/** A line of CLUSTER NODES. */
interface NodeLine {
  readonly id: string;
  readonly ip: string;
  readonly flags: string;
  readonly masterId: string;
  /** The ranges, and the marks of open slots. */
  readonly slots: string[];
}

export class Cluster implements Topology {
  static readonly usualEvents = ['change the shape', 'change the shape', 'refused buffers', 'failover'] as const;
  readonly seesAllKeys = false;
  private readonly run: Run;
  /** The nodes, as the last successful `settle` saw them. */
  private nodes: NodeLine[] = [];
  /** Open while a replica may be promoted without all writes of its master. */
  private window: LossWindow | null = null;
  /** Gives the window its effect. A fault that promotes no replica excuses no loss. */
  private excuseLoss = (): void => {};
  private isMoving = false;
  /** A slot that the operator has begun to move key by key, and must finish. */
  private openMove: { slot: number; source: Server; target: Server; stepMs: number; extraMs: number } | null = null;

  constructor(run: Run) {
    this.run = run;
  }

  static configure(choice: SeededChoice, drawSettings: () => Settings): Settings[] {
    const common = {
      'cluster-enabled': 'yes',
      'cluster-replica-validity-factor': '0',
      'cluster-allow-replica-migration': 'no',
    };
    const timeout = { 'cluster-node-timeout': choice.one(['500', '2000']), 'cluster-require-full-coverage': 'no' };
    const length = MASTERS + choice.one([0, 0, 0, 1, 2]);
    return Array.from({ length }, () => ({
      ...drawSettings(),
      ...draw(choice, REPLICATION_SETTINGS),
      ...common,
      ...timeout,
    }));
  }

  async form(): Promise<void> {
    const { run } = this;
    const { servers } = run;
    // Before a scale-out, one master has nearly all slots, and so keys in several of its shards.
    const bounds = new SeededChoice(run.plan.seed + 3).chance(0.5) ? [0, 5461, 10922, SLOTS] : [0, 16000, 16200, SLOTS];
    for (const [i, server] of servers.entries()) {
      await run.call(server, 'CLUSTER', 'SET-CONFIG-EPOCH', String(i + 1));
      if (i < MASTERS) await run.call(server, 'CLUSTER', 'ADDSLOTSRANGE', String(bounds[i]), String(bounds[i + 1] - 1));
      for (const other of servers.slice(0, i)) await run.call(server, 'CLUSTER', 'MEET', other.ip, String(PORT));
    }
    await run.until('the nodes to meet', () => this.settle());
    for (const [i, replica] of servers.slice(MASTERS).entries())
      await run.call(replica, 'CLUSTER', 'REPLICATE', this.idOf(servers[i]));
  }

  entryFor({ home }: ClientPlan, failures: number): Server {
    const { servers } = this.run;
    return servers[(home + failures) % servers.length];
  }

  leader(choice: SeededChoice): Server {
    return choice.one(this.copies())[0];
  }

  onEnd(life: Life): void {
    this.onFault();
    allowLossOf(life, this.run.history);
  }

  onFault(): void {
    if (this.run.servers.length === MASTERS || this.window !== null) return;
    let isExcused = false;
    this.excuseLoss = () => void (isExcused = true);
    this.window = this.run.history.allowLoss('an election of the cluster', () => isExcused);
  }

  onLog(line: string): void {
    if (this.window !== null && line.includes('Failover election won')) this.excuseLoss();
  }

  async settle(): Promise<string | null> {
    const { run } = this;
    if (this.openMove !== null && !(await this.finishMove())) return `slot ${this.openMove.slot} cannot be moved`;
    const views: string[] = [];
    let nodes: NodeLine[] = [];
    for (const server of run.servers) {
      nodes = await this.nodesOf(server);
      await this.dropStaleSlots(server, nodes);
      views.push(JSON.stringify(nodes));
      const info = await run.info(server, 'replication');
      if (info['role'] === 'slave' && info['master_link_status'] !== 'up') return `the link of ${server.name} is down`;
      const state = String(await run.call(server, 'CLUSTER', 'INFO'));
      if (!/cluster_state:ok/.test(state) || !state.includes(`cluster_slots_ok:${SLOTS}`))
        return `${server.name} is down`;
      const migrations = server.life.acceptor?.features.cluster?.migrations;
      if (TAG_SLOTS.some((slot) => migrations?.isMoving(slot))) return `${server.name} still migrates a slot`;
    }
    if (
      nodes.length !== run.servers.length ||
      nodes.some(({ flags }) => /fail|handshake/.test(flags)) ||
      new Set(views).size > 1
    )
      return `the nodes disagree:\n${[...new Set(views)].join('\n')}`;
    this.nodes = nodes;
    if (this.window !== null) this.window.toSeq = run.history.nextSeq();
    this.window = null;
    return null;
  }

  copies(): Server[][] {
    const serverOf = ({ ip }: NodeLine): Server => this.run.servers.find((server) => server.ip === ip)!;
    const masters = this.nodes.filter(({ flags }) => flags === 'master');
    return masters.map((master) =>
      [master, ...this.nodes.filter(({ masterId }) => masterId === master.id)].map(serverOf),
    );
  }

  async failOver(choice: SeededChoice): Promise<void> {
    if (this.run.servers.length === MASTERS || this.isMoving) return;
    await this.run.call(
      choice.one(choice.one(this.copies()).slice(1).concat(this.run.servers.at(-1)!)),
      'CLUSTER',
      'FAILOVER',
    );
  }

  /** Moves the slot of a hash tag to another master. */
  async reshape(choice: SeededChoice): Promise<void> {
    const { run } = this;
    if (this.isMoving || this.openMove !== null) return;
    this.isMoving = true;
    const slot = choice.one(TAG_SLOTS);
    const nodes = await this.nodesOf(choice.one(run.servers));
    const masters = nodes.filter(({ flags }) => flags === 'master');
    const owner = masters.find(({ slots }) => slots.some((range) => contains(range, slot)));
    const other = choice.one(masters.filter((node) => node !== owner)) as NodeLine | undefined;
    const [source, target] = [owner, other].map((node) => run.servers.find(({ ip }) => ip === node?.ip));
    if (source !== undefined && target !== undefined) {
      // A failover during a move by keys needs a repair that only a person can judge, so that way needs no replicas.
      if (run.servers.length > MASTERS || choice.chance(0.35)) {
        await run.call(source, 'CLUSTER', 'MIGRATESLOTS', 'SLOTSRANGE', String(slot), String(slot), 'NODE', other!.id);
        if (choice.chance(0.2)) {
          await run.sleep(20 * run.plan.network.latencyMs * choice.fraction());
          await run.call(source, 'CLUSTER', 'CANCELSLOTMIGRATIONS');
        }
      } else await this.beginMove(slot, source, target, choice.one(STEP_MS));
    }
    this.isMoving = false;
  }

  get hasOpenMove(): boolean {
    return this.openMove !== null;
  }

  /** Returns the master of a slot, as the last successful `settle` saw it. */
  ownerOf(slot: number): Server {
    const owner = this.nodes.find(({ slots }) => slots.some((range) => contains(range, slot)));
    return this.run.servers.find(({ ip }) => ip === owner?.ip)!;
  }

  /** Moves a slot key by key. Each MIGRATE may take `extraMs` longer than usual. */
  async beginMove(slot: number, source: Server, target: Server, stepMs: number, extraMs = 0): Promise<void> {
    const jobs = await Promise.all(
      this.run.servers.map((server) => this.run.call(server, 'CLUSTER', 'GETSLOTMIGRATIONS')),
    );
    const hasEnded = (job: unknown): boolean =>
      /success|failed|cancelled/.test(String((job as Map<string, string>).get('state')));
    const owner = (await this.nodesOf(source)).find(({ slots }) => slots.some((range) => contains(range, slot)));
    if (!jobs.every((list) => Array.isArray(list) && list.every(hasEnded)) || owner?.ip !== source.ip) return;
    this.openMove = { slot, source, target, stepMs, extraMs };
    await this.finishMove();
  }

  /** Works like `redis-cli --cluster reshard`, and can be repeated after a failure. Returns true once it is done. */
  private async finishMove(): Promise<boolean> {
    const { run } = this;
    const { source, target, stepMs, extraMs } = this.openMove!;
    const slot = String(this.openMove!.slot);
    const owns = async (server: Server) =>
      (await this.nodesOf(server)).some(
        ({ ip, slots }) => ip === server.ip && slots.some((range) => contains(range, Number(slot))),
      );
    const sets = async (server: Server, ...words: string[]) =>
      (await run.call(server, 'CLUSTER', 'SETSLOT', slot, ...words)) === 'OK';
    if (!(await owns(target))) {
      if (
        !(await sets(target, 'IMPORTING', this.idOf(source))) ||
        !(await sets(source, 'MIGRATING', this.idOf(target)))
      )
        return false;
      for (;;) {
        await run.sleep(stepMs);
        const keys = await run.call(source, 'CLUSTER', 'GETKEYSINSLOT', slot, '3');
        if (!Array.isArray(keys)) return false;
        if (keys.length === 0) break;
        const migrate = (ms: number) =>
          run.callSlow(
            extraMs,
            source,
            'MIGRATE',
            target.ip,
            String(PORT),
            '',
            '0',
            String(ms + extraMs),
            'REPLACE',
            'KEYS',
            ...(keys as string[]),
          );
        let reply = await migrate(1000);
        // As in Redis, the target disconnects if the payload of a value exceeds its limit for one argument.
        if (!run.isUnderLoad && reply instanceof ReplyError && /invalid bulk length|^IOERR/.test(reply.message)) {
          await run.configure(target, { 'proto-max-bulk-len': '512mb' });
          reply = await migrate(5000);
          await run.configure(target, { 'proto-max-bulk-len': COMMON_SETTINGS['proto-max-bulk-len'] });
        }
        if (reply === 'OK' || reply === 'NOKEY') continue;
        // The keys may not fit into the target's memory limits, which the operator then lifts.
        if (!run.isUnderLoad && reply instanceof ReplyError && /\bOOM\b/.test(reply.message))
          await run.configure(target, QUIET_SETTINGS);
        // MIGRATE moves a key and its history together.
        const ownerOf = (key: string): string => keyOfHistory(key) ?? key;
        const moved = (keys as string[]).map(ownerOf);
        // As in Redis, the target may now have a copy of a key that the source deletes later.
        const window = run.history.allowLoss('a failed MIGRATE', (id) => moved.includes(ownerOf(parseKeyId(id).key)));
        run.afterSettling(() => void (window.toSeq = run.history.nextSeq()));
        return false;
      }
    }
    for (const server of [target, source]) if (!(await sets(server, 'NODE', this.idOf(target)))) return false;
    this.openMove = null;
    return true;
  }

  /**
   * A node whose files may lack its last changes can restart with keys of a slot that it has given away. As in Redis,
   * it marks the slot as importing, and the operator must delete the keys and close the slot.
   */
  private async dropStaleSlots(server: Server, nodes: readonly NodeLine[]): Promise<void> {
    const { run } = this;
    for (const mark of nodes.find(({ ip }) => ip === server.ip)?.slots ?? []) {
      const slot = /^\[(\d+)-<-/.exec(mark)?.[1];
      if (slot === undefined) continue;
      const keys = await run.call(server, 'CLUSTER', 'GETKEYSINSLOT', slot, '1000');
      const mayBeStale = (key: unknown): boolean =>
        server.lives.some((life) => life.ending !== null && mayLose(life, keyId(0, String(key))));
      if (!Array.isArray(keys) || !keys.every(mayBeStale)) continue;
      run.history.reach('the operator deletes the stale keys of a slot after a crash');
      if ((await run.call(server, 'CLUSTER', 'FLUSHSLOT', slot)) === 'OK')
        await run.call(server, 'CLUSTER', 'SETSLOT', slot, 'STABLE');
    }
  }

  idOf({ ip }: Server): string {
    return this.nodes.find((node) => node.ip === ip)!.id;
  }

  private async nodesOf(server: Server): Promise<NodeLine[]> {
    const text = await this.run.call(server, 'CLUSTER', 'NODES');
    const lines = typeof text === 'string' ? text.trim().split('\n').sort() : [];
    return lines.map((line) => {
      const [id, address, flags, masterId, , , , , ...slots] = line.split(' ');
      return { id, ip: address.split(':')[0], flags: flags.replace('myself,', ''), masterId, slots };
    });
  }
}

function contains(range: string, slot: number): boolean {
  const [first, last = first] = range.split('-').map(Number);
  return first <= slot && slot <= last;
}
