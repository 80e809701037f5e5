/**
 * One run of a plan.
 *
 *   start ──► for each round: load and faults ──► repair ──► liveness ──► histories ──► copies ──► leaks
 *         ──► either restart all servers and check again, or FLUSHALL and check the memory
 */

import { STATE } from '../../../src/storage/shard/shared-memory.ts';
import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { type Companion, type CompanionName, startCompanions } from './companions/list.ts';
import { EVENTS, type EventKind } from './events.ts';
import { History, outcomeOf, type Request, shown, shownCommands } from './history.ts';
import { OPERATIONS } from './operations/list.ts';
import { Operator } from './operations/operator.ts';
import { describeOtherState, findDifference, findStaleIndex } from './oracles/copies.ts';
import { untilExpiredDataIsGone } from './oracles/expiry.ts';
import { checkIsolation } from './oracles/isolation.ts';
import { checkKeyHistories } from './oracles/key-histories.ts';
import { findLeak, findUsedMemory } from './oracles/leaks.ts';
import { AT_START, LogWatch } from './oracles/log-lines.ts';
import { MemoryWatch } from './oracles/memory.ts';
import { checkPrefixes } from './oracles/prefixes.ts';
import { Probe } from './oracles/probe.ts';
import { checkRecovery } from './oracles/recovery.ts';
import { checkRefusals } from './oracles/refusals.ts';
import {
  blocksForLong,
  checkDepartures,
  checkOrder,
  checkWatches,
  checkWholeTransactions,
} from './oracles/requests.ts';
import { findPendingRewrite, recordKeys } from './oracles/restart.ts';
import { SavedFiles } from './oracles/saved-files.ts';
import { SnapshotReader } from './oracles/snapshots.ts';
import { writeMarks } from './oracles/synced-files.ts';
import type { Twin } from './oracles/twin.ts';
import { isServersOwn, parseKeyId } from './oracles/values.ts';
import { WaiterWatch } from './oracles/waiters.ts';
import { checkWaits } from './oracles/waits.ts';
import { Overlaps } from './overlaps.ts';
import type { ClientPlan, Plan, Round, Settings, Step } from './plan.ts';
import { Races } from './races.ts';
import { type Life, Server, type SettingsPeriod } from './server.ts';
import { applyThresholds, thresholdsOf } from './thresholds.ts';
import { TOPOLOGIES, type Topology } from './topologies/list.ts';
import { ipOf } from './topologies/single.ts';
import { Bursts } from './workload/bursts.ts';
import { Client } from './workload/client.ts';
import { countingCompression } from './workload/compression.ts';
import { callAll } from './workload/connection.ts';
import { LibraryClient } from './workload/library-client.ts';
import { readAtReplicas } from './workload/replica-readers.ts';
import { QUIET_SETTINGS } from './workload/settings.ts';
import { PATIENT_MS, single } from './workload/units.ts';
import { Machine } from './world/machine.ts';
import { Network } from './world/network.ts';
import { EventLoop, Scheduler } from './world/scheduler.ts';

/** Once the faults are over, everything that is awaited must happen within this virtual time. */
const LIVENESS_MS = 60_000;
/** The slow snapshots of several servers may keep writes throttled for this long. */
const MAX_THROTTLE_MS = 10 * LIVENESS_MS;
/** Retransmissions and blocked threads outlast their fault by up to this long. */
const AFTERMATH_MS = 600;
/** How often the blocked clients are checked during the load. */
const WAITER_CHECK_MS = 100;
const CALL_TIMEOUT_MS = 5000;
const PATIENT_CALL_MS = 45_000;
/** After this time, an operator restarts a server that has not recovered from an error of its disk. */
const RESTART_AFTER_MS = 5000;
/** After this time, an operator removes rdb-key-save-delay, with which one large value can take a minute to save. */
const HURRY_AFTER_MS = 20_000;

/** Names an operator's command by its leading words in capitals. Turning the AOF on or off has a name of its own. */
function operationOf(words: readonly string[]): string {
  return /^CONFIG SET appendonly \w+$|^[A-Z]+( [A-Z-]+\b)?/.exec(words.join(' '))![0];
}

