/**
 * The handshake between members: mutual HMAC challenge-response authentication with the group secret, which is never
 * sent.
 *
 *   caller: hello with a nonce ─► callee: a nonce ─► caller: proof ─► callee: proof
 *
 * Each side sends `maxVersion` with its nonce (../group-version.ts). Releases of group version 1 neither send nor read
 * it.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { NodeId } from '../core/raft-types.ts';
import { FIRST_VERSION, OWN_VERSION } from '../group-version.ts';
import type { GroupConfig } from '../store/node-identity.ts';
import type { FrameSocket } from './frame-socket.ts';

/**
 * The version of the handshake itself. Every release rejects any other value, so it is independent of the group
 * version.
 */
const VERSION = 1;
const NONCE_BYTES = 16;

/** What a connection carries: Raft's messages, one snapshot, or one request with its answer. */
export type Purpose = 'link' | 'snapshot' | 'call';

export interface Credentials {
  readonly group: Pick<GroupConfig, 'id' | 'secret' | 'electionMs'>;
  readonly node: NodeId;
  /** Returns the group version that the peer must support. If this method is absent, any version is accepted. */
  requiredVersion?(): number;
  /** Returns the node's own election timeout. If this method is absent, the group's timeout is used. */
  electionMs?(): number;
}

export interface Hello {
  readonly version: number;
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly purpose: Purpose;
  readonly nonce: string;
  readonly maxVersion?: number;
}

/** Returns the version that `node` has announced. Throws if it is too old for the group. */
function checkedVersion(own: Credentials, node: NodeId, announced: number | undefined): number {
  const version = Number.isSafeInteger(announced) ? announced! : FIRST_VERSION;
  const required = own.requiredVersion?.() ?? FIRST_VERSION;
  if (version >= required) return version;
  throw new Error(`the group has version ${required}, but node ${node} knows only version ${version}. Upgrade it`);
}

function proofOf({ group }: Credentials, side: 'caller' | 'callee', hello: Hello, nonce: string): string {
  return createHmac('sha256', group.secret)
    .update(JSON.stringify([side, hello, nonce]))
    .digest('hex');
}

async function expectProof(frames: FrameSocket, wanted: string): Promise<void> {
  const proof = Buffer.from(String((await frames.nextJson<{ proof: unknown }>()).proof));
  if (proof.length !== wanted.length || !timingSafeEqual(proof, Buffer.from(wanted)))
    throw new Error('the secrets of the group differ');
}

/**
 * Performs the caller's side of the handshake, and sets `frames.peerVersion`. Rejects if the secrets differ or the
 * callee's version is too old.
 */
export async function greet(frames: FrameSocket, own: Credentials, to: NodeId, purpose: Purpose): Promise<void> {
  const hello: Hello = {
    version: VERSION,
    group: own.group.id,
    from: own.node,
    to,
    purpose,
    nonce: frames.host.random.hex(NONCE_BYTES),
    maxVersion: OWN_VERSION,
  };
  frames.sendJson(hello);
  const { nonce, maxVersion } = await frames.nextJson<Pick<Hello, 'nonce' | 'maxVersion'>>();
  checkedVersion(own, to, maxVersion);
  frames.sendJson({ proof: proofOf(own, 'caller', hello, nonce) });
  await expectProof(frames, proofOf(own, 'callee', hello, nonce));
  // Check again, because the group version may have increased during the handshake.
  frames.peerVersion = checkedVersion(own, to, maxVersion);
}

/**
 * Performs the callee's side of the handshake, sets `frames.peerVersion`, and returns the caller's hello. Rejects if
 * the hello names another protocol version, group or node, if the secrets differ, or if the caller's version is too
 * old.
 */
export async function answerGreeting(frames: FrameSocket, own: Credentials): Promise<Hello> {
  const hello = await frames.nextJson<Hello>();
  if (hello.version !== VERSION) throw new Error(`the node there speaks version ${VERSION} of the protocol`);
  if (hello.group !== own.group.id) throw new Error('the node there belongs to another group');
  if (hello.to !== own.node) throw new Error(`node ${own.node} has that address now`);
  const nonce = frames.host.random.hex(NONCE_BYTES);
  frames.sendJson({ nonce, maxVersion: OWN_VERSION });
  await expectProof(frames, proofOf(own, 'caller', hello, nonce));
  frames.peerVersion = checkedVersion(own, hello.from, hello.maxVersion);
  frames.sendJson({ proof: proofOf(own, 'callee', hello, nonce) });
  return hello;
}
