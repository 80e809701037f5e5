/** Tests how a relay link ends when the other member answers its handshake with an error. */
import { once } from 'node:events';
import net from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { Session } from '../../../../src/engine/api/session/session.ts';
import type { Member } from '../../../../src/features/raft/core/raft-types.ts';
import type { LinkedState } from '../../../../src/features/raft/proxy/link-protocol.ts';
import { type LinkEnd, MemberLink } from '../../../../src/features/raft/proxy/member-link.ts';
import type { WorkerThread } from '../../../../src/server/worker/worker-thread.ts';

const worker = {
  host: { network: net, guard: (run: unknown) => run, after: () => ({ close() {} }) },
  settings: { text: () => '', flag: () => false },
} as unknown as WorkerThread;

test.each([
  ['LOADING raft-no-group: This server has not founded or joined its group yet.', false],
  ['NOTMEMBER Only members of the group may pass on a client', false],
  ['NOPERM The leader has no such user', true],
])('after "%s", the refusal reaches the client: %s', async (error, isFinal) => {
  const server = net.createServer((socket) => socket.once('data', () => socket.end(`-${error}\r\n`)));
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const member = { host: '127.0.0.1', port: (server.address() as net.AddressInfo).port } as Member;
  const end = await new Promise<LinkEnd>((ended) => {
    new MemberLink(worker, member, {} as Session, {} as LinkedState, { ready() {}, reply() {}, received() {}, ended });
  });
  expect(end).toEqual({ ranNothing: true, refusal: isFinal ? error : null });
});