export class Run {
  readonly plan: Plan;
  readonly twin: Twin;
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly history: History;
  readonly probe: Probe;
  /** The thread of all clients and of the operator. */
  readonly loop: EventLoop;
  readonly servers: Server[];
  readonly topology: Topology;
  readonly races: Races;
  readonly log: LogWatch;
  readonly overlaps: Overlaps;
  /** The servers whose CONFIG SET has not been answered. */
  readonly configuring = new Set<Server>();
  /** False while the faults are being repaired, and clients repeat no lost request. */
  isUnderLoad = true;
  /** The number of operations that may have moved a slot. */
  plannedMoves = 0;
  /** The keys that the next failure of `until` concerns. */
  suspectedKeys: string[] = [];
  private readonly companions: ReadonlyMap<CompanionName, Companion>;
  private readonly clients: Client[];
  private readonly bursts: Bursts;
  private readonly snapshots: SnapshotReader;
  private readonly library = new LibraryClient(this);
  private readonly operator = new Operator(this);
  private readonly savedFiles = new SavedFiles(this);
  /** The events that have not ended, and the functions that end their `sleep`. */
  private readonly events = new Set<Promise<unknown>>();
  private readonly sleepers = new Set<() => void>();
  private readonly settledListeners: (() => void)[] = [];
  private readonly replyListeners: (() => void)[] = [];
  private readonly checkedLives = new Set<Life>();
  private checkedRequests = 0;

  constructor(plan: Plan, twin: Twin) {
    const choice = new SeededChoice(~plan.seed);
    const fork = (): number => choice.between(0, 2 ** 30);
    this.plan = plan;
    this.twin = twin;
    this.log = new LogWatch(this);
    const scheduler = (this.scheduler = new Scheduler(new SeededChoice(fork()), plan.pace));
    const history = (this.history = new History(scheduler));
    this.network = new Network(scheduler, new SeededChoice(fork()), plan.network);
    this.probe = new Probe(history, scheduler, new SeededChoice(fork()));
    this.loop = new EventLoop(scheduler, 'clients', (error) =>
      history.fail('simulator', String((error as Error).stack)),
    );
    this.servers = plan.servers.map(({ settings, traits }, i) => {
      const machine = new Machine(this.network, ipOf(i), traits, fork());
      return new Server(`server ${i + 1}`, machine, settings, history, {
        onReady: (life) => {
          this.probe.recordLoaded(life);
          for (const companion of this.companions.values()) companion.onReady?.(life);
        },
        onLog: (line) => {
          this.topology.onLog?.(line);
          this.log.check(this.servers[i], line);
        },
        onEnd: (life) => {
          this.probe.recordPromotion(life);
          this.topology.onEnd(life);
          for (const companion of this.companions.values()) companion.onEnd?.(life);
        },
      });
    });
    this.topology = new TOPOLOGIES[plan.topology](this);
    this.companions = startCompanions(this);
    this.clients = plan.clients.map((client, i) => new Client(this, `client ${i + 1}`, client));
    this.bursts = new Bursts(this);
    this.snapshots = new SnapshotReader(this);
    const raceChoice = new SeededChoice(fork());
    this.races = new Races(this, raceChoice, plan.features.includes('contention') ? choice.one([0.02, 0.2]) : 0);
    this.overlaps = new Overlaps(this, new SeededChoice(fork()));
    if (plan.features.includes('preemption')) this.probe.afterWriteInCompound = (life) => this.races.preempt(life);
  }

