import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createRingMemory } from '../../../../native-free-shm/sync/ring.ts';
import { type Channel, type ChannelListener, Channels } from '../../../../src/embedded/attach/channels.ts';
import { ServerLink } from '../../../../src/embedded/attach/server-link.ts';

const bell = { ring() {} };

interface Echoed {
  channel: Channel;
  sent: Buffer[];
  received: Buffer[];
}

/** Returns two endpoints connected by small rings. The second endpoint echoes what it receives. */
function echoingPair() {
  const [there, back] = [createRingMemory(1024), createRingMemory(1024)];
  const served = new Set<Channel>();
  const client: Channels = new Channels({ input: back, output: there, bell, accept: () => expect.unreachable() });
  const accept = (channel: Channel): void => {
    served.add(channel);
    channel.listener = {
      onBytes: (buf, start, end) => void server.send(channel, Buffer.from(buf.subarray(start, end)), 0, end - start),
      onSent() {},
      onClosed: () => void served.delete(channel),
    };
  };
  const server: Channels = new Channels({ input: there, output: back, bell, accept });
  return { client, server, served };
}

const STEP = fc.tuple(fc.constantFrom('open', 'send', 'send', 'close', 'client', 'server'), fc.nat(), fc.nat(3000));

test('each channel delivers its own bytes in order, for any interleaving of sends, closes and polls', async () => {
  await fc.assert(
    fc.property(fc.array(STEP, { maxLength: 80, size: 'max' }), (steps) => {
      const { client, server, served } = echoingPair();
      const all: Echoed[] = [];
      for (const [i, [kind, which, bytes]] of steps.entries()) {
        const one = all[which % all.length];
        if (kind === 'client') client.poll();
        else if (kind === 'server') server.poll();
        else if (kind === 'open' || one === undefined) {
          const received: Buffer[] = [];
          const onBytes: ChannelListener['onBytes'] = (buf, start, end) =>
            void received.push(Buffer.from(buf.subarray(start, end)));
          all.push({
            channel: client.open({ onBytes, onSent() {}, onClosed: () => expect.unreachable() })!,
            sent: [],
            received,
          });
        } else if (kind === 'close') client.close(one.channel);
        else {
          one.sent.push(Buffer.alloc(bytes, `${i} `));
          client.send(one.channel, one.sent.at(-1)!, 0, bytes);
        }
      }
      for (let turn = 0; turn < 1000; turn++) for (const end of [server, client]) end.poll();
      for (const { channel, sent, received } of all) {
        const [expected, found] = [Buffer.concat(sent), Buffer.concat(received)];
        expect(found.equals(channel.listener === null ? expected.subarray(0, found.length) : expected)).toBe(true);
      }
      const open = all.filter(({ channel, received }) => channel.listener !== null && received.length > 0);
      expect(served.size).toBe(open.length);
    }),
  );
});

test('the chunks of a stream are unchanged when the ring buffer reuses their memory', () => {
  const { client, server } = echoingPair();
  const link: ServerLink = Object.assign(Object.create(ServerLink.prototype), { channels: client, isListening: true });
  const stream = link.openStream();
  const chunks: Buffer[] = [];
  stream.on('data', (chunk) => chunks.push(chunk));
  const sent = Array.from({ length: 2000 }, (_, i) => i).join(' ');
  stream.write(Buffer.from(sent));
  for (let turn = 0; turn < 1000; turn++) for (const end of [server, client]) end.poll();
  expect(String(Buffer.concat(chunks))).toBe(sent);
});
