/** Opens and accepts the connections between members, up to the end of their handshakes. */
import type { Socket } from 'node:net';
import type { Host } from '../../../env/host.ts';
import type { Transport } from '../../../server/net/outgoing/peer-transport.ts';
import type { Member } from '../core/raft-types.ts';
import { FrameSocket } from './frame-socket.ts';
import { answerGreeting, type Credentials, greet, type Hello, type Purpose } from './peer-handshake.ts';

/**
 * Limits the number of pending handshakes, which use file descriptors. The oldest is closed first, so unauthenticated
 * peers cannot lock out a member by idling.
 */
const MAX_PENDING_HANDSHAKES = 64;
const MAX_HANDSHAKE_BYTES = 32 * 1024;
const MIN_LINK_TIMEOUT_MS = 1250;
/** The timeout for snapshots, calls and incoming handshakes, which are more expensive to restart than a link. */
const LONG_TIMEOUT_MS = 10_000;

export type Callee = Pick<Member, 'id' | 'host' | 'raftPort'>;

/**
 * Dials and accepts connections with this node's credentials, and hands out only those whose handshake has succeeded.
 */
export class PeerPort {
  /** The transport for new connections. */
  transport: Transport;
  readonly own: Credentials;
  readonly host: Host;
  private readonly pendingHandshakes = new Set<Socket>();

  constructor(host: Host, own: Credentials, transport: Transport) {
    this.host = host;
    this.own = own;
    this.transport = transport;
  }

  private timeoutMs(purpose: Purpose): number {
    const electionMs = this.own.electionMs?.() ?? this.own.group.electionMs;
    return Math.max(2 * electionMs, purpose === 'link' ? MIN_LINK_TIMEOUT_MS : LONG_TIMEOUT_MS);
  }

  async dial({ id, host, raftPort }: Callee, purpose: Purpose): Promise<FrameSocket> {
    const frames = new FrameSocket(this.host, this.transport.connect(host, raftPort), this.timeoutMs('link'));
    try {
      await greet(frames, this.own, id, purpose);
    } catch (error) {
      frames.close();
      throw error;
    }
    frames.trust(this.timeoutMs(purpose));
    return frames;
  }

  /**
   * Runs the handshake on an incoming socket, and calls `use` if the other side proves that it belongs to the group.
   */
  accept(socket: Socket, use: (frames: FrameSocket, hello: Hello) => void): void {
    const { pendingHandshakes } = this;
    const [oldest] = pendingHandshakes;
    if (pendingHandshakes.size >= MAX_PENDING_HANDSHAKES && pendingHandshakes.delete(oldest)) oldest.destroy();
    pendingHandshakes.add(socket);
    socket.on('error', () => {}).on('close', () => pendingHandshakes.delete(socket));
    const frames = new FrameSocket(this.host, this.transport.accept(socket), LONG_TIMEOUT_MS, MAX_HANDSHAKE_BYTES);
    answerGreeting(frames, this.own).then(
      (hello) => {
        pendingHandshakes.delete(socket);
        frames.trust(this.timeoutMs(hello.purpose));
        use(frames, hello);
      },
      (error: Error) => {
        frames.sendJson({ problem: error.message.slice(0, 200) });
        frames.close();
      },
    );
  }
}