  /** Runs the plan, or another script, to its end or to its first failure. It must not be called from a microtask. */
  execute(script?: (run: Run) => Promise<void>): void {
    const { scheduler } = this;
    let hasFinished = false;
    this.loop.post(async () => {
      await (script?.(this) ?? this.runAll());
      hasFinished = true;
      scheduler.stop();
    });
    this.probe.during(() =>
      new MemoryWatch(this).during(() =>
        this.bursts.during(() =>
          this.overlaps.during(() =>
            this.snapshots.during(() =>
              this.savedFiles.during(() => countingCompression(this.history, () => scheduler.run())),
            ),
          ),
        ),
      ),
    );
    if (!hasFinished) this.history.fail('hang', 'no thread has anything to do, but the run has not finished');
    for (const { machine } of this.servers)
      for (const [path, file] of machine.disk.files()) this.history.hash.update(path).update(file.content.view());
  }

  // ---- for events, topologies and oracles

  /** The oldest unanswered request of each connection, unless its server has lost power. */
  get waitingRequests(): Request[] {
    return this.clients.flatMap((client) => client.waiting).filter(({ endpoint }) => !endpoint!.peer.isForgotten);
  }

  /** True while a fault or an operator's action lasts. */
  get hasEvents(): boolean {
    return this.events.size > 0;
  }

  /** Returns true if the client of a request waits for the reply as long as the run lasts. */
  isPatient({ client }: Request): boolean {
    return this.clients.find(({ name }) => name === client)?.plan.timeoutMs === PATIENT_MS;
  }

  /** Adds a client that the plan does not have. Like the others, it must be answered, and leaves after each round. */
  addClient(name: string, plan: ClientPlan): Client {
    const client = new Client(this, name, plan);
    this.clients.push(client);
    return client;
  }

  nameOf(ip: string): string {
    return this.servers.find((server) => server.ip === ip)?.name ?? ip;
  }

  /** Runs an operator's command. Resolves with null if there is no reply. */
  call(server: Server, ...words: string[]): Promise<Reply> {
    return this.callSlow(0, server, ...words);
  }

  /** Works like `call` for a command that may take `extraMs` longer. */
  async callSlow(extraMs: number, server: Server, ...words: string[]): Promise<Reply> {
    const isShown = !/^(INFO|CLUSTER (NODES|INFO|GET))/.test(words.join(' '));
    if (isShown) this.history.note('operator', `sends to ${server.name}: ${shownCommands([words])}`);
    const reply = (await callAll(this, server.ip, [words], CALL_TIMEOUT_MS + extraMs))?.[0] ?? null;
    if (isShown && reply !== null)
      this.history.reach(`${operationOf(words)} ${reply instanceof ReplyError ? 'fails' : 'succeeds'}`);
    if (isShown && reply !== 'OK')
      this.history.note(
        'operator',
        `gets for ${words[0]}: ${shown(String(reply instanceof ReplyError ? reply.message : reply), 200)}`,
      );
    return reply;
  }

  /** Works like `call` for a command that must not run after the operator has given up on it. */
  async callPatiently(server: Server, ...words: string[]): Promise<Reply> {
    this.history.note('operator', `sends to ${server.name}: ${shownCommands([words])}`);
    return (await callAll(this, server.ip, [words], PATIENT_CALL_MS))?.[0] ?? null;
  }

  /** Returns the fields of a section of INFO, or none if the server does not answer. */
  async info(server: Server, section: string): Promise<Record<string, string | undefined>> {
    const text = await this.call(server, 'INFO', section);
    const lines = typeof text === 'string' ? text.split('\r\n') : [];
    return Object.fromEntries(lines.map((line) => [line.split(':', 1)[0], line.slice(line.indexOf(':') + 1)]));
  }

