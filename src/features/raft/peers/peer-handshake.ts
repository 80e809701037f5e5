/**
 * The handshake between members: mutual HMAC challenge-response authentication with the group secret, which is never
 * sent.
 *
 *   caller: hello with a nonce ─► callee: a nonce ─► caller: proof ─► callee: proof
 *
 * Each side sends the range of protocol versions that it speaks with its nonce (../protocol-version.ts), and closes the
 * connection if the ranges do not overlap.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { NodeId } from '../core/raft-types.ts';
import { PROTOCOL_VERSION } from '../protocol-version.ts';
import type { GroupConfig } from '../store/node-identity.ts';
import type { FrameSocket } from './frame-socket.ts';

/** The version of the handshake itself. Every release rejects any other value. */
const VERSION = 1;
const NONCE_BYTES = 16;
const OWN_RANGE = { minVersion: PROTOCOL_VERSION, maxVersion: PROTOCOL_VERSION };

/** What a connection carries: Raft's messages, one snapshot, or one request with its answer. */
export type Purpose = 'link' | 'snapshot' | 'call';

export interface Credentials {
  readonly group: Pick<GroupConfig, 'id' | 'secret' | 'electionMs'>;
  readonly node: NodeId;
  /** Returns the node's own election timeout. If this method is absent, the group's timeout is used. */
  electionMs?(): number;
}

interface Challenge {
  readonly nonce: string;
  readonly minVersion: number;
  readonly maxVersion: number;
}

export interface Hello extends Challenge {
  readonly version: number;
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly purpose: Purpose;
}

/** Throws if `node` does not speak this node's version. The message names the node with the older release. */
function checkVersions(own: Credentials, node: NodeId, { minVersion, maxVersion }: Challenge): void {
  const isNewer = minVersion > PROTOCOL_VERSION;
  if (!isNewer && maxVersion >= PROTOCOL_VERSION) return;
  throw new Error(
    `node ${node} does not speak version ${PROTOCOL_VERSION} of the Raft protocol. Upgrade node ${isNewer ? own.node : node}`,
  );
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

/** Performs the caller's side of the handshake. Rejects if the secrets or the protocol versions differ. */
export async function greet(frames: FrameSocket, own: Credentials, to: NodeId, purpose: Purpose): Promise<void> {
  const hello: Hello = {
    version: VERSION,
    group: own.group.id,
    from: own.node,
    to,
    purpose,
    nonce: frames.host.random.hex(NONCE_BYTES),
    ...OWN_RANGE,
  };
  frames.sendJson(hello);
  const challenge = await frames.nextJson<Challenge>();
  checkVersions(own, to, challenge);
  const { nonce } = challenge;
  frames.sendJson({ proof: proofOf(own, 'caller', hello, nonce) });
  await expectProof(frames, proofOf(own, 'callee', hello, nonce));
}

/**
 * Performs the callee's side of the handshake, and returns the caller's hello. Rejects if the hello names another group
 * or node, or if the secrets or the protocol versions differ.
 */
export async function answerGreeting(frames: FrameSocket, own: Credentials): Promise<Hello> {
  const hello = await frames.nextJson<Hello>();
  if (hello.version !== VERSION) throw new Error(`the node there speaks version ${VERSION} of the handshake`);
  if (hello.group !== own.group.id) throw new Error('the node there belongs to another group');
  if (hello.to !== own.node) throw new Error(`node ${own.node} has that address now`);
  const nonce = frames.host.random.hex(NONCE_BYTES);
  frames.sendJson({ nonce, ...OWN_RANGE });
  await expectProof(frames, proofOf(own, 'caller', hello, nonce));
  checkVersions(own, hello.from, hello);
  frames.sendJson({ proof: proofOf(own, 'callee', hello, nonce) });
  return hello;
}
