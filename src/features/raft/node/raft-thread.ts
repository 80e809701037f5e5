/** The Raft thread: provides the regions with storage, network, state machine and clock. */

import type { MessagePort } from 'node:worker_threads';
import { SettingsStore } from '../../../config/settings-store.ts';
import { RUNS, ScriptStore } from '../../../engine/scripting/script-store.ts';
import { ERRNO } from '../../../env/files.ts';
import { type Host, repeat, type Timer } from '../../../env/host.ts';
import { outOfMemoryLine, stackOf } from '../../../env/thrown.ts';
import { TlsSettingsError } from '../../../server/net/tls/tls-material.ts';
import { StuckThreads } from '../../../server/worker/stuck-threads.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { ShardRange } from '../../../storage/shard/shard-range.ts';
import { ACCEPTOR } from '../../../storage/shard/shared-memory.ts';
import type { NodeId } from '../core/raft-types.ts';
import { DataLink } from '../data/data-link.ts';
import { NodeTiming } from '../node-timing.ts';
import { SharedRaftState } from '../raft-memory.ts';
import { redirectsByMoved } from '../raft-settings.ts';
import type { RegionHost, RegionPorts } from '../region-ports.ts';
import { Regions } from '../regions.ts';
import { removeCandidate } from '../store/node-identity.ts';
import { DiskReserve, freeBytesOf } from './disk-reserve.ts';
import { FatalReports } from './fatal-reports.ts';
import { GroupRequests } from './group-requests.ts';
import { IdentityFile } from './identity-file.ts';
import { LeaderContact } from './leader-contact.ts';
import { MemberAddresses } from './member-addresses.ts';
import { NodeNetwork } from './node-network.ts';
import { NodeStores } from './node-stores.ts';
import type { FromRaftThread, RaftThreadData, ThreadRequest, ToRaftThread } from './raft-thread-messages.ts';
import { UserReplication } from './user-replication.ts';

const HEARTBEATS_PER_ELECTION = 8;
const TICKS_PER_HEARTBEAT = 4;
const MAX_HEARTBEAT_MS = 100;
/** Leases are safe as long as no clock runs fast or slow by more than this fraction. chrony slews by at most 8.3 %. */
const CLOCK_DRIFT = 0.1;
const MAINTENANCE_MS = 100;
/**
 * A worker that runs a script counts as stuck only after this time, because the resulting election would undo the
 * script's writes. Nothing else can stop an endless script that has already written.
 */
const MAX_SCRIPT_MS = 60_000;

/**
 * Connects the regions to the node's stores, network and data, ticks them, and answers the requests of the acceptor.
 */
export class RaftThread implements RegionHost {
  readonly host: Host;
  readonly id: NodeId;
  readonly shardCount: number;
  readonly timing: NodeTiming;
  readonly data: RaftThreadData;
  readonly settings: SettingsStore;
  readonly regions = new Regions(this);
  readonly network: NodeNetwork;
  readonly space: DiskReserve;
  readonly identityFile: IdentityFile;
  readonly users: UserReplication;
  readonly fatalReports: FatalReports;
  readonly requests = new GroupRequests(this);
  readonly addresses = new MemberAddresses(this);
  readonly contact = new LeaderContact(this);
  readonly nowMs = (): number => this.host.clock.uptimeMs();
  readonly random = (): number => this.host.random.uint32() / 2 ** 32;
  /** True while a stuck thread of this process keeps clients waiting (rule "stuck workers"). */
  isStuck = false;
  /** The reason why the Raft directory may no longer be written, or null. */
  directoryLoss: string | null = null;
  private readonly acceptor: MessagePort;
  private readonly stores: NodeStores;
  private readonly dataLink: DataLink;
  private readonly words: SharedRaftState;
  private readonly stuckThreads: StuckThreads;
  private ticks: Pick<Timer, 'close'> | undefined;
  private tickedAtMs = 0;
  private skipsTick = false;