  /** Changes settings with CONFIG SET and, if that succeeds, in the configuration file. Returns true if it has. */
  async configure(server: Server, change: Settings): Promise<boolean> {
    const { life } = server;
    if (this.configuring.has(server) || !server.isServing || Object.keys(change).length === 0) return false;
    this.configuring.add(server);
    const old = life.periods.filter(({ toSeq }) => toSeq === Infinity);
    const next = old.map(({ settings }) => ({
      settings: { ...settings, ...change },
      fromSeq: this.history.nextSeq(),
      toSeq: Infinity,
    }));
    life.periods.push(...next);
    const endCause = this.log.allow('new durability rules', 'durability-rule' in change ? ['a stopped rewrite'] : []);
    const reply = await this.call(server, 'CONFIG', 'SET', ...Object.entries(change).flat());
    endCause();
    this.configuring.delete(server);
    // Without a reply, both settings stay possible.
    if (reply !== null) for (const period of reply === 'OK' ? old : next) period.toSeq = this.history.nextSeq();
    // Rules that were refused have never applied, so they excuse no loss.
    if (reply instanceof ReplyError && 'durability-rule' in change && Object.keys(change).length === 1)
      life.periods.splice(life.periods.indexOf(next[0]), next.length);
    if (reply === 'OK') server.settings = { ...server.settings, ...change };
    // The command may have reached a later process.
    for (const later of server.lives.slice(server.lives.indexOf(life) + 1))
      later.periods.push({ settings: { ...later.periods[0].settings, ...change }, fromSeq: 0, toSeq: Infinity });
    return reply === 'OK';
  }

  /** Resolves after `ms`, or when the faults are repaired. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.sleepers.add(resolve);
      if (ms !== Infinity || !this.isUnderLoad) this.loop.after(this.isUnderLoad ? ms : 0, resolve);
    });
  }

  /** Resolves when a client has received a reply, or after `ms`. */
  nextReply(ms: number): Promise<void> {
    return Promise.race([this.sleep(ms), new Promise<void>((resolve) => this.replyListeners.push(resolve))]);
  }

  onReply(): void {
    for (const listener of this.replyListeners.splice(0)) listener();
  }

  afterSettling(listener: () => void): void {
    this.settledListeners.push(listener);
  }

  /** Polls until `findProblem` returns null. Fails the run if that takes longer than LIVENESS_MS. */
  async until(
    what: string,
    findProblem: () => Promise<string | null> | string | null,
    oracle = 'liveness',
  ): Promise<void> {
    const { scheduler } = this;
    const beganMs = scheduler.nowMs;
    for (let problem: string | null; (problem = await findProblem()) !== null;) {
      const waitedMs = scheduler.nowMs - beganMs;
      if (waitedMs > LIVENESS_MS)
        this.history.fail(oracle, `waited in vain for ${what}: ${problem}`, this.suspectedKeys);
      if (waitedMs > RESTART_AFTER_MS) this.restartAfterSystemErrors();
      if (waitedMs > HURRY_AFTER_MS) await this.removeSaveDelays();
      await this.loop.pause(Math.min(10 + waitedMs / 3, 2000));
    }
    this.suspectedKeys = [];
  }

  // ---- the phases

  private async runAll(): Promise<void> {
    const { servers, topology } = this;
    const endStart = this.log.allow('the start', [...AT_START, 'a full sync']);
    for (const server of servers) server.start();
    await this.until('the start', () => this.findStoppedServer());
    await topology.form?.();
    await this.until('the servers to connect', () => topology.settle());
    endStart();
    for (const round of this.plan.rounds) {
      await this.runRound(round);
      await this.repair();
      await this.check();
    }
    // A restart would hide a leak of memory, and FLUSHALL would hide a loss in the files.
    if (new SeededChoice(this.plan.seed + 2).chance(0.3)) await this.checkMemory();
    else await this.checkRestart();
  }

  private async checkRestart(): Promise<void> {
    const omitted = new Set<string>();
    let before: string | null = null;
    // A worker that had no memory to compile a library tries again only after a delay.
    await this.until('the libraries to load', async () => {
      before = await this.describeSources(omitted);
      return before?.includes('load_error') ? before : null;
    });
    await this.until('the rewrites', () => findPendingRewrite(this));
    const findChangedKey = recordKeys(this);
    await this.restartAll();
    // The members of a group serve before they have applied their logs.
    await this.until('the keys from before the restart', findChangedKey, 'recovery');
    await this.check();
    await this.until(
      'the libraries and indexes from before the restart',
      async () => {
        const after = await this.describeSources(omitted);
        return before === null || after === null || after === before
          ? null
          : `\n  before: ${before}\n  after:  ${after}`;
      },
      'recovery',
    );
  }

