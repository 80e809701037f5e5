/**
 * Begins a connection between members. Both sides prove that they know the secret of the group, without sending it.
 *
 *   caller: hello with a nonce ─► callee: a nonce ─► caller: proof ─► callee: proof
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { randomHex } from '../../../env/random.ts';
import type { NodeId } from '../core/raft-types.ts';
import type { GroupFacts } from '../store/node-identity.ts';
import type { FrameSocket } from './frame-socket.ts';

const VERSION = 1;
const NONCE_BYTES = 16;

/** What a connection carries: Raft's messages, one snapshot, or one request with its answer. */
export type Purpose = 'link' | 'snapshot' | 'call';

export interface Credentials {
  readonly group: Pick<GroupFacts, 'id' | 'secret' | 'electionMs'>;
  readonly node: NodeId;
}

export interface Hello {
  readonly version: number;
  readonly group: string;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly purpose: Purpose;
  readonly nonce: string;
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

export async function greet(frames: FrameSocket, own: Credentials, to: NodeId, purpose: Purpose): Promise<void> {
  const hello = { version: VERSION, group: own.group.id, from: own.node, to, purpose, nonce: randomHex(NONCE_BYTES) };
  frames.sendJson(hello);
  const { nonce } = await frames.nextJson<{ nonce: string }>();
  frames.sendJson({ proof: proofOf(own, 'caller', hello, nonce) });
  await expectProof(frames, proofOf(own, 'callee', hello, nonce));
}

export async function answerGreeting(frames: FrameSocket, own: Credentials): Promise<Hello> {
  const hello = await frames.nextJson<Hello>();
  if (hello.version !== VERSION) throw new Error(`the node there speaks version ${VERSION} of the protocol`);
  if (hello.group !== own.group.id) throw new Error('the node there belongs to another group');
  if (hello.to !== own.node) throw new Error(`node ${own.node} has that address now`);
  const nonce = randomHex(NONCE_BYTES);
  frames.sendJson({ nonce });
  await expectProof(frames, proofOf(own, 'caller', hello, nonce));
  frames.sendJson({ proof: proofOf(own, 'callee', hello, nonce) });
  return hello;
}