  constructor(data: RaftThreadData, acceptor: MessagePort, host: Host) {
    const { memory, identity } = data;
    const { electionMs, shards } = identity.group;
    this.host = host;
    this.id = identity.node;
    this.shardCount = shards;
    this.timing = new NodeTiming({
      drift: CLOCK_DRIFT,
      defaultPromiseMs: electionMs,
      storedPromiseMs: identity.promiseMs ?? electionMs,
      heartbeatOf: (ms) => Math.min(ms / HEARTBEATS_PER_ELECTION, MAX_HEARTBEAT_MS),
      store: (promiseMs) => this.identityFile.change({ promiseMs }),
    });
    this.data = data;
    this.acceptor = acceptor;
    this.settings = new SettingsStore(memory.settings);
    this.stores = new NodeStores(
      host,
      data.directory,
      identity,
      this.settings,
      new DiskWaits(memory.journal, host.realClock),
    );
    this.identityFile = new IdentityFile(this);
    this.users = new UserReplication(this);
    this.network = new NodeNetwork(this);
    this.dataLink = new DataLink(host, memory, data.ports);
    this.words = new SharedRaftState(memory.features.raft!);
    // This thread takes no latch, so it needs no thread number of its own.
    const access = new ShardAccess(memory.shared, ACCEPTOR, ACCEPTOR, host);
    this.space = this.createReserve(access);
    this.stores.isSpaceLow = () => this.space.isLow;
    this.fatalReports = new FatalReports(this, this.words, access.heartbeats);
    this.stuckThreads = new StuckThreads(access, this.settings);
    const scripts = new ScriptStore(memory.scripts);
    this.stuckThreads.excuseWorkers(
      (thread) => scripts.runs(thread) !== RUNS.nothing && scripts.runsForMs(thread, this.nowMs()) < MAX_SCRIPT_MS,
    );
  }

  private createReserve(access: ShardAccess): DiskReserve {
    return new DiskReserve({
      host: this.host,
      directory: this.data.directory,
      logBytes: () => this.settings.number('raft-reserve'),
      // Estimate: a snapshot is rarely larger than the data in memory, or than the files that it replaces.
      snapshotBytes: () => Math.min(access.liveBytes(), this.stores.dataBytes),
      freeBytes: () => freeBytesOf(this.host.files, this.data.directory),
      nowMs: this.nowMs,
      log: (text) => this.log(text),
      warn: (text) => this.warn(text),
    });
  }

  answerRequests(): void {
    this.acceptor.on('message', async ({ id, request }: ToRaftThread) => {
      const reply = await this.answer(request).catch(({ message }: Error) => `-ERR ${message}\r\n`);
      this.post({ kind: 'reply', id, reply: reply ?? '+OK\r\n' });
    });
  }

  /** Returns the reply in RESP, or undefined for OK. */
  private async answer(request: ThreadRequest): Promise<string | undefined> {
    if (request.kind === 'start') await this.start().catch((error: Error) => this.fatal(error));
    else if (request.kind === 'retire') await new Promise<void>((resolve) => this.regions.retire(resolve));
    else if (request.kind === 'resume') this.regions.isRetiring = false;
    else if (request.kind === 'stop') await this.stop();
    else if (request.kind === 'report-failure') await this.reportFailure(request.done);
    else if (request.kind === 'lose-directory') this.directoryLoss = request.reason;
    else if (request.kind === 'await-users') return this.users.awaitFirst();
    else if (request.kind === 'set-users') return this.users.propose(request.users);
    else if (request.kind === 'users-applied') this.recordUsers(request.revision);
    else if (request.kind === 'make-room') await new Promise((resolve) => this.space.release(request.bytes, resolve));
    else return this.requests.answer(request);
  }

  private async reportFailure(done: Int32Array): Promise<void> {
    await this.fatalReports.reportUnresponsive(() => this.dataLink.wakeWorkers());
    Atomics.store(done, 0, 1);
    Atomics.notify(done, 0);
  }

  private recordUsers(revision: number): void {
    this.users.applied = Math.max(this.users.applied, revision);
    this.publishNode();
  }

  private async start(): Promise<void> {
    const { founding, identity } = this.data;
    await this.space.start();
    if (founding !== null) await this.stores.found(founding.members, founding.data);
    removeCandidate(this.stores.disk.files, this.data.directory);
    this.log(`Raft node ${this.id} of ${founding === null ? 'the' : 'the new'} group ${identity.group.id}`);
    this.followTimeout();
    await this.network.listen();
    this.regions.start(this.stores.regionNumbers());
    this.publishNode();
    this.dataLink.listen(() => this.regions.wake());
    this.stores.onSlice = this.dataLink.onSlice = () => this.network.repeatHeartbeats();
    this.startTicks();
    repeat(this.host, MAINTENANCE_MS, () => this.runMaintenance());
  }