  private async runRound({ steps, tailMs }: Round): Promise<void> {
    for (const [i, { settings }] of this.plan.servers.entries()) {
      const names = Object.keys(QUIET_SETTINGS).filter(
        (name) => settings[name] !== undefined && settings[name] !== this.servers[i].settings[name],
      );
      await this.configure(this.servers[i], Object.fromEntries(names.map((name) => [name, settings[name]])));
    }
    let beganMs = this.scheduler.nowMs;
    this.isUnderLoad = true;
    void this.watchWaiters();
    void readAtReplicas(this);
    void writeMarks(this);
    if (this.plan.features.includes('CLIENT SNAPSHOT')) void this.snapshots.readDuringLoad();
    for (const companion of this.companions.values()) companion.beginRound?.();
    for (const step of steps) {
      const leftMs = beganMs + step.atMs - this.scheduler.nowMs;
      if (leftMs > 0) await this.loop.pause(leftMs);
      // The load waits too, so that it meets each operation.
      if (step.kind === 'operation') beganMs += await this.operator.untilIdle();
      this.runStep(step);
    }
    await this.operator.untilIdle();
    await this.loop.pause(tailMs);
  }

  private async watchWaiters(): Promise<void> {
    const watch = new WaiterWatch(this);
    for (; this.isUnderLoad; await this.sleep(WAITER_CHECK_MS)) watch.check();
  }

  private runStep(step: Step): void {
    if (step.kind === 'send') {
      const send = (): void => void this.clients[step.client].submit(step.units);
      return step.awaitsWork ? this.bursts.add(send) : send();
    }
    if (step.kind === 'consume') return this.clients[step.client].consume(step.unit);
    if (step.kind === 'call' || step.kind === 'async call') {
      const { life } = this.topology.leader(new SeededChoice(0));
      if (step.kind === 'call') return this.library.call(life, step.unit, step.rollsBack);
      return this.library.callAsync(life, step.unit, step.abortsAfterMs);
    }
    if (step.kind === 'companion') return this.companions.get(step.name)!.act(new SeededChoice(step.seed));
    if (step.kind === 'stall') return this.clients[step.client].stall(step.ms);
    if (step.kind === 'leave') return this.clients[step.client].leave(step.how);
    if (step.kind === 'operation') return this.operator.begin(step.name, OPERATIONS[step.name], step.seed);
    const { history, topology } = this;
    const choice = new SeededChoice(step.seed);
    const server = choice.chance(0.35) ? topology.leader(choice) : choice.one(this.servers);
    const kind: EventKind = EVENTS[step.name];
    history.countEvent(step.name, 1);
    this.log.onEvent(step.name);
    history.note(server.name, `${kind.isFault ? 'FAULT' : 'OPERATION'}: ${step.name}`);
    if (kind.isFault) topology.onFault?.();
    const delay: [number, number] = [this.scheduler.nowMs, Infinity];
    if (kind.delays) history.delays.push(delay);
    const event: Promise<void> = Promise.resolve(kind.run(this, server, choice)).then((outcome) => {
      this.events.delete(event);
      if (outcome === false) history.countEvent(step.name, -1);
      // A task pays for all its syncs at the speed that the disk had when the task began.
      delay[1] = Math.max(this.scheduler.nowMs, server.machine.process?.busyUntilMs ?? 0) + AFTERMATH_MS;
    });
    this.events.add(event);
  }

  /** Ends all faults, and waits until the servers work and the clients are answered. */
  private async repair(): Promise<void> {
    this.isUnderLoad = false;
    this.history.note('operator', 'repairs everything');
    for (const wake of this.sleepers) wake();
    this.sleepers.clear();
    await Promise.all(this.events);
    for (const server of this.servers) server.start();
    await this.settle();
    await Promise.all(this.companions.values().map((companion) => companion.endRound()));
    await this.untilAnswered();
    for (const client of this.clients) client.leave('close');
    // A client that has vanished is noticed only by TCP keepalive.
    for (const endpoint of this.network.endpoints) if (endpoint.peer.isForgotten) endpoint.fail('ETIMEDOUT');
    // As in Redis, a server runs the backlog of a client that has left.
    await this.until('the servers to close the connections of the clients', () => this.findOpenConnection(), 'leaks');
  }

