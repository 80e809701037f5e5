/**
 * Cluster mode on the acceptor: starts the cluster thread, forwards commands to it, and executes its local outputs.
 *
 * Invariant: outputs are executed sequentially. So a role change happens between the correct two slot tables, and a
 *            reply is sent only after the command's effects are applied.
 */

import { basename, dirname, resolve } from 'node:path';
import type { Worker } from 'node:worker_threads';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { dataSetLocation } from '../../../server/persistence/data-directory.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { describeDataLoss } from '../../../server/persistence/directory-watch.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { NodeListCodec } from '../../../storage/keyspace/slot-text.ts';
import { ACCEPTOR } from '../../../storage/shard/shared-memory.ts';
import { openTopology, type SlotRange, type TopologyTable } from '../../../storage/shard/topology.ts';
import { databaseWithKeys, slotsWithKeys } from '../../nodes/held-slots.ts';
import type { BusReply, BusView, ClusterConfig } from '../bus/bus-types.ts';
import { rangesOf, subtract } from '../bus/slot-ranges.ts';
import type { BusRequest } from '../bus-requests.ts';
import { busTopology } from '../bus-topology.ts';
import { SlotTable } from '../redirects/slot-table.ts';
import { SlotMigrations } from '../slot-migration/slot-migrations.ts';
import { clusterConflict, replicationAddress } from './bus-settings.ts';
import { ClusterEffects } from './cluster-effects.ts';
import type {
  AcceptorTask,
  ClusterThreadData,
  FromClusterThread,
  NumberedCommand,
  ToClusterThread,
} from './cluster-thread-messages.ts';
import { commandOf, dependsOnKeys, slotsAtRisk } from './key-preconditions.ts';
import { readNodesFile } from './nodes-file.ts';

const SLOT_MOVES = { error: 'ERR The slot is being moved by CLUSTER MIGRATESLOTS' };
const NO_REPLICAS = { error: 'NOREPLICAS Not enough good replicas to write.' };
const ACK_POLL_MS = 2;

/** The acceptor's handle on the cluster thread. Call `open` before the data is loaded, and `start` afterwards. */
export class ClusterMember {
  /** The view last published to the workers. First set by `open`. */
  view!: BusView;
  readonly table: SlotTable;
  readonly effects: ClusterEffects;
  readonly migrations: SlotMigrations;
  private readonly acceptor: Acceptor;
  private readonly topology: TopologyTable;
  private readonly thread: Worker;
  private readonly views = new NodeListCodec<BusView>();
  private readonly opened = Promise.withResolvers<BusView>();
  private readonly started = Promise.withResolvers<void>();
  private readonly waiting = new Map<number, (reply: BusReply) => void>();
  private outputs = Promise.resolve();
  private requests = 0;

  /**
   * Locks and reads nodes.conf, and starts the cluster thread. Terminates the server if the settings or the file do not
   * allow cluster mode.
   */
  constructor(acceptor: Acceptor) {
    const { host, settings, startup, memory, supervisor } = acceptor;
    this.acceptor = acceptor;
    this.table = new SlotTable(memory.features.cluster!.table, memory.shared);
    this.effects = new ClusterEffects(acceptor);
    this.migrations = new SlotMigrations(acceptor);
    this.topology = openTopology(memory.topology);
    const conflict = clusterConflict(settings);
    if (conflict !== null) startup.fatal(conflict);
    const path = resolve(dataSetLocation(settings, host).parent, settings.path('cluster-config-file'));
    const workerData: ClusterThreadData = { memory, path, config: this.claimAndRead(path) };
    this.thread = host.threads.start('cluster', { name: 'skein-cluster', trackUnmanagedFds: false, workerData });
    supervisor.watch(this.thread, 'the cluster thread', () => false);
    this.thread.on('message', (message: FromClusterThread) => this.onMessage(message));
  }