  private startTicks(): void {
    this.ticks?.close();
    this.ticks = repeat(this.host, this.timing.heartbeatMs / TICKS_PER_HEARTBEAT, () => this.tick());
  }

  /** Applies the setting raft-election-timeout. */
  private followTimeout(): void {
    const { timing, settings } = this;
    const { heartbeatMs } = timing;
    timing.follow(settings.number('raft-election-timeout'), this.nowMs());
    if (this.ticks !== undefined && timing.heartbeatMs !== heartbeatMs) this.startTicks();
  }

  private async stop(): Promise<void> {
    await this.requests.finishEntries();
    this.regions.stop();
    this.stores.seal();
  }

  /**
   * Ticks the regions. After a stall of this thread, skips one tick so that the queued messages are handled first,
   * because they may prevent an election.
   */
  private tick(): void {
    const nowMs = this.nowMs();
    this.skipsTick = !this.skipsTick && nowMs - this.tickedAtMs > this.timing.electionMs / 2;
    this.tickedAtMs = nowMs;
    this.contact.check();
    if (this.skipsTick) this.network.repeatHeartbeats();
    else this.regions.tick();
    this.users.follow();
  }

  private runMaintenance(): void {
    this.settings.refresh();
    this.network.links.dialMissing();
    this.addresses.search();
    this.stores.seal();
    if (this.directoryLoss === null) void this.space.runMaintenance();
    else for (const { disks } of this.regions.all) disks.fail(this.directoryLoss);
    if (this.regions.all.some(({ disks }) => disks.hasFailedAlone))
      this.dataLink.refuseWrites(this.directoryLoss === null ? ERRNO.EIO : ERRNO.ENOENT);
    this.requests.announceAddress();
    this.users.runMaintenance();
    this.followTimeout();
    this.publishNode();
    this.stuckThreads.check(this.nowMs());
    const stall = this.stuckThreads.describe();
    if (stall !== null && !this.isStuck) this.warn(`${stall}. This node lets other members lead meanwhile.`);
    this.isStuck = stall !== null;
    if (this.isStuck) this.fatalReports.report(this.stuckThreads.longestStuck());
    this.fatalReports.expire();
  }

  publishNode(): void {
    const { id: groupId, secret } = this.data.identity.group;
    const unreachable = this.network.links.unreachable();
    const staleDisks = Math.max(0, ...this.regions.all.map(({ stale }) => stale.count));
    const facts = {
      id: this.id,
      groupId,
      secret,
      unreachable,
      incarnations: this.network.links.incarnations(),
      staleDisks,
      lacksAddress: this.addresses.isUnknown,
      usersRevision: this.users.applied,
      electionMs: this.timing.electionMs,
      fatalTags: this.fatalReports.tags,
      outageCounter: this.contact.outageCounter,
    };
    if (JSON.stringify(facts) === JSON.stringify(this.words.node.read())) return;
    this.words.node.write(facts);
    this.dataLink.wakeWorkers();
  }

  get limits(): NodeStores {
    return this.stores;
  }

  open(region: number, shards: ShardRange): RegionPorts {
    const store = this.stores.open(region);
    return { store, peers: this.network.peersOf(region), data: this.dataLink.open(region, shards) };
  }

  wantedRegions(): number {
    return this.settings.number('raft-regions');
  }

  gathersLeaders(): boolean {
    return !redirectsByMoved(this.settings);
  }

  defer(task: () => void): void {
    this.host.soon(task);
  }

  log(text: string): void {
    this.post({ kind: 'log', level: 'notice', text });
  }

  warn(text: string): void {
    this.post({ kind: 'log', level: 'warning', text });
  }

  fatal(error: Error): void {
    const isExpected = error instanceof DamageError || error instanceof TlsSettingsError || 'syscall' in error;
    this.regions.stop();
    const line = outOfMemoryLine('the Raft thread', error);
    this.post({ kind: 'fatal', text: line ?? `Raft cannot go on: ${isExpected ? error.message : stackOf(error)}` });
  }

  post(message: FromRaftThread): void {
    this.acceptor.postMessage(message);
  }
}
