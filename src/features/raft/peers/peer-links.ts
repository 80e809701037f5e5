/**
 * Maintains a link to every other member. Either side may open the link, so a node can respond to a leader that is not
 * in its membership yet, and a node with a new address can find its group. Messages to a node without a link are
 * dropped.
 */
import type { Member, Members, Message, NodeId } from '../core/raft-types.ts';
import type { FrameSocket } from './frame-socket.ts';
import { type Deliver, INCARNATION_BYTES, PeerLink } from './peer-link.ts';
import type { PeerPort } from './peer-port.ts';

type Place = Pick<Member, 'host' | 'raftPort'>;

class Peer {
  /** There are two links if both sides dialed at the same time. Messages are sent on the last, newest link. */
  links: PeerLink[] = [];
  isDialing = false;
  isSearching = false;
  /** The address at which `search` found the peer, as long as that link is open. */
  place: Place | null = null;
  /** The last line that was logged about this peer. */
  state = '';
}

/** The links of a node, which all its regions share. Arriving messages go to `deliver`. */
export class PeerLinks {
  private readonly port: PeerPort;
  private readonly incarnation: string;
  private readonly deliver: Deliver;
  private readonly log: (text: string) => void;
  private readonly onFatalTag: (tag: number) => void;
  private readonly peers = new Map<NodeId, Peer>();
  /** The members of each region. */
  private readonly members: Members[] = [];
  private addresses = new Map<NodeId, Member>();

  constructor(port: PeerPort, deliver: Deliver, log: (text: string) => void, onFatalTag: (tag: number) => void) {
    this.onFatalTag = onFatalTag;
    this.port = port;
    this.incarnation = port.host.random.hex(INCARNATION_BYTES);
    this.deliver = deliver;
    this.log = log;
  }

  setMembers(region: number, members: Members): void {
    this.members[region] = members;
    // Reverse the order so that the addresses of region 0 take precedence: it learns of a new address first.
    const all = this.members.flatMap(({ nodes }) => nodes).reverse();
    this.addresses = new Map(all.map((member) => [member.id, member]));
    this.dialMissing();
  }

  /** Returns a member with the host and Raft port at which it can be dialed. */
  member(id: NodeId): Member | undefined {
    const member = this.addresses.get(id);
    return member && { ...member, ...this.peer(id).place };
  }

  /** Returns this node's IP address on each link. */
  localHosts(): string[] {
    const links = [...this.peers.values()].flatMap((peer) => peer.links);
    return links.flatMap(({ frames }) => frames.socket.localAddress ?? []);
  }

  /**
   * Dials each member without a link at the alternative addresses returned by `placesOf`. Most of those addresses
   * belong to other nodes, so failures are not logged.
   */
  search(placesOf: (member: Member) => Place[]): void {
    for (const member of this.addresses.values()) {
      const { id } = member;
      const peer = this.peer(id);
      if (id === this.port.own.node || peer.isSearching || peer.links.length > 0) continue;
      const places = placesOf(member).filter(
        ({ host, raftPort }) => host !== member.host || raftPort !== member.raftPort,
      );
      const attempts = places.map(async (place) => {
        const frames = await this.port.dial({ id, ...place }, 'link');
        peer.place = place;
        this.add(id, frames);
        frames.closed.then(() => {
          if (peer.place === place) peer.place = null;
        });
      });
      peer.isSearching = true;
      Promise.allSettled(attempts).then(() => (peer.isSearching = false));
    }
  }

  isLinked(id: NodeId): boolean {
    return this.peer(id).links.length > 0;
  }

  /** Returns the members to which a connection attempt has failed or the link was lost. */
  unreachable(): NodeId[] {
    return [...this.addresses.keys()].filter((id) => !this.isLinked(id) && this.peer(id).state !== '');
  }

  /** Returns the incarnation of this node, and of each peer that has sent one on its newest link. */
  incarnations(): Record<NodeId, string> {
    const all = { [this.port.own.node]: this.incarnation };
    for (const [id, { links }] of this.peers) {
      const incarnation = links.at(-1)?.peerIncarnation;
      if (incarnation) all[id] = incarnation;
    }
    return all;
  }

  send(region: number, message: Message): void {
    this.peers.get(message.to)?.links.at(-1)?.send(region, message);
  }

  /** Reports the connection tag of a fatal request to all members. */
  sendFatalTag(tag: number): void {
    for (const { links } of this.peers.values()) links.at(-1)?.sendFatalTag(tag);
  }

  /** Dials the members that have no link. Call it several times a second. */
  dialMissing(): void {
    for (const member of this.addresses.values()) {
      const { id, host, raftPort } = member;
      const peer = this.peer(id);
      if (id === this.port.own.node || peer.isDialing || peer.links.length > 0) continue;
      peer.isDialing = true;
      this.port
        .dial(member, 'link')
        .then(
          (frames) => this.add(id, frames),
          ({ message }: Error) => this.recordLoss(id, `${message} (${host}:${raftPort})`),
        )
        .finally(() => (peer.isDialing = false));
    }
  }

  add(id: NodeId, frames: FrameSocket): void {
    const peer = this.peer(id);
    const link = new PeerLink(frames, id, this.deliver);
    link.sendIncarnation(this.incarnation);
    peer.links.push(link);
    this.record(peer, `Connected to node ${id}`);
    frames.closed.then((reason) => {
      peer.links = peer.links.filter((other) => other !== link);
      this.recordLoss(id, reason);
    });
    link.listen(this.onFatalTag);
  }

  private peer(id: NodeId): Peer {
    if (!this.peers.has(id)) this.peers.set(id, new Peer());
    return this.peers.get(id)!;
  }

  private recordLoss(id: NodeId, reason: string): void {
    if (!this.isLinked(id)) this.record(this.peer(id), `No connection to node ${id}: ${reason}`);
  }

  private record(peer: Peer, state: string): void {
    if (state !== peer.state) this.log((peer.state = state));
  }
}
