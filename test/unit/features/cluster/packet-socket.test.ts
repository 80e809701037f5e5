import { expect, test } from 'vitest';
import { PacketSocket } from '../../../../src/features/cluster/node/packet-socket.ts';
import { FakeSocket } from '../../../support/fake-socket.ts';

function packetOf(bytes: number): Buffer {
  const packet = Buffer.alloc(bytes, `packet of ${bytes}`);
  packet.writeUInt32BE(bytes, packet.write('RCmb'));
  return packet;
}

test.each([1, 2, 3, 7, 3000])('packets that arrive in chunks of %i bytes stay intact', (chunkBytes) => {
  const packets = [2256, 9001, 2360].map(packetOf);
  const peer = new FakeSocket();
  const received: Buffer[] = [];
  new PacketSocket(peer.socket, 0, { onPacket: (bytes) => received.push(bytes), onEnd() {}, knows: () => true });
  peer.receive(Buffer.concat(packets), chunkBytes);
  expect(received).toEqual(packets);
});
