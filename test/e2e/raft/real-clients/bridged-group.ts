/** Three members with the default timeouts, each in its own network namespace. A member is identified by its index. */
import { once } from 'node:events';
import net from 'node:net';
import type { Reply } from '../../../support/reply-reader.ts';
import { type Command, RespClient } from '../../../support/resp-client.ts';
import { SKEIN_PROGRAM } from '../../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil, within } from '../../../support/wait-until.ts';
import { type Repair, SwitchedNetwork } from '../fault-runs/switched-network.ts';

const MEMBERS = [0, 1, 2];
const PORT = 6379;
const POLL_MS = 100;

/** This process must run in a new network namespace. The caller must call `remove`. */
export class BridgedGroup {
  readonly network = new SwitchedNetwork();
  private readonly servers = new ServerGroup();
  private readonly nodes: ServerProcess[] = [];

  async start(settings: Options): Promise<void> {
    const { network } = this;
    await network.open(MEMBERS.length);
    for (const member of MEMBERS) {
      const args = [...network.entering(member), SKEIN_PROGRAM.program, ...SKEIN_PROGRAM.args];
      const role: Options = member === 0 ? { raft: 'yes' } : { 'raft-join': `${network.addressOf(0)}:${PORT}` };
      this.nodes[member] = await this.servers.start({
        command: { kind: 'skein', program: 'nsenter', args },
        options: { bind: network.addressOf(member), 'protected-mode': 'no', ...role, ...settings },
        port: PORT,
        hasDefaults: true,
      });
    }
    await this.untilHealthy();
  }

  /** Sends one command on a new connection. */
  async ask(member: number, ...command: Command): Promise<Reply> {
    const socket = net.connect(PORT, this.network.addressOf(member));
    await once(socket, 'connect');
    const client = await RespClient.speak(socket);
    const reply = within(`${command.join(' ')} at member ${member}`, client.call(...command), TIMEOUT_MS);
    return reply.finally(() => client.close());
  }

  /** Waits until all members have their data, reach each other, and agree on the leader. */
  private untilHealthy(): Promise<void> {
    const isServing = (info: string) =>
      /raft_state:(leading|following)/.test(info) && info.match(/voter=1,reachable=1/g)?.length === MEMBERS.length;
    const isHealthy = async () => {
      if (this.nodes.some(({ running }) => !running)) return false;
      const infos = (await Promise.all(MEMBERS.map((member) => this.ask(member, 'INFO', 'raft')))).map(String);
      const leaders = new Set(infos.map((info) => /raft_leader_id:(\d+)/.exec(info)?.[1]));
      return infos.every(isServing) && leaders.size === 1 && !leaders.has('0');
    };
    return waitUntil('a healthy group', isHealthy, TIMEOUT_MS, POLL_MS);
  }

  /** Transfers leadership. An attempt can fail on a busy machine, and is then repeated. */
  async moveLeaderTo(member: number): Promise<void> {
    const takeOver = async () => (await this.ask(member, 'CLUSTER', 'FAILOVER')) === 'OK';
    await waitUntil('CLUSTER FAILOVER', takeOver, TIMEOUT_MS, POLL_MS);
    await this.untilHealthy();
  }

  /** Ends a member's process. The returned function restarts the member. */
  async stop(member: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<Repair> {
    const node = this.nodes[member];
    node.signal(signal);
    await node.exit();
    return async () => {
      this.nodes[member] = this.servers.add(await node.restart());
      await this.untilHealthy();
    };
  }

  /** Drops all packets between a member and the other members, until the returned function is called. */
  async partition(member: number): Promise<Repair> {
    const others = MEMBERS.filter((other) => other !== member);
    const repairs = await Promise.all([this.network.filter([member], others), this.network.filter(others, [member])]);
    return async () => {
      await Promise.all(repairs.map((repair) => repair()));
      await this.untilHealthy();
    };
  }

  logs(): string {
    return this.nodes.map((node, member) => `--- member ${member}\n${node.log().slice(-2500)}`).join('\n');
  }

  async remove(): Promise<void> {
    await this.servers.removeAll();
    this.network.close();
  }
}