  private claimAndRead(path: string): ClusterConfig | null {
    const { settings, startup, host } = this.acceptor;
    const inUse = 'it is already used by a different node. Choose another cluster-config-file.';
    let errorText: string | null;
    try {
      errorText = claimsOf(host).takePath('nodes', path, inUse);
      if (errorText === null) return readNodesFile(host.files, path, settings.flag('tls-cluster'));
    } catch (error) {
      errorText = (error as Error).message;
    }
    return startup.fatal(`The cluster config file ${path} cannot be used: ${errorText}`);
  }

  /**
   * Publishes the first view, before the data is loaded. A replica must know its role by then, so that it can attempt a
   * partial resynchronization with its master.
   */
  async open(): Promise<void> {
    const { settings } = this.acceptor;
    this.publish({ ...(await this.opened.promise), isUp: false });
    const { nodes } = this.view;
    const master = nodes.find(({ id }) => id === nodes[0].master);
    if (master === undefined) return;
    const address = replicationAddress(settings, master);
    settings.change(() => new Map([['replicaof', address]]));
  }

  /** Starts participating in the cluster bus. Call it after the data is loaded. */
  async start(): Promise<void> {
    const { access, startup } = this.acceptor;
    const copies = await this.migrations.sweep();
    let db = -1;
    let slots: SlotRange[] = [];
    await underAllLatchesSoon(access, () => {
      db = databaseWithKeys(access);
      slots = subtract(rangesOf(slotsWithKeys(access)), copies);
    });
    if (db > 0)
      startup.fatal(`You can't have keys in a DB different than DB 0 when in Cluster mode: DB ${db} has some`);
    await this.send([{ name: 'adopt-slots', slots }]);
    this.started.resolve();
  }

  /**
   * Reacquires the lock of nodes.conf if the lock was removed. If another node holds the lock by now, terminates this
   * server, which would otherwise overwrite that node's file.
   */
  keepClaim(): void {
    const { host, startup } = this.acceptor;
    const claims = claimsOf(host);
    const path = claims.pathOf('nodes');
    if (describeDataLoss(path, () => claims.isLost('nodes')) === null) return;
    const errorText = claims.attempt('nodes', dirname(path), basename(path));
    if (errorText !== null) startup.fatal(`The lock of the cluster config file ${path} is lost: ${errorText}`);
  }

  /** Updates the acceptor's heartbeat, from which the cluster thread detects a stalled event loop (local-watch.ts). */
  beat(): void {
    const { heartbeats } = this.acceptor.access;
    heartbeats.beat(ACCEPTOR, 0);
    // Only the heartbeat counter matters here, so clear the timestamp. With the stale timestamp of an infrequent
    // heartbeat, workers would not spin on latches that the acceptor holds.
    heartbeats.markIdle(ACCEPTOR);
  }

  // ---- commands

  /** Executes one request on the cluster thread. Resolves when the change is saved and visible to the workers. */
  async command(order: BusRequest): Promise<BusReply> {
    return (await this.run([order]))[0];
  }

  /**
   * Executes a client's cluster commands (several if they come from one EXEC). Returns their replies as RESP in latin1
   * strings.
   */
  async answer(orders: readonly BusRequest[]): Promise<string[]> {
    const lags: boolean[] = [];
    for (const { ackTimeoutMs } of orders)
      lags.push(ackTimeoutMs !== undefined && !(await this.awaitReplicas(ackTimeoutMs)));
    const refusals = orders.map((order, i) => {
      if (lags[i]) return NO_REPLICAS;
      return 'slot' in order && this.migrations.isMoving(order.slot) ? SLOT_MOVES : null;
    });
    const replies = (await this.run(orders.filter((_, i) => refusals[i] === null))).values();
    return refusals.map((refusal) => respOf(refusal ?? replies.next().value!));
  }

