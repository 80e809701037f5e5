/**
 * A simulated node: the real cluster bus core with a simulated disk and clock. Its data set is modelled only by a
 * replication offset.
 */
import { type BusState, createBus, step, tickDelayMs } from '../../../src/features/cluster/bus/bus-core.ts';
import type {
  BusCommand,
  BusEvent,
  BusOutput,
  BusReply,
  BusSettings,
  BusView,
  ClusterConfig,
  LinkId,
} from '../../../src/features/cluster/bus/bus-types.ts';
import { formatNodesConf, parseNodesConf } from '../../../src/features/cluster/bus/nodes-conf.ts';
import type { BusCluster } from './bus-cluster.ts';
import type { LinkEnd } from './bus-network.ts';

export class BusNode {
  ip: string;
  settings: BusSettings;
  state!: BusState;
  view!: BusView;
  disk: ClusterConfig | null = null;
  saveMs = 5;
  clockMs = 1_800_000_000_000;
  isRunning = false;
  isStuck = false;
  isPaused = false;
  following: BusNode | null = null;
  /** The replication offset. A master accepts one write per tick. */
  offset = 0;
  /** If true, the replica stays in contact with its master but applies nothing. */
  lags = false;
  /** This callback sees each output before it takes effect. */
  onOutput: ((output: BusOutput) => void) | null = null;
  readonly ends = new Map<LinkId, LinkEnd>();
  private readonly cluster: BusCluster;
  private readonly requests: ((reply: BusReply) => void)[] = [];
  private masterHeardAt = -Infinity;
  /** The events that have arrived while the process is stopped, or null if it is not stopped. */
  private backlog: BusEvent[] | null = null;

  constructor(cluster: BusCluster, ip: string, settings: BusSettings) {
    this.cluster = cluster;
    this.ip = ip;
    this.settings = settings;
  }

  get id(): string {
    return this.state.myself.id;
  }

  get slots() {
    return this.view.nodes[0].slots;
  }

  get takesWrites(): boolean {
    return this.isRunning && this.view.isUp && this.slots.length > 0 && !this.isPaused;
  }

  recordOf(node: BusNode) {
    return this.view.nodes.find(({ id }) => id === node.id);
  }

  start(): void {
    if (this.isRunning) return;
    const config = this.disk && parseNodesConf(formatNodesConf(this.disk, false), false);
    this.state = createBus(config, this.settings, () => this.cluster.time.random(), this.now());
    this.isRunning = true;
    this.isStuck = this.isPaused = false;
    this.following = this.backlog = null;
    this.masterHeardAt = -Infinity;
    this.tick();
  }

  /** Crashes the node. A save in progress may or may not have reached the disk. */
  crash(): void {
    this.isRunning = false;
    for (const id of this.ends.keys()) this.cluster.network.close(this, id);
  }

  freeze(): void {
    this.backlog ??= [];
  }

  thaw(): void {
    const events = this.backlog ?? [];
    this.backlog = null;
    for (const event of events) this.take(event);
  }

  configure(changes: Partial<BusSettings>): void {
    this.settings = { ...this.settings, ...changes };
    this.take({ type: 'settings', settings: this.settings });
  }

  ask(command: BusCommand, onReply: (reply: BusReply) => void = () => {}): void {
    this.take({ type: 'command', request: this.requests.push(onReply) - 1, command });
  }

  take(event: BusEvent): void {
    if (!this.isRunning) return;
    if (this.backlog !== null) return void this.backlog.push(event);
    if (event.type === 'link-down') this.ends.delete(event.link);
    const { epoch, slots } = this.state.myself;
    const outputs = step(this.state, event, this.now());
    this.cluster.epochs.check(this, event, { epoch, slots, view: this.view });
    for (const output of outputs) {
      this.cluster.invariants.check(this, output);
      this.onOutput?.(output);
      this.carryOut(output);
    }
  }

  private now(): number {
    return Math.floor(this.cluster.time.nowMs + this.clockMs);
  }

  private later(ms: number, run: () => void): void {
    const { state } = this;
    this.cluster.time.after(ms, () => {
      if (this.isRunning && this.state === state) run();
    });
  }

  private readonly tick = (): void => {
    const { time } = this.cluster;
    if (this.backlog === null) {
      if (this.following !== null) this.replicate(this.following);
      const masterSilenceMs = time.nowMs - this.masterHeardAt;
      this.take({
        type: 'tick',
        facts: { offset: this.offset, isSyncing: false, masterSilenceMs, isStuck: this.isStuck, hasApplyError: false },
      });
      if (this.takesWrites) this.offset++;
    }
    this.later(tickDelayMs(this.state) + 5 * time.random(), this.tick);
  };

  private replicate(master: BusNode): void {
    if (!master.isRunning || !this.cluster.network.connects(this, master)) return;
    this.masterHeardAt = this.cluster.time.nowMs;
    if (!this.lags) this.offset = master.offset;
  }

  private carryOut(output: BusOutput): void {
    const { network, nodes, time } = this.cluster;
    switch (output.type) {
      case 'send':
        for (const link of output.links) network.send(this, link, output.packet);
        return;
      case 'dial':
        return network.dial(this, output.link, output.ip);
      case 'close':
        return network.close(this, output.link);
      case 'save':
        return this.later(this.saveMs * time.between(0.5, 0.8), () => {
          this.disk = output.config;
          this.later(this.saveMs * 0.2, () => this.take({ type: 'saved' }));
        });
      case 'view':
        this.view = output.view;
        return;
      case 'follow':
        this.following = nodes.find(({ id }) => id === output.node) ?? null;
        return;
      case 'promote':
        this.following = null;
        return;
      case 'pause':
        this.isPaused = true;
        return this.later(1, () => this.take({ type: 'paused', pause: output.pause, offset: this.offset }));
      case 'resume':
        this.isPaused = false;
        return;
      case 'reply':
        return time.after(1, () => this.requests[output.request](output.reply));
      case 'log':
        return this.cluster.trace(`${this.ip} ${output.text}`);
    }
  }
}
