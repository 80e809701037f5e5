import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { FRAME, FrameSocket } from '../../../../src/features/raft/peers/frame-socket.ts';
import { FakeSocket } from '../../../support/fake-socket.ts';

test.each([1, 2, 3, 7, 1000])('frames that arrive in chunks of %i bytes stay intact', (chunkBytes) => {
  const bodies = [1, 0, 4, 300, 20_000, 5].map((bytes) => Buffer.alloc(bytes, `body of ${bytes}`));
  const peer = new FakeSocket();
  const frames = new FrameSocket(processHost, peer.socket, Number.POSITIVE_INFINITY);
  onTestFinished(() => frames.close());
  const received: Buffer[] = [];
  frames.trust(Number.POSITIVE_INFINITY);
  frames.follow((_type, body) => received.push(body));
  for (const body of bodies) frames.send(FRAME.piece, [body], body.length);
  peer.receive(Buffer.concat(peer.written), chunkBytes);
  expect(received.map(String)).toEqual(bodies.map(String));
});
