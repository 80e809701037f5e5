/**
 * Two network namespaces with a veth pair between them. They have no names and no outside route, and the machine's own
 * network is unchanged. Each belongs to a process that exits with the test process, so the kernel removes everything
 * however the test ends.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import type { StartOptions } from '../../support/server-process.ts';
import type { Address, Link } from './server-pair.ts';

/** These addresses are reserved for documentation (RFC 5737). */
const HOSTS = ['192.0.2.1', '192.0.2.2'];
/** Packets are dropped on input, so that the sender gets no error. */
const DROP = `nft 'add table ip faults; add chain ip faults in { type filter hook input priority 0; }; add rule ip faults in iifname wire drop'`;
const SLOW = 'tc qdisc replace dev wire root tbf rate 200kbit burst 4kb latency 200ms';

/**
 * Returns true if the namespaces can be created. This requires root, iproute2, nftables, and kernel support for them.
 */
export function canMakeNamespaces(): boolean {
  const trial = `ip link add wire type veth peer name other && ${DROP} && ${SLOW} && nsenter --target $$ --net true`;
  return spawnSync('unshare', ['--net', 'sh', '-c', trial]).status === 0;
}

export class NamespaceLink implements Link {
  private readonly owners: ChildProcess[] = [];
  private readonly repairs = HOSTS.map(() => new Set<string>());

  static async open(): Promise<NamespaceLink> {
    const link = new NamespaceLink();
    for (const _ of HOSTS) {
      const owner = spawn('unshare', ['--net', 'sh', '-c', 'echo inside && exec cat']);
      link.owners.push(owner);
      // Until the process prints its line, it is still in the machine's namespace.
      await once(owner.stdout, 'data');
    }
    link.run(0, `ip link add wire type veth peer name wire netns ${link.owners[1].pid}`);
    for (const [end, host] of HOSTS.entries())
      link.run(end, `ip address add ${host}/24 dev wire && ip link set wire up && ip link set lo up`);
    return link;
  }

  private entering(end: number): string[] {
    return ['--target', String(this.owners[end].pid), '--net'];
  }

  private run(end: number, script: string): void {
    execFileSync('nsenter', [...this.entering(end), 'sh', '-c', script]);
  }

  private damage(end: number, script: string, repair: string): void {
    this.run(end, script);
    this.repairs[end].add(repair);
  }

  place(end: number, start: StartOptions): StartOptions {
    const { kind, program, args } = start.command;
    return {
      command: { kind, program: 'nsenter', args: [...this.entering(end), program, ...args] },
      options: { bind: HOSTS[end], 'protected-mode': 'no' },
    };
  }

  routeTo(end: number, port: number): Address {
    return [HOSTS[end], port];
  }

  unplug(end: number): void {
    this.damage(end, 'ip link set wire down', 'ip link set wire up');
  }

  dropPacketsTo(end: number): void {
    this.damage(end, DROP, 'nft delete table ip faults');
  }

  slowPacketsFrom(end: number): void {
    this.damage(end, SLOW, 'tc qdisc delete dev wire root');
  }

  heal(): void {
    for (const [end, repairs] of this.repairs.entries()) {
      for (const repair of repairs) this.run(end, repair);
      repairs.clear();
    }
  }

  close(): void {
    for (const owner of this.owners) owner.kill();
  }
}
