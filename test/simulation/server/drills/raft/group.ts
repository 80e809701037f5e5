/** The three members of a Raft drill, and the mishaps that a drill can cause between them. */
import type { Settings } from '../../plan.ts';
import { PORT, type Server } from '../../server.ts';
import type { Thresholds } from '../../thresholds.ts';
import { ipOf } from '../../topologies/single.ts';
import type { Endpoint } from '../../world/network.ts';
import type { Bench, Drill } from '../bench.ts';
import type { Exchange, Wire } from '../wire.ts';

export const ELECTION_MS = 150;
export const RAFT_PORT = PORT + 10_000;
export const NODE: Settings = {
  'raft-election-timeout': String(ELECTION_MS),
  'raft-reserve': '0',
  'repl-diskless-sync-delay': '0',
};
export const MEMBER: Settings = { ...NODE, 'raft-regions': '1', 'raft-peers': [0, 1, 2].map(ipOf).join() };
/** With tiny values, a member would hold back the end of a pipeline, and a leader would forget the replies of reads. */
const WHOLE_PIPELINES = { relayWindowBytes: 2 ** 20, receiptRuns: 1024 };

export const idOf = async (bench: Bench, server: Server): Promise<string> =>
  (await bench.at(server).info('raft'))['raft_node_id']!;

/** Makes the first server the leader, and waits until the others know that. */
export async function elect(bench: Bench, leader: Server, ...followers: Server[]): Promise<void> {
  await bench.expect(leader, ['CLUSTER FAILOVER', 'OK']);
  const id = await idOf(bench, leader);
  for (const server of [leader, ...followers])
    await bench.shows(server, 'raft', { raft_leader_id: id, raft_state: server === leader ? 'leading' : 'following' });
}

/** The roles are those at the beginning of the current case. */
export class Group {
  readonly bench: Bench;
  readonly members: readonly Server[];
  readonly leader: Server;
  readonly follower: Server;
  readonly third: Server;
  private readonly clients: Wire[] = [];

  constructor(bench: Bench) {
    this.bench = bench;
    this.members = bench.run.servers.slice(0, 3);
    [this.leader, this.follower, this.third] = this.members;
  }

  /** Starts the members that are down, and restores the roles, an empty data set and the counters of INFO. */
  async reset(): Promise<void> {
    const { bench, members, leader, follower, third } = this;
    for (const { endpoint } of this.clients.splice(0)) endpoint.close();
    await bench.start(...members);
    await this.untilReady();
    await elect(bench, leader, follower, third);
    await bench.expect(leader, ['FLUSHALL', 'OK'], ['WAIT 2 0', 2]);
    for (const server of members) await bench.expect(server, ['CONFIG RESETSTAT', 'OK']);
  }

  /** Waits until all members are ready and reach each other. */
  async untilReady(members = this.members): Promise<void> {
    for (const server of members) {
      await this.bench.shows(server, 'health', { ready: 1 });
      await this.bench.eventually(server, 'INFO raft', /^(?!.*reachable=0)/s);
    }
  }

  /** Opens a connection for the current case. At a follower, it has a relay link afterwards. */
  async client(server: Server, ...exchanges: Exchange[]): Promise<Wire> {
    const wire = this.bench.connect(server);
    this.clients.push(wire);
    await wire.expect(['EXISTS nothing', 0]);
    if (exchanges.length > 0) await wire.expect(...exchanges);
    return wire;
  }

  async configure(change: Settings): Promise<void> {
    for (const server of this.members) await this.bench.configure(server, change);
  }

  /** Drops what the other members send to a member and, unless it is only `deaf`, what it sends. Returns the repair. */
  isolate(server: Server, deaf = false): () => void {
    const { network } = this.bench.run;
    const others = this.members.filter((other) => other !== server);
    for (const { ip } of others) {
      network.cut(ip, server.ip);
      if (!deaf) network.cut(server.ip, ip);
    }
    return () => {
      for (const { ip } of others) {
        network.mend(ip, server.ip);
        network.mend(server.ip, ip);
      }
    };
  }

  /** Stops the threads of a server that have this name, as if they had lost their cores. */
  stall({ life }: Server, thread: 'raft' | 'shard', ms: number): void {
    for (const { loop } of life.process.threads) if (loop.name === thread) loop.busyUntilMs = this.bench.nowMs + ms;
  }

  /** Returns the follower's ends of its relay links to the leader. */
  relayLinks(): Endpoint[] {
    const endpoints = this.bench.run.network.endpointsOf(this.follower.ip);
    return endpoints.filter(({ remote }) => remote.ip === this.leader.ip && remote.port === PORT);
  }

  /** Loses all that the present relay links carry in one direction. Returns the function that resets them. */
  lose(what: 'requests' | 'replies'): () => void {
    const links = this.relayLinks();
    for (const link of links) (what === 'requests' ? link : link.peer).hold();
    return () => {
      for (const link of links) for (const end of [link, link.peer]) end.fail('ECONNRESET');
    };
  }

  /** Returns a field of INFO raft. */
  async number(server: Server, field: string): Promise<number> {
    return Number((await this.bench.at(server).info('raft'))[`raft_${field}`]);
  }

  /**
   * Checks the counters of INFO raft that report what has become of unanswered requests. A resent request counts again
   * if the former leader refuses it once more, before the member has learnt of the new leader.
   */
  async counts(server: Server, minResent: number, recovered: number | RegExp, unknown: number): Promise<void> {
    await this.bench.shows(server, 'raft', { raft_recovered_replies: recovered, raft_unknown_outcomes: unknown });
    const resent = await this.number(server, 'resent_requests');
    this.bench.require(resent >= minResent, `raft_resent_requests is ${resent} instead of at least ${minResent}`);
  }
}

export type Cases = Record<string, (group: Group, bench: Bench) => Promise<unknown>>;

/** Returns a drill in which a group of three meets one case after the other. */
export function drillOf(cases: Cases, settings: Settings = {}, thresholds: Thresholds = {}): Drill {
  return {
    topology: 'raft',
    servers: () => Array(3).fill({ ...MEMBER, ...settings }),
    thresholds: { ...WHOLE_PIPELINES, ...thresholds },
    async script(bench) {
      const group = new Group(bench);
      for (const [name, play] of Object.entries(cases)) {
        await group.reset();
        bench.begin(name);
        await play(group, bench);
      }
    },
  };
}