  /** Slow snapshots can throttle the writes of a long backlog for minutes. Then each reply begins a new wait. */
  private async untilAnswered(): Promise<void> {
    const isSlow = this.plan.features.includes('slow snapshots');
    const beganMs = this.scheduler.nowMs;
    for (let oldest: string | null; (oldest = this.findWaitingClient()) !== null;) {
      const sinceMs = this.scheduler.nowMs;
      await this.until('the replies', () => {
        const waiting = this.findWaitingClient();
        const { nowMs } = this.scheduler;
        if (
          isSlow &&
          nowMs > sinceMs + LIVENESS_MS / 2 &&
          nowMs < beganMs + MAX_THROTTLE_MS &&
          this.hasStackedSaves()
        ) {
          this.history.reach('a snapshot that throttles writes waits for the slow snapshot of another server');
          return null;
        }
        return isSlow && waiting !== oldest && this.scheduler.nowMs > beganMs + LIVENESS_MS / 2 ? null : waiting;
      });
    }
    if (this.scheduler.nowMs > beganMs + LIVENESS_MS) this.history.reach('slow snapshots delay a backlog for long');
  }

  /** Returns true if a snapshot throttles writes while others sleep too. Only the topmost on the stack can go on. */
  private hasStackedSaves(): boolean {
    const isThrottled = ({ isServing, life }: Server): boolean =>
      isServing && (life.acceptor!.access.stateBits() & STATE.snapshotFull) !== 0;
    return this.scheduler.blockedThreads > 1 && this.servers.some(isThrottled);
  }

  private findOpenConnection(): string | null {
    const isOpen = ({ endpoint }: Request): boolean => endpoint !== null && this.network.endpoints.has(endpoint.peer);
    const request = this.history.requests.find((one) => one.client !== 'checker' && isOpen(one));
    return request === undefined ? null : `the connection of #${request.id} is open`;
  }

  /**
   * As in Redis, writes are refused after a failed save, which only a due save point would repeat. Returns false while
   * a save is running that may still fail.
   */
  private async repeatFailedSave(server: Server): Promise<boolean> {
    const info = server.life.hadSystemError ? await this.info(server, 'persistence') : {};
    if (info['rdb_last_bgsave_status'] === 'err') {
      this.history.reach('the operator repeats a save that a system error has failed');
      await this.call(server, 'BGSAVE', 'SCHEDULE');
    }
    return info['rdb_bgsave_in_progress'] !== '1';
  }

  private async settle(): Promise<void> {
    await this.until('the servers', async () => {
      for (const server of this.servers) if (!(await this.repeatFailedSave(server))) return `${server.name} is saving`;
      return this.findStoppedServer() ?? (await this.topology.settle());
    });
    for (const listener of this.settledListeners.splice(0)) listener();
  }

  private findStoppedServer(): string | null {
    const stopped = this.servers.find((server) => !server.isServing);
    return stopped === undefined ? null : `${stopped.name} does not serve`;
  }

  private async removeSaveDelays(): Promise<void> {
    for (const server of this.servers.filter(({ settings }) => (settings['rdb-key-save-delay'] ?? '0') !== '0'))
      await this.configure(server, { 'rdb-key-save-delay': '0' });
  }

