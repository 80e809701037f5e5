/**
 * Discovers this member's own address, and the new addresses of members that have moved. The handshake verifies the
 * node id at each probed address.
 */
import { isIP } from 'node:net';
import type { Network } from '../../../env/host.ts';
import { memberOf } from '../core/members.ts';
import type { NodeAddress } from '../core/raft-types.ts';
import { endpointOf } from '../replacement.ts';
import { addressAsPeer, listedPeers, ownAddress } from './own-address.ts';
import type { RaftThread } from './raft-thread.ts';

const SEARCH_MS = 500;
/**
 * Host names may resolve late, so the warning that no entry of `raft-peers` refers to this node is delayed by this many
 * searches.
 */
const QUIET_SEARCHES = 20;

/** Runs on the Raft thread. `search` tries the entries of `raft-peers` at most twice a second, in the background. */
export class MemberAddresses {
  private readonly thread: RaftThread;
  /** The entry of `raft-peers` that refers to this node, or null until it has been found. */
  private entry: { host: string; port: number } | null = null;
  /**
   * This node's host in the membership, once a probe has shown that it reaches this node although `raft-peers` does not
   * list it.
   */
  private unlistedHost: string | null = null;
  private openProbes = 0;
  private searchAtMs = 0;
  private searches = 0;

  constructor(thread: RaftThread) {
    this.thread = thread;
  }

  /**
   * True while this node has found no address at which the other members can reach it. It can still vote and follow
   * over the links that it opens itself. But it must not become leader, because the other members could not forward
   * commands to it.
   */
  get isUnknown(): boolean {
    const { settings, regions } = this.thread;
    if (settings.text('raft-peers') === '' || this.provenAddress() !== null) return false;
    return (regions.all[0]?.status.members.nodes.length ?? 0) > 1;
  }

  /** With `raft-peers`, returns the address that the operator has configured or that a probe has verified, or null. */
  private provenAddress(): NodeAddress | null {
    const { settings } = this.thread;
    if (this.entry !== null) return addressAsPeer(settings, this.entry);
    const host = settings.text('cluster-announce-ip') || this.unlistedHost;
    return host === null ? null : { ...ownAddress(settings), host };
  }

  /** Returns the address to announce. `known` is this node's address in the current membership. */
  own(known: NodeAddress): NodeAddress {
    const { host, settings, network } = this.thread;
    if (settings.text('raft-peers') !== '') return this.provenAddress() ?? known;
    const used = network.links.localHosts();
    const isGone =
      isIP(known.host) !== 0 && used.length > 0 && !used.includes(known.host) && !isLocal(host.network, known.host);
    return ownAddress(settings, isGone ? used[0] : known.host);
  }

  /** Probes the entries of `raft-peers` to find this node and each member without a link. Call it periodically. */
  search(): void {
    const { settings, network, nowMs } = this.thread;
    if (nowMs() < this.searchAtMs) return;
    this.searchAtMs = nowMs() + SEARCH_MS;
    const peers = listedPeers(settings);
    const own = ownAddress(settings);
    network.links.search((member) =>
      peers.map(({ host, port }) => ({
        host,
        raftPort:
          port === member.port ? member.raftPort : settings.number('raft-port') || port + own.raftPort - own.port,
      })),
    );
    if (this.entry === null && peers.length > 0) this.searchSelf(peers, own);
  }

  private searchSelf(peers: readonly { host: string; port: number }[], own: NodeAddress): void {
    const { id, regions } = this.thread;
    if (++this.searches === QUIET_SEARCHES) this.warnOfNoEntry();
    if (this.openProbes > 0) return;
    const entries = peers.filter(({ port }) => port === own.port);
    for (const entry of entries) void this.probe(entry.host, own.raftPort, () => (this.entry ??= entry));
    const known = memberOf(regions.all[0].status.members, id)?.host;
    if (known !== undefined && this.unlistedHost === null && !entries.some(({ host }) => host === known))
      void this.probe(known, own.raftPort, () => (this.unlistedHost = known));
  }

  private warnOfNoEntry(): void {
    const address = this.provenAddress();
    const outcome =
      address === null
        ? 'Nor does its recorded address, so it will not become leader. Correct raft-peers, or set cluster-announce-ip.'
        : `It announces ${endpointOf(address)}, and keeps retrying.`;
    this.thread.warn(`No entry of raft-peers resolves to this server. ${outcome}`);
  }

  /** Calls `found` if this node itself responds at the given address. */
  private async probe(host: string, raftPort: number, found: () => void): Promise<void> {
    const { network, id } = this.thread;
    this.openProbes++;
    // Ignore failures: the address belongs to another member, or its host name does not resolve yet.
    const frames = await network.port.dial({ id, host, raftPort }, 'call').catch(() => null);
    this.openProbes--;
    frames?.close();
    if (frames !== null) found();
  }
}

function isLocal(network: Network, address: string): boolean {
  try {
    return network.addresses().includes(address);
  } catch {
    // A sandbox may hide the network interfaces. In that case keep the known address.
    return true;
  }
}
