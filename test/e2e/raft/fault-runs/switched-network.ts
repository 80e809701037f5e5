/**
 * Network namespaces on one bridge. The bridge is in the namespace of this process, which must be a new one
 * (`unshare --net`). There is no outside route, and the kernel removes everything when the process exits. Faults affect
 * only the traffic between hosts.
 */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { networkInterfaces } from 'node:os';
import { promisify } from 'node:util';
import { canMakeNamespaces } from '../../replication/namespace-link.ts';

const run = promisify(execFile);

export type Repair = () => Promise<unknown>;

/** These addresses are reserved for documentation (RFC 5737). */
const numbered = (number: number): string => `192.0.2.${number + 1}`;
const OWN_ADDRESS = numbered(253);

export function canMakeBridges(): boolean {
  return spawnSync('unshare', '--net ip link add hub type bridge'.split(' ')).status === 0 && canMakeNamespaces();
}

export class SwitchedNetwork {
  private readonly owners: ChildProcess[] = [];
  private readonly addresses: string[] = [];
  private usedAddresses = 0;
  private tables = 0;

  async open(hosts: number): Promise<void> {
    if (Object.keys(networkInterfaces()).length > 0) throw new Error('this process needs a new network namespace');
    await run('sh', ['-ec', `ip link add hub up type bridge; ip address add ${OWN_ADDRESS}/24 dev hub`]);
    // By default, a bridge changes its MAC address when a port is added.
    await run('ip', ['link', 'set', 'hub', 'address', '02:00:00:00:00:01']);
    await Promise.all(Array.from({ length: hosts }, (_, host) => this.addHost(host)));
  }

  private async addHost(host: number): Promise<void> {
    const owner = spawn('unshare', ['--net', 'sh', '-c', 'echo inside && exec cat']);
    this.owners[host] = owner;
    this.addresses[host] = this.unusedAddress();
    await once(owner.stdout, 'data');
    await run('ip', `link add port${host} up master hub type veth peer name wire netns ${owner.pid}`.split(' '));
    const address = this.addressOf(host);
    await this.runAt(host, `ip address add ${address}/24 dev wire; ip link set wire up; ip link set lo up`);
  }

  addressOf(host: number): string {
    return this.addresses[host];
  }

  unusedAddress(): string {
    return numbered(this.usedAddresses++);
  }

  /**
   * Assigns a new IP address to a host. Flushes this process's ARP cache, because another host may have used the
   * address before.
   */
  async move(host: number, address: string): Promise<void> {
    this.addresses[host] = address;
    await this.runAt(host, `ip address flush dev wire; ip address add ${address}/24 dev wire`);
    await run('ip', ['neighbour', 'flush', 'dev', 'hub']);
  }

  /** Returns the nsenter arguments for the host's namespace. */
  entering(host: number): string[] {
    return ['--target', String(this.owners[host].pid), '--net'];
  }

  private runAt(host: number, script: string): Promise<unknown> {
    return run('nsenter', [...this.entering(host), 'sh', '-ec', script]);
  }

  /** Applies an nftables `action` to the packets from `senders` as they arrive at `receivers`. */
  async filter(senders: readonly number[], receivers: readonly number[], action = 'drop'): Promise<Repair> {
    const table = `ip fault${this.tables++}`;
    const atReceivers = (rules: string) => Promise.all(receivers.map((host) => this.runAt(host, `nft '${rules}'`)));
    await atReceivers(
      `add table ${table}; add chain ${table} in { type filter hook input priority 0; };
       add rule ${table} in ip saddr { ${senders.map((host) => this.addressOf(host)).join()} } ${action}`,
    );
    return () => atReceivers(`delete table ${table}`);
  }

  close(): void {
    for (const owner of this.owners) owner.kill();
  }
}