  /**
   * As the guides say, a failed sync needs a restart under the policy `always`, and so does a replica that had no
   * memory. As in Redis, a server whose last save fails ignores SIGTERM.
   */
  private restartAfterSystemErrors(): void {
    const syncsAlways = ({ settings }: SettingsPeriod): boolean =>
      'raft-peers' in settings || `${settings['appendfsync']} ${settings['durability-rule']}`.includes('always');
    for (const { life, machine } of this.servers) {
      const { hadFailedSync } = life.process;
      const reasons = {
        'a failed sync under the policy always': hadFailedSync && life.periods.some(syncsAlways),
        'a failed save of its shutdown': life.hadSystemError && life.isStopping,
        'a record that it had no memory for': life.hadMemoryError && life.acceptor!.stream.applyError.exists,
      };
      const [reason] = Object.entries(reasons).find(([, applies]) => applies) ?? [];
      if (reason === undefined || machine.process === null) continue;
      this.history.reach(`the operator restarts a server because of ${reason}`);
      machine.process.end({ how: 'kill' });
    }
  }

  /** Returns a request that waits for its reply, other than one that blocks for long on keys without data. */
  private findWaitingClient(): string | null {
    const hasData = ({
      unit: {
        commands: [[name, ...words]],
      },
      db,
    }: Request): boolean =>
      /^B[LR]POP$/.test(name) &&
      words.slice(0, -1).some(
        (key) =>
          key.includes('queue') &&
          this.topology.copies().some(([source]) => {
            const value = this.probe.readAll(source.life).get(`${db}/${key}`);
            return value !== undefined && this.twin.visibleAt(value, this.probe.horizonMs).startsWith('list');
          }),
      );
    const request = [...this.waitingRequests, ...this.library.waiting].find(
      (one) => !blocksForLong(one) || hasData(one),
    );
    return request === undefined ? null : `${request.client} waits for #${request.id}`;
  }

  private async check(): Promise<void> {
    const { history } = this;
    for (const server of this.servers)
      await this.until('CONFIG SET', async () => ((await this.configure(server, QUIET_SETTINGS)) ? null : 'it fails'));
    await untilExpiredDataIsGone(this);
    await this.readAllKeys();
    this.checkHistory();
    this.savedFiles.check();
    for (const companion of this.companions.values()) companion.check?.();
    await this.until(
      'equal copies',
      async () => this.findStoppedServer() ?? (await this.topology.settle()) ?? findDifference(this),
      'copies',
    );
    if (this.plan.features.includes('search'))
      await this.until('correct indexes', () => findStaleIndex(this), 'copies');
    for (const server of this.servers) {
      const reply = await this.call(server, 'DEBUG', 'CHECK');
      // TRYAGAIN is the reply of a member that hands a region over meanwhile, to spread the leaders.
      if (!(reply instanceof ReplyError)) continue;
      const refusal = this.servers.length > 1 ? /^(LOADING|MASTERDOWN|MOVED|TRYAGAIN)/.exec(reply.message) : null;
      if (refusal !== null) history.reach(`DEBUG CHECK is omitted because of ${refusal[0]}`);
      else history.fail('DEBUG CHECK', `${server.name}: ${reply.message}`);
    }
    await this.untilReleased((server) => findLeak(this, server));
  }

  /** Writes to each source, and reads every key that was ever used, so that the oracles see the final values. */
  private async readAllKeys(): Promise<void> {
    const used = this.history.executions.flatMap(({ accesses }) =>
      [...accesses].filter(([, one]) => one.before !== one.after).map(([id]) => id),
    );
    const keys = [...new Set(used)].filter((id) => !isServersOwn(id)).map(parseKeyId);
    for (const db of new Set([0, ...keys.map((one) => one.db)])) {
      const client = new Client(this, 'checker', {
        db,
        resp: 3,
        timeoutMs: CALL_TIMEOUT_MS,
        home: 0,
        prefersReplica: false,
        greeting: [],
      });
      const reads = keys.filter((one) => one.db === db).map(({ key }) => ({ ...single(['PEXPIRETIME', key]), key }));
      let left = [...reads, ...[...'abc'].map((tag) => single(['INCRBYFLOAT', `plain:checks{${tag}}`, '1']))];
      await this.until('the final reads and writes', async () => {
        const requests = client.send(left);
        while (client.waiting.length > 0) await this.loop.pause(5);
        const done = new Set(
          requests.filter((request) => outcomeOf(request) === 'acknowledged').map(({ unit }) => unit),
        );
        left = left.filter((unit) => !done.has(unit));
        const failed = requests.find(({ unit }) => unit === left[0]);
        return left.length === 0 ? null : `${shownCommands(left[0].commands)} gets ${failed?.replies ?? 'no reply'}`;
      });
      client.leave('close');
    }
  }

