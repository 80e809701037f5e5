/** Checks which protocol versions a member accepts in the handshake, as the caller and as the callee. */
import { once } from 'node:events';
import net from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { FrameSocket } from '../../../../src/features/raft/peers/frame-socket.ts';
import { answerGreeting, greet } from '../../../../src/features/raft/peers/peer-handshake.ts';

const group = { id: 'group', secret: 'secret', electionMs: 20_000 };

/** Returns the result of the handshake for node 1, whose peer, node 2, announces the versions in `range`. */
async function handshake(role: 'caller' | 'callee', range: object): Promise<unknown> {
  const server = net.createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const dialed = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
  const [accepted] = await once(server, 'connection');
  server.close();
  const [own, peer] = [dialed, accepted].map((socket) => new FrameSocket(processHost, socket, 60_000));
  for (const frames of [own, peer]) onTestFinished(() => frames.close());
  const send = peer.sendJson.bind(peer);
  // The hello is changed in place, because the caller's proof covers it.
  peer.sendJson = (value) => send('nonce' in value ? Object.assign(value, range) : value);
  const isCaller = role === 'caller';
  (isCaller ? answerGreeting(peer, { group, node: 2 }) : greet(peer, { group, node: 2 }, 1, 'link')).catch(() => {});
  return isCaller ? greet(own, { group, node: 1 }, 2, 'link') : answerGreeting(own, { group, node: 1 });
}

describe.each(['caller', 'callee'] as const)('the %s', (role) => {
  test.each([
    { minVersion: 7, maxVersion: 7 },
    { minVersion: 7, maxVersion: 9 },
    { minVersion: undefined, maxVersion: 7 },
  ])('accepts a peer with %o', async (range) => {
    await handshake(role, range);
  });

  test.each([
    [{ minVersion: 8, maxVersion: 9 }, 1],
    [{ minVersion: undefined, maxVersion: 6 }, 2],
    [{ minVersion: undefined, maxVersion: undefined }, 2],
  ])('rejects a peer with %o, and names node %i as the one to upgrade', async (range, older) => {
    await expect(handshake(role, range)).rejects.toThrow(
      `node 2 does not speak version 7 of the Raft protocol. Upgrade node ${older}`,
    );
  });
});
