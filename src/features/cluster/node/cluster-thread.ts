/**
 * The cluster thread: provides sockets, nodes.conf and the clock to the protocol core (src/features/cluster/bus). Local
 * outputs are forwarded to the acceptor, which executes them.
 */
import type { MessagePort } from 'node:worker_threads';
import { SettingsStore } from '../../../config/settings-store.ts';
import type { Host, Timer } from '../../../env/host.ts';
import { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import { packNodes } from '../../../storage/keyspace/slot-text.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { createBus, step, tickDelayMs } from '../bus/bus-core.ts';
import type { BusEvent, BusOutput, BusReply, BusView, ClusterConfig, LinkId } from '../bus/bus-types.ts';
import { peerOfLink, viewOf } from '../bus/bus-view.ts';
import type { Publication } from '../bus/packet.ts';
import { subtract, union } from '../bus/slot-ranges.ts';
import { BusMessages } from '../bus-messages.ts';
import type { LinkRequest } from '../bus-requests.ts';
import { type BusStats, BusStatus } from '../bus-status.ts';
import { SlotTable } from '../redirects/slot-table.ts';
import { busPort, busSettings, checkedAddress } from './bus-settings.ts';
import { BusSockets, type SocketOwner } from './bus-sockets.ts';
import type {
  ClusterThreadData,
  FromClusterThread,
  NumberedCommand,
  ToClusterThread,
} from './cluster-thread-messages.ts';
import { LocalWatch } from './local-watch.ts';
import { writeNodesFile } from './nodes-file.ts';

/**
 * The driver of the protocol core. `open` listens on the bus port, and the first commands from the acceptor start the
 * protocol.
 */
export class ClusterThread implements SocketOwner {
  readonly host: Host;
  readonly settings: SettingsStore;
  isRunning = false;
  private readonly acceptor: MessagePort;
  private readonly path: string;
  private readonly waits: DiskWaits;
  private readonly port: number;
  private readonly state: ReturnType<typeof createBus>;
  private readonly sockets: BusSockets;
  private readonly watch: LocalWatch;
  private readonly table: SlotTable;
  private readonly status: BusStatus;
  private readonly messages: BusMessages;
  /**
   * Pub/sub messages that are deferred until a pending link kill has been executed. See `BusStatus.expectsLinkKill`.
   */
  private readonly heldPublications: Publication[] = [];
  /** The slots that this node serves according to the last view. */
  private served: SlotRange[] = [];
  private timer: Timer | undefined;
  private tickAtMs = Number.POSITIVE_INFINITY;

  constructor({ memory, path, config }: ClusterThreadData, acceptor: MessagePort, host: Host) {
    const settings = (this.settings = new SettingsStore(memory.settings));
    this.host = host;
    this.acceptor = acceptor;
    this.path = path;
    this.sockets = new BusSockets(this);
    this.waits = new DiskWaits(memory.journal, host.realClock);
    this.port = busPort(settings);
    this.state = createBus(
      config,
      busSettings(settings, this.port),
      () => host.random.uint32() / 2 ** 32,
      host.clock.monotonicMs(),
    );
    this.watch = new LocalWatch(memory, settings, host, (text) => this.log('warning', text));
    this.table = new SlotTable(memory.features.cluster!.table, memory.shared);
    this.status = new BusStatus(memory.features.cluster!.status);
    this.messages = new BusMessages(
      memory.pubsub,
      memory.features.cluster!.messages,
      memory.shared,
      this.table.wakeWorker,
    );
  }

  open(): void {
    this.acceptor.on('message', (message: ToClusterThread) => {
      if (message.type === 'paused') return this.handle(message);
      if (!this.isRunning) this.start();
      this.settings.refresh();
      for (const command of message.commands) this.runCommand(command);
    });
    this.sockets.listen(this.port).then(
      () => this.post({ type: 'open', view: viewOf(this.state) }),
      ({ message }: Error) =>
        this.post({ type: 'fatal', text: `Failed listening on port ${this.port} (cluster-port): ${message}` }),
    );
  }

  private start(): void {
    const { nodes } = viewOf(this.state);
    this.isRunning = true;
    this.watch.recordMaster(nodes[0].master, nodes);
    this.settings.onChange(() => {
      this.sockets.renewTransport();
      this.handle({ type: 'settings', settings: busSettings(this.settings, this.port) });
    });
    this.messages.listen(
      (publication) => this.publish(publication),
      () =>
        this.log('warning', 'Clients publish faster than the cluster bus can send: other nodes have missed messages'),
      this.host,
    );
    this.tick();
  }

  // ---- events

  handle(event: BusEvent): void {
    const { clock } = this.host;
    for (const output of step(this.state, event, clock.wallMs(), clock.monotonicMs())) this.executeOutput(output);
    this.scheduleTick();
  }

  private scheduleTick(): void {
    const delayMs = tickDelayMs(this.state);
    const atMs = this.host.clock.uptimeMs() + delayMs;
    if (atMs >= this.tickAtMs) return;
    this.tickAtMs = atMs;
    this.timer?.close();
    // `soon` lets pending packets be read before the tick: after a stall of this thread, they prove that the
    // peers are alive.
    this.timer = this.host.after(delayMs, () => this.host.soon(() => this.tick()));
  }

  private tick(): void {
    this.tickAtMs = Number.POSITIVE_INFINITY;
    this.settings.refresh();
    this.sockets.closeOverfull();
    this.handle({ type: 'tick', facts: this.watch.facts(this.host.clock.uptimeMs()) });
    // Publish the statistics after this tick's packets have been flushed to the sockets.
    process.nextTick(() => this.publishStats());
  }

  private publish(publication: Publication): void {
    if (this.status.expectsLinkKill) this.heldPublications.push(publication);
    else this.handle({ type: 'publish', publication });
  }

  private runCommand({ request, command }: NumberedCommand): void {
    if (command.name === 'kill-link' || command.name === 'drop-packets')
      return this.post({ type: 'reply', request, reply: this.runLinkRequest(command) });
    // Refresh the local facts first: a replica that has just stopped on an apply error must not be promoted, and the
    // last tick may predate the error.
    if (command.name === 'failover') this.tick();
    if (command.name !== 'meet') return this.handle({ type: 'command', request, command });
    const address = checkedAddress(command.address);
    if (address !== null) return this.handle({ type: 'command', request, command: { name: 'meet', address } });
    const { ip, port, tlsPort } = command.address;
    const error = `ERR Invalid node address specified: ${ip}:${port || tlsPort}`;
    this.post({ type: 'reply', request, reply: { error } });
  }

  private runLinkRequest(order: LinkRequest): BusReply {
    if (order.name === 'drop-packets') {
      this.sockets.droppedType = order.type;
      return { status: 'OK' };
    }
    this.sockets.kill(order.node, order.direction);
    this.status.countLinkKill(-1);
    for (const publication of this.heldPublications.splice(0)) this.publish(publication);
    this.publishStats();
    return this.knows(order.node) ? { status: 'OK' } : { error: `ERR Unknown node ${order.node}` };
  }

  // ---- outputs

  private executeOutput(output: BusOutput): void {
    switch (output.type) {
      case 'dial':
        return this.sockets.dial(output.link, output.ip, output.port);
      case 'close':
        return this.sockets.close(output.link);
      case 'send':
        return this.sockets.send(output.links, output.packet);
      case 'save':
        return this.save(output.config);
      case 'deliver':
        if (!this.messages.deliver(output.publication))
          this.log(
            'warning',
            'A pub/sub message from another node was dropped: it exceeds the message size limit or the available memory',
          );
        return;
      case 'log':
        return this.log(output.level, output.text);
      case 'view':
        this.publishStats();
        return this.post({ type: 'view', view: packNodes(output.view), held: this.holdChangedSlots(output.view) });
      case 'follow':
      case 'promote':
        this.watch.recordMaster(output.type === 'follow' ? output.node : null, viewOf(this.state).nodes);
    }
    this.post(output);
  }

  /**
   * Holds all commands on the slots that this node starts or stops serving, and returns those slots. The acceptor may
   * publish the view much later, while other nodes act on the change immediately. Under the old view, a lost slot would
   * accept writes that are then deleted, and a gained slot would redirect clients back to the node that redirected them
   * here.
   */
  private holdChangedSlots({ isUp, nodes }: BusView): SlotRange[] {
    const served = isUp ? nodes[0].slots : [];
    const changed = union(subtract(served, this.served), subtract(this.served, served));
    this.served = served;
    if (changed.length > 0) this.table.holdCommands(changed);
    return changed;
  }

  /**
   * Writes nodes.conf. A failure is fatal: a node that cannot persist its votes and epochs must not participate in the
   * cluster.
   */
  private save(config: ClusterConfig): void {
    this.waits
      .measureAsync('admin', writeNodesFile(this.host, this.path, config, this.settings.flag('tls-cluster')))
      .then(
        () => this.handle({ type: 'saved' }),
        ({ message }: Error) =>
          this.post({ type: 'fatal', text: `Fatal: can't update cluster config file: ${message}` }),
      );
  }

  private publishStats(): void {
    const contacts: BusStats['contacts'] = {};
    for (const { id, pingSent, pongReceived, isConnected, offset } of viewOf(this.state).nodes)
      contacts[id] = { pingSent, pongReceived, isConnected, offset };
    this.status.publish({ contacts, ...this.sockets.stats() });
  }

  peerOf(link: LinkId): string | null {
    return peerOfLink(this.state, link);
  }

  knows(node: string): boolean {
    return this.state.find(node) !== undefined;
  }

  log(level: 'verbose' | 'notice' | 'warning', text: string): void {
    // Filter by log level here; otherwise every failed connection attempt would wake the acceptor.
    if (level === 'verbose' && !['debug', 'verbose'].includes(this.settings.text('loglevel'))) return;
    this.post({ type: 'log', level, text });
  }

  private post(message: FromClusterThread): void {
    this.acceptor.postMessage(message);
  }
}