  private checkHistory(): void {
    const { history, twin } = this;
    checkIsolation(history);
    for (const life of this.servers.flatMap(({ lives }) => lives)) {
      if (life.loaded === null || this.checkedLives.has(life) || this.plan.topology === 'raft') continue;
      this.checkedLives.add(life);
      checkRecovery(life, history, twin);
    }
    checkPrefixes(this, checkKeyHistories(history, twin));
    applyThresholds({});
    for (const request of history.requests.slice(this.checkedRequests)) {
      if (history.failure === null) twin.check(request, history, this.probe.values, this.topology.seesAllKeys);
      checkRefusals(this, request);
    }
    applyThresholds(thresholdsOf(this.plan));
    this.checkedRequests = history.requests.length;
    checkOrder(history);
    checkDepartures(history, twin, this.servers);
    checkWatches(history, twin);
    checkWholeTransactions(history);
    checkWaits(history, twin);
  }

  /** Describes the state other than keys. Returns null if a restart may lose some of it. */
  private async describeSources(omitted: Set<string>): Promise<string | null> {
    const isKept = ({ settings }: SettingsPeriod): boolean =>
      (settings['appendonly'] === 'yes' || settings['raft-peers'] !== undefined) &&
      !settings['durability-rule']?.includes('none');
    if (!this.servers.every(({ lives }) => lives.every(({ periods }) => periods.every(isKept)))) {
      this.history.reach('a restart may lose libraries and indexes: not everything is journalled');
      return null;
    }
    const texts = await Promise.all(
      this.topology.copies().map(([source]) => describeOtherState(this, source, omitted)),
    );
    return texts.sort().join();
  }

  /** Everything that the run has reached must survive in the files. */
  private async restartAll(): Promise<void> {
    const choice = new SeededChoice(this.plan.seed + 1);
    this.log.allowAll('the last restart');
    for (const server of this.servers) {
      const rewrites = choice.chance(0.5);
      if (rewrites) await this.call(server, 'BGREWRITEAOF');
      await this.loop.pause(choice.one(rewrites ? [0, 100, 500, 500] : [0, 100]));
      if (choice.chance(0.5)) server.stop();
      else server.machine.process?.end({ how: 'kill' });
    }
    await this.settle();
  }

  /** Waits until `find` reports nothing for any server. */
  private untilReleased(find: (server: Server) => Promise<string | null> | string | null): Promise<void> {
    const findAny = async (): Promise<string | null> => {
      for (const server of this.servers) {
        const leak = server.isServing ? await find(server) : 'it does not serve';
        if (leak !== null) return `${server.name}: ${leak}`;
      }
      return null;
    };
    return this.until('the release of all resources', findAny, 'leaks');
  }

  private async checkMemory(): Promise<void> {
    await this.until('FLUSHALL', async () => {
      // A failover may still end now, and with `raft-redirect moved` a member flushes only the regions that it leads.
      const problem = await this.topology.settle();
      if (problem !== null) return problem;
      const sources = this.topology.copies().map(([source]) => source);
      const servers = this.plan.topology === 'raft' ? this.servers : sources;
      const replies = await Promise.all(servers.map((server) => this.call(server, 'FLUSHALL', 'SYNC')));
      const hasRun = this.plan.topology === 'raft' ? replies.includes('OK') : replies.every((reply) => reply === 'OK');
      const isEmpty = ({ isServing, life }: Server) =>
        isServing && [...this.probe.readAll(life).keys()].every(isServersOwn);
      return hasRun && sources.every(isEmpty) ? null : `it gets ${replies.map((reply) => JSON.stringify(reply))}`;
    });
    await this.untilReleased(findUsedMemory);
  }
}