  /**
   * Waits until the online replicas have acknowledged all writes so far, including the keys that a migration has
   * moved. Returns false after `timeoutMs` (0 means no limit), or as soon as a replica has disconnected.
   */
  private async awaitReplicas(timeoutMs: number): Promise<boolean> {
    const { stream, host } = this.acceptor;
    const countOnline = (): number => stream.replicas.countAcked(Number.NEGATIVE_INFINITY);
    const [offset, wanted] = [stream.changedNow(), countOnline()];
    const endMs = host.clock.monotonicMs() + (timeoutMs || Number.POSITIVE_INFINITY);
    while (stream.replicas.countAcked(offset) < wanted) {
      if (host.clock.monotonicMs() >= endMs || countOnline() < wanted) return false;
      stream.requestAck(offset);
      await host.pause(ACK_POLL_MS);
    }
    return true;
  }

  /** Applies changed settings. Resolves when CLUSTER NODES shows the addresses that CONFIG SET has stored. */
  async followSettings(): Promise<void> {
    // Nothing to do before the first request, because the cluster thread reads the settings when it starts.
    if (this.requests > 0) await this.command({ name: 'saveconfig' });
  }

  private async run(orders: readonly BusRequest[]): Promise<BusReply[]> {
    const { access } = this.acceptor;
    await this.started.promise;
    if (orders.some(dependsOnKeys)) await this.effects.keysDropped;
    const held = orders.flatMap((order) => slotsAtRisk(order, this.view));
    if (held.length > 0) this.table.holdWrites(held);
    try {
      const commands: NumberedCommand['command'][] = [];
      for (const order of orders) commands.push(await commandOf(order, access));
      return await this.send(commands);
    } finally {
      if (held.length > 0) this.table.releaseWrites(held);
    }
  }

  private send(list: readonly NumberedCommand['command'][]): Promise<BusReply[]> {
    const commands = list.map((command) => ({ request: ++this.requests, command }));
    this.post({ type: 'commands', commands });
    return Promise.all(commands.map(({ request }) => new Promise<BusReply>((done) => this.waiting.set(request, done))));
  }

  private post(message: ToClusterThread): void {
    this.thread.postMessage(message);
  }

  // ---- outputs

  private onMessage(message: FromClusterThread): void {
    const { log, startup, host } = this.acceptor;
    if (message.type === 'log') log.line(message.level, message.text);
    else if (message.type === 'fatal') startup.fatalPort(message.text);
    else if (message.type === 'open') this.opened.resolve(message.view);
    else host.watch((this.outputs = this.outputs.then(() => this.executeOutput(message))));
  }

  private async executeOutput(output: AcceptorTask): Promise<void> {
    const { effects } = this;
    switch (output.type) {
      case 'view':
        this.publish(this.views.decode(output.view));
        if (output.held.length > 0) this.table.releaseCommands(output.held);
        return;
      case 'follow':
        return effects.follow(output.address);
      case 'promote':
        return effects.promote(output.dropsData);
      case 'drop-keys':
        return effects.dropKeys(output.slots);
      case 'pause':
        // Do not await the pause: a slow command can delay it, and later views must not wait for that.
        return this.acceptor.host.watch(
          effects.pauseWrites().then((offset) => this.post({ type: 'paused', pause: output.pause, offset })),
        );
      case 'resume':
        return effects.resumeWrites();
      case 'reply':
        this.waiting.get(output.request)!(output.reply);
        this.waiting.delete(output.request);
    }
  }

  private publish(view: BusView): void {
    this.view = view;
    this.migrations.checkView();
    // Publish the slot table before the topology, because a client that has read `cluster_state:ok` must be served.
    this.table.publish(view);
    if (!this.topology.write(busTopology(view))) throw new Error('the topology table is full');
  }
}

function respOf(reply: BusReply): string {
  if ('error' in reply) return `-${reply.error.replace(/[\r\n]/g, ' ')}\r\n`;
  return 'status' in reply ? `+${reply.status}\r\n` : `:${reply.integer}\r\n`;
}
