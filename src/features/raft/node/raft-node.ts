/** The acceptor's interface to Raft: starts the Raft thread, forwards requests to it, and stops it. */

import type { Worker } from 'node:worker_threads';
import type { Host } from '../../../env/host.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { Claims } from '../../../server/persistence/directory-claim.ts';
import { describeDataLoss } from '../../../server/persistence/directory-watch.ts';
import type { Members } from '../core/raft-types.ts';
import { RegionTasks } from '../data/region-tasks.ts';
import { IDENTITY_FILE, type NodeIdentity, regionDirectory } from '../store/node-identity.ts';
import { VOTE_FILE } from '../store/vote-file.ts';
import type { UserChanges } from '../users/user-changes.ts';
import type { FromRaftThread, RaftThreadData, ThreadRequest, ToRaftThread } from './raft-thread-messages.ts';

/**
 * The timeout of each shutdown step, so that a hanging disk cannot block the shutdown. All acknowledged writes are
 * already persisted.
 */
const SHUTDOWN_STEP_MS = 10_000;
/** The longest delay of the exit after a failure. The Raft thread may itself have failed. */
const REPORT_MS = 1000;

/**
 * The acceptor's handle on the Raft thread. Each request gets a RESP reply, which is -LOADING until `start` has
 * resolved.
 */
export class RaftNode {
  readonly identity: NodeIdentity;
  /** The initial membership if this node creates a new group from the data in its directory, otherwise null. */
  readonly founds: Members | null;
  readonly directory: string;
  /** True once the directory was removed or replaced. */
  hasLostDirectory = false;
  private readonly host: Host;
  private directoryIdentity = '';
  private readonly waiting = new Map<number, (reply: string) => void>();
  private thread: Worker | null = null;
  private isOpen = false;
  private requests = 0;

  constructor(host: Host, directory: string, identity: NodeIdentity, founds: Members | null) {
    this.host = host;
    this.directory = directory;
    this.identity = identity;
    this.founds = founds;
  }

  /**
   * Starts the Raft thread, and waits until its regions are open. The workers must be running and, on a founder, must
   * have loaded the existing data.
   */
  async start(acceptor: Acceptor, users: UserChanges): Promise<void> {
    const { memory, settings, startup, supervisor } = acceptor;
    const { directory } = this;
    const shards = memory.shared.shards.length;
    if (settings.number('raft-regions') > shards)
      startup.fatal(`raft-regions is more than the ${shards} shards. A new group takes their number from --shards.`);
    const tasks = new RegionTasks(acceptor);
    const { ports } = tasks;
    const founding = this.founds ? { members: this.founds, data: await this.saveOldData(tasks, acceptor) } : null;
    const identity = { ...this.identity, group: { ...this.identity.group, shards } };
    this.thread = this.host.threads.start('raft', {
      name: 'skein-raft',
      trackUnmanagedFds: false,
      transferList: Object.values(ports),
      workerData: {
        memory,
        ports,
        directory,
        identity,
        founding,
        users: users.member.committed,
        configuredUsers: users.member.atStart,
      } satisfies RaftThreadData,
    });
    supervisor.watch(this.thread, 'the Raft thread', () => false);
    this.thread.on('message', (message: FromRaftThread) => this.onMessage(message, acceptor, users));
    this.directoryIdentity = this.host.files.identity(directory);
    await this.send({ kind: 'start' });
    this.isOpen = true;
  }

  /**
   * Marks the disk as failed if the Raft directory was removed or replaced. Writes to the open log files would still
   * succeed, so they cannot detect this.
   */
  checkDirectory(claims: Claims): void {
    if (!this.isOpen || this.hasLostDirectory) return;
    const { directory } = this;
    const isEmptied = (): boolean =>
      [`${directory}/${IDENTITY_FILE}`, `${regionDirectory(directory, 0)}/${VOTE_FILE}`].some(
        (path) => this.host.files.identity(path) === '',
      );
    const reason = describeDataLoss(
      directory,
      () => claims.isLost('raft') || this.host.files.identity(directory) !== this.directoryIdentity || isEmptied(),
    );
    if (reason === null) return;
    this.hasLostDirectory = true;
    void this.send({ kind: 'lose-directory', reason });
  }

  private async saveOldData(tasks: RegionTasks, { log, startup }: Acceptor): Promise<string | null> {
    const path = `${this.directory}/first-data.rdb`;
    this.host.files.remove(path);
    const failed = (error: unknown) => startup.fail('The Raft group cannot be created', error);
    if (!(await tasks.saveOldData(path).catch(failed))) return null;
    log.line('notice', 'The new group begins with the data of this directory. Its old files are not used again.');
    return path;
  }

  async ask(request: ThreadRequest): Promise<string> {
    return this.isOpen ? this.send(request) : '-LOADING Raft is not running yet\r\n';
  }

  /** Makes all regions take a snapshot and compact their logs. Returns null on success, or the error message. */
  async compactLogs(): Promise<string | null> {
    return /^-\w+ (.*)/.exec(await this.ask({ kind: 'compact' }))?.[1] ?? null;
  }

  /** Runs a step of the shutdown (see ThreadRequest), and waits for it at most SHUTDOWN_STEP_MS. */
  async shutdownStep(kind: 'retire' | 'resume' | 'stop'): Promise<void> {
    await Promise.race([this.ask({ kind }), this.host.pause(SHUTDOWN_STEP_MS)]);
  }

  /** Blocks until the Raft thread has told the other members in which requests this process is failing. */
  reportFailure(): void {
    const done = new Int32Array(new SharedArrayBuffer(4));
    void this.send({ kind: 'report-failure', done });
    this.host.wait(done, 0, 0, REPORT_MS);
  }

  private send(request: ThreadRequest): Promise<string> {
    const id = ++this.requests;
    this.thread!.postMessage({ id, request } satisfies ToRaftThread);
    return new Promise((resolve) => this.waiting.set(id, resolve));
  }

  private onMessage(message: FromRaftThread, { host, log, startup }: Acceptor, users: UserChanges): void {
    if (message.kind === 'users') return host.watch(users.adopt(message.users, message.isLate));
    if (message.kind === 'log') return log.line(message.level, message.text);
    if (message.kind === 'fatal') return startup.fatal(message.text);
    this.waiting.get(message.id)!(message.reply);
    this.waiting.delete(message.id);
  }
}
