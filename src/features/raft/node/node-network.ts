/** The Raft port of a node, and the Peers implementation for its regions. */

import { listenTcp } from '../../../server/net/listener.ts';
import { transportOf } from '../../../server/net/outgoing/peer-transport.ts';
import type { Message, NodeId } from '../core/raft-types.ts';
import type { FrameSocket } from '../peers/frame-socket.ts';
import type { Hello } from '../peers/peer-handshake.ts';
import { heartbeatOf } from '../peers/peer-link.ts';
import { PeerLinks } from '../peers/peer-links.ts';
import { PeerPort } from '../peers/peer-port.ts';
import { receiveSnapshotFile, type SnapshotNotice, sendSnapshot } from '../peers/snapshot-transfer.ts';
import type { Peers } from '../region-ports.ts';
import type { CallAnswer, LeaderCall } from './leader-calls.ts';
import { listenOptions, raftPort } from './own-address.ts';
import type { RaftThread } from './raft-thread.ts';

/** Runs on the Raft thread. All regions share its links, and it accepts no connection before `listen`. */
export class NodeNetwork {
  readonly port: PeerPort;
  readonly links: PeerLinks;
  private readonly thread: RaftThread;
  /** The last `append` or `appended` message sent, by region and receiver. */
  private readonly lastSent = new Map<number, Map<NodeId, Message>>();
  private repeatAtMs = 0;

  constructor(thread: RaftThread) {
    this.thread = thread;
    const own = { ...thread.data.identity, electionMs: () => thread.timing.electionMs };
    this.port = new PeerPort(thread.host, own, transportOf(thread.host.network, thread.settings));
    this.links = new PeerLinks(
      this.port,
      (region, message) => this.receive(region, message),
      (text) => {
        thread.log(text);
        thread.publishNode();
      },
      (tag) => thread.fatalReports.add(tag),
    );
    thread.settings.onChange(() => this.renewTransport());
  }

  /** Recreates the transport, because CONFIG SET may have changed the TLS certificates. */
  private renewTransport(): void {
    try {
      this.port.transport = transportOf(this.thread.host.network, this.thread.settings);
    } catch (error) {
      this.thread.warn(`Raft keeps its old certificates: ${(error as Error).message}`);
    }
  }

  async listen(): Promise<void> {
    const { settings } = this.thread;
    await listenTcp(
      this.thread.host,
      listenOptions(settings, raftPort(settings)),
      (socket) => this.port.accept(socket, (frames, hello) => this.serve(frames, hello)),
      (text) => this.thread.warn(text),
    );
  }

  peersOf(region: number): Peers {
    const { links, port } = this;
    const { files } = this.thread.host;
    const lastSent = new Map<NodeId, Message>();
    this.lastSent.set(region, lastSent);
    return {
      send: (message) => {
        if (message.kind === 'append' || message.kind === 'appended') lastSent.set(message.to, message);
        this.send(region, message);
      },
      setMembers: (members) => links.setMembers(region, members),
      sendSnapshot(offer, path, done) {
        const member = links.member(offer.to);
        if (member === undefined) return done(new Error('the node is not a member'));
        sendSnapshot(files, () => port.dial(member, 'snapshot'), region, offer, path).then(() => done(null), done);
      },
    };
  }

  /**
   * Resends the last heartbeats and responses during long synchronous work. Duplicates are always safe, and they
   * prevent followers from starting an election and the leader from stepping down.
   */
  repeatHeartbeats(): void {
    const { nowMs, timing, regions } = this.thread;
    if (nowMs() < this.repeatAtMs) return;
    this.repeatAtMs = nowMs() + timing.heartbeatMs;
    for (const { number, status } of regions.all) {
      for (const message of this.lastSent.get(number)!.values()) {
        if (message.kind !== 'append') this.send(number, message);
        else if (status.role === 'leader') this.send(number, heartbeatOf(message));
      }
    }
  }

  /**
   * True while the node has a stuck thread, is shutting down, or has no address at which other members can reach it. It
   * still stores log entries and votes for other nodes.
   */
  private get mustNotLead(): boolean {
    return this.thread.isStuck || this.thread.regions.isRetiring || this.thread.addresses.isUnknown;
  }

  /**
   * Sends a message, unless it would make or keep this node leader when it must not lead. A stuck leader cannot
   * transfer leadership, which requires the latches, so it stops sending AppendEntries and is replaced by an election.
   */
  private send(region: number, message: Message): void {
    const { kind } = message;
    const isHeldBack =
      kind === 'append' ? this.thread.isStuck : (kind === 'vote' || kind === 'transfer') && this.mustNotLead;
    if (!isHeldBack) this.links.send(region, message);
  }

  private receive(region: number, message: Message): void {
    if (message.kind === 'append' || message.kind === 'appended') this.thread.contact.record(region);
    if (message.kind !== 'timeoutNow' || !this.mustNotLead) this.thread.regions.get(region)?.receive(message);
  }

  private serve(frames: FrameSocket, { from, purpose }: Hello): void {
    if (purpose === 'link') return this.links.add(from, frames);
    (purpose === 'snapshot' ? this.receiveSnapshot(frames) : this.answerCall(frames)).then(
      (answer) => frames.sendJson(answer ?? {}),
      (error: Error) => frames.refuse(error),
    );
  }

  private async answerCall(frames: FrameSocket): Promise<CallAnswer> {
    const { requests, users } = this.thread;
    const call = await frames.nextJson<LeaderCall>();
    await requests.executeCall(call, frames.socket.localAddress);
    if (call.kind !== 'add' && call.kind !== 'replace') return {};
    users.follow();
    return { users: users.committed };
  }

  private async receiveSnapshot(frames: FrameSocket): Promise<void> {
    const { region: number, offer, bytes } = await frames.nextJson<SnapshotNotice>();
    const region = this.thread.regions.get(number);
    if (region === undefined) throw new Error(`the node does not know region ${number} yet`);
    const path = region.store.newSnapshotPath();
    try {
      await this.thread.space.receive(bytes, () => receiveSnapshotFile(this.thread.host.files, frames, bytes, path));
    } catch (error) {
      region.store.discard(path);
      throw error;
    }
    region.receiveSnapshot(offer, path);
  }
}
