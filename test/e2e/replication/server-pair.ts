/**
 * A master and its replica that are reused across many faults. Clients use Unix sockets, so link faults do not affect
 * them.
 */
import { join } from 'node:path';
import { RespClient } from '../../support/resp-client.ts';
import type { Options, ServerGroup, ServerProcess, StartOptions } from '../../support/server-process.ts';
import { eventually, untilShown } from './info-waits.ts';

/**
 * This data exceeds the buffers of two sockets, so a master cannot finish a transfer that its replica does not read.
 */
export const BALLAST_KEYS = Array.from({ length: 500 }, (_, n) => `ballast:${n}`);
const BALLAST = Buffer.alloc(16 * 1024, 'ballast');
const BACKLOG_BYTES = 2 ** 20;
const SOCKET = 'clients.sock';
/** No master listens here. */
export const NOWHERE: Address = ['127.0.0.1', 1];

const OPTIONS: Options = {
  appendonly: 'yes',
  // With everysec, Redis may reply before it has written the AOF.
  appendfsync: 'no',
  rdbcompression: 'no',
  unixsocket: SOCKET,
  'enable-debug-command': 'yes',
  'loading-process-events-interval-bytes': 1024,
  'repl-backlog-size': BACKLOG_BYTES,
  'repl-ping-replica-period': 1,
};

export type Address = readonly [host: string, port: number];

/** The network path between the two servers. */
export interface Link {
  /** Returns the options for starting the server at one end. */
  place(end: number, start: StartOptions): StartOptions;
  /** Returns the address at which the other server reaches this one. */
  routeTo(end: number, port: number): Address;
  heal(): void;
  close(): void;
}

export class Member {
  process!: ServerProcess;
  admin!: RespClient;
  readonly end: number;
  private readonly group: ServerGroup;
  private readonly options: StartOptions;

  constructor(group: ServerGroup, end: number, options: StartOptions) {
    this.group = group;
    this.end = end;
    this.options = options;
  }

  get isStock(): boolean {
    return this.options.command.kind === 'stock';
  }

  /** Starts the server. Later starts reuse the files of the first. */
  async start(more: Options = {}): Promise<void> {
    this.process = await this.group.start({
      ...this.options,
      options: { ...OPTIONS, ...this.options.options, ...more },
      skeinOptions: { workers: 2, shards: 2 + 2 * this.end },
      directory: this.process?.directory,
    });
    this.admin = await this.connect();
  }

  connect(): Promise<RespClient> {
    return RespClient.connect(join(this.process.directory, SOCKET));
  }

  async set(settings: Readonly<Record<string, string | number>>): Promise<void> {
    await this.admin.must('CONFIG', 'SET', ...Object.entries(settings).flat());
  }

  async write(keys: readonly string[]): Promise<void> {
    await Promise.all(keys.map((key) => this.admin.must('SET', key, BALLAST)));
  }

  describe(): string {
    return `${this.options.command.kind}:\n${this.process.log().slice(-3000)}`;
  }
}

export class ServerPair<L extends Link = Link> {
  master: Member;
  replica: Member;
  readonly link: L;

  constructor(group: ServerGroup, link: L, starts: readonly StartOptions[]) {
    this.link = link;
    [this.master, this.replica] = starts.map((start, end) => new Member(group, end, link.place(end, start)));
  }

  async start(): Promise<void> {
    // Both servers get the ballast, so that it is part of every state that either has ever had on disk.
    for (const member of [this.master, this.replica]) {
      await member.start();
      await member.write(BALLAST_KEYS);
    }
    await this.attach();
    await untilShown(this.replica.admin, /master_link_status:up/);
  }

  /** Returns the ends of both logs. */
  describe(): string {
    return `master, ${this.master.describe()}\nreplica, ${this.replica.describe()}`;
  }

  route(): Address {
    return this.link.routeTo(this.master.end, this.master.process.port);
  }

  async attach(): Promise<void> {
    await this.replica.admin.must('REPLICAOF', ...this.route());
  }

  /** Makes the replica miss more than the backlog holds, so that `attach` starts a full sync. */
  async detach(): Promise<void> {
    await this.replica.admin.must('REPLICAOF', ...NOWHERE);
    await untilShown(this.master.admin, /connected_slaves:0/);
    await this.master.write(Array((2 * BACKLOG_BYTES) / BALLAST.length).fill('filler'));
  }

  /** Promotes the replica and swaps `master` and `replica`. The old master keeps its role until `attach` is called. */
  async promote(): Promise<void> {
    const { admin } = this.replica;
    // The replica may reject the command while it is loading.
    await eventually('the promotion', async () => (await admin.call('REPLICAOF', 'NO', 'ONE')) === 'OK');
    await untilShown(admin, /^loading:0/m);
    [this.master, this.replica] = [this.replica, this.master];
  }
}
