/**
 * Finds out the address of this member, and where the others are if their addresses have changed. The handshake proves
 * the id at each place.
 */
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { memberOf } from '../core/members.ts';
import type { NodeAddress } from '../core/raft-types.ts';
import { endpointOf } from '../replacement.ts';
import { addressAsPeer, listedPeers, ownAddress } from './own-address.ts';
import type { RaftThread } from './raft-thread.ts';

const SEARCH_MS = 500;
/** Names may resolve late, so the warning that no entry leads to this node waits this many searches. */
const QUIET_SEARCHES = 20;

/** Runs on the Raft thread. `search` tries the entries of `raft-peers` at most twice a second, in the background. */
export class MemberAddresses {
  private readonly thread: RaftThread;
  /** The entry of `raft-peers` that leads to this node. */
  private entry: { host: string; port: number } | null = null;
  /** The host under which the group knows this node, once it has been found to lead here although it is no entry. */
  private unlistedHost: string | null = null;
  private openProbes = 0;
  private searchAtMs = 0;
  private searches = 0;

  constructor(thread: RaftThread) {
    this.thread = thread;
  }

  /**
   * True while this node knows no address at which the other members reach it. Its own links let it vote and follow.
   * But it must not lead, because the others could pass no command on to it.
   */
  get isUnknown(): boolean {
    const { settings, regions } = this.thread;
    if (settings.text('raft-peers') === '' || this.provenAddress() !== null) return false;
    return (regions.all[0]?.status.members.nodes.length ?? 0) > 1;
  }

  /** With `raft-peers`, returns the address that the operator has given or that leads to this node, or null. */
  private provenAddress(): NodeAddress | null {
    const { settings } = this.thread;
    if (this.entry !== null) return addressAsPeer(settings, this.entry);
    const host = settings.text('cluster-announce-ip') || this.unlistedHost;
    return host === null ? null : { ...ownAddress(settings), host };
  }

  /** Returns the address to announce, given the one that the group knows. */
  own(known: NodeAddress): NodeAddress {
    const { settings, network } = this.thread;
    if (settings.text('raft-peers') !== '') return this.provenAddress() ?? known;
    const used = network.links.localHosts();
    const isGone = isIP(known.host) !== 0 && used.length > 0 && !used.includes(known.host) && !isLocal(known.host);
    return ownAddress(settings, isGone ? used[0] : known.host);
  }

  /** Tries the entries of `raft-peers` for this node and for each member without a link. Call it regularly. */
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
        ? 'Nor does the address that the group knows, so it lets other members lead. Correct the list, or set cluster-announce-ip.'
        : `It announces ${endpointOf(address)}, and goes on trying.`;
    this.thread.warn(`No entry of raft-peers leads to this server. ${outcome}`);
  }

  /** Calls `found` if this node itself answers at the place. */
  private async probe(host: string, raftPort: number, found: () => void): Promise<void> {
    const { network, id } = this.thread;
    this.openProbes++;
    // A failure means that the place is another member's, or that its name does not resolve yet.
    const frames = await network.port.dial({ id, host, raftPort }, 'call').catch(() => null);
    this.openProbes--;
    frames?.close();
    if (frames !== null) found();
  }
}

function isLocal(host: string): boolean {
  try {
    return Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === host));
  } catch {
    // A sandbox may hide the interfaces. Then the known address stays.
    return true;
  }
}
