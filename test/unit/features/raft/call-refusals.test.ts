/** Checks how a refused change of the users reaches the caller. */
import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { CallRefusedError, REFUSALS } from '../../../../src/features/raft/call-refusals.ts';
import type { RaftThread } from '../../../../src/features/raft/node/raft-thread.ts';
import { AGAIN } from '../../../../src/features/raft/node/raft-thread-messages.ts';
import { UserReplication } from '../../../../src/features/raft/node/user-replication.ts';
import { FRAME, FrameSocket } from '../../../../src/features/raft/peers/frame-socket.ts';
import { FakeSocket } from '../../../support/fake-socket.ts';

const CODES = ['not-leader', 'users-changed'] as const;

/** Returns a connection on which the frames that `answer` has sent are waiting to be read. */
function answered(answer: (leader: FrameSocket) => void): FrameSocket {
  const peer = new FakeSocket();
  const frames = new FrameSocket(processHost, peer.socket, Number.POSITIVE_INFINITY);
  const leaderPeer = new FakeSocket();
  const leader = new FrameSocket(processHost, leaderPeer.socket, Number.POSITIVE_INFINITY);
  for (const one of [frames, leader]) onTestFinished(() => one.close());
  answer(leader);
  peer.receive(Buffer.concat(leaderPeer.written), 1000);
  return frames;
}

/** Returns the result of a proposal of new users to which the leader responds with `answer`. */
function propose(answer: (leader: FrameSocket) => void): Promise<string | undefined> {
  const requests = { askLeader: () => answered(answer).nextJson(), until: async () => true };
  const thread = { host: processHost, data: {}, timing: { heartbeatMs: 0 }, requests } as unknown as RaftThread;
  return new UserReplication(thread).propose({ revision: 2, lines: [] });
}

test.each(CODES)('a proposal is retried after the code %s, whatever the message is', async (code) => {
  expect(await propose((leader) => leader.sendJson({ problem: 'another wording', code }))).toBe(AGAIN);
});

test.each(CODES)('the code %s is sent with its message', async (code) => {
  const frames = answered((leader) => leader.refuse(new CallRefusedError(code)));
  expect(JSON.parse(String(await frames.next(FRAME.json)))).toEqual({ problem: REFUSALS[code], code });
});

test('the outcome is reported as unknown after any other error, and after an unknown code', async () => {
  const unknown = '-UNKNOWN The users may have been changed: it failed\r\n';
  expect(await propose((leader) => leader.refuse(new Error('it failed')))).toBe(unknown);
  expect(await propose((leader) => leader.sendJson({ problem: 'it failed', code: 'newer' }))).toBe(unknown);
});
