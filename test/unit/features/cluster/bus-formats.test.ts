/**
 * bus-samples contains the MEET packet and the nodes.conf of a single master for each Redis and Valkey version, as
 * written by those servers.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { formatNodesConf, parseNodesConf } from '../../../../src/features/cluster/bus/nodes-conf.ts';
import { FLAG, type Header, type Heartbeat, type Packet } from '../../../../src/features/cluster/bus/packet.ts';
import { decodePacket, encodePacket, packetLength } from '../../../../src/features/cluster/bus/packet-codec.ts';
import {
  hasSlot,
  intersect,
  rangesOf,
  slotsIn,
  subtract,
  union,
} from '../../../../src/features/cluster/bus/slot-ranges.ts';

const sample = (name: string) => readFileSync(new URL(`bus-samples/${name}`, import.meta.url));
const [A, B] = ['a', 'b'].map((digit) => digit.repeat(40));
const HEADER_BYTES = 2256;

test.each(['redis-7.0', 'redis-7.2', 'redis-8.8', 'valkey-9.1'])(
  'the MEET packet and nodes.conf of %s are parsed and written back',
  (name) => {
    const [bytes, text] = [sample(`${name}.meet`), sample(`${name}.conf`).toString()];
    const config = parseNodesConf(text, false)!;
    const slots = union([[0, 100]], [[16383, 16383]]);
    const address = { ip: '', port: 11000, tlsPort: 0, busPort: 21000 };
    expect(config).toMatchObject({
      currentEpoch: 7,
      nodes: [{ ...address, hostname: 'one.example', epoch: 7, slots }],
    });
    if (name !== 'redis-7.0') expect(formatNodesConf(config, false)).toBe(text);

    const packet = decodePacket(bytes, false)!;
    expect(packet).toMatchObject({ type: 'meet', header: { sender: config.nodes[0].id, address, epoch: 7, slots } });
    expect((packet.header.flags & FLAG.extensions) !== 0).toBe(name !== 'redis-7.0');
    if (name.startsWith('redis')) packet.header.flags &= ~FLAG.extensions;
    expect(encodePacket(packet, false).toString('hex')).toBe(bytes.toString('hex'));
  },
);

describe('packets', () => {
  const address = { ip: '::1', port: 1, tlsPort: 2, busPort: 3 };
  const slots = rangesOf([0, 7, 8, 9, 100, 16383]);
  const flags = FLAG.replica | FLAG.extensions;
  const header: Header = {
    sender: A,
    address,
    flags,
    master: B,
    currentEpoch: 2 ** 40,
    epoch: 5,
    slots,
    offset: 2 ** 53 - 1,
    isUp: true,
    isPaused: true,
  };
  const ping: Heartbeat = {
    type: 'ping',
    header,
    gossip: [{ id: B, address, flags: FLAG.suspected, pingSent: 1, pongReceived: 2 ** 32 - 1 }],
    extensions: { hostname: 'eight.ch', humanName: 'n', zone: 'west', groupId: B, forgotten: [{ id: A, seconds: 59 }] },
  };
  const packets: Packet[] = [
    ping,
    { type: 'fail', header, node: B },
    { type: 'publishshard', header, channel: Buffer.from(''), message: Buffer.from([0, 255]) },
    { type: 'update', header, node: B, epoch: 9, slots },
    { type: 'auth-req', header, isForced: true },
    { type: 'auth-ack', header },
  ];

  test.each(packets)('$type is read as written, and only with its exact length', (packet) => {
    for (const isTls of [false, true]) expect(decodePacket(encodePacket(packet, isTls), isTls)).toEqual(packet);
    const bytes = encodePacket(packet, false);
    for (const change of [-48, -8, -1, 1, 8]) {
      const resized = Buffer.concat([bytes], bytes.length + change);
      resized.writeUInt32BE(resized.length, 4);
      expect(decodePacket(resized, false)).toBeNull();
    }
  });

  test('no damaged byte makes the decoder throw', () => {
    let refused = 0;
    for (const packet of packets.slice(0, 3)) {
      const bytes = encodePacket(packet, false);
      for (const at of bytes.keys()) {
        if (at > 80 && at < 2128) continue; // any bitmap is valid
        for (const value of [0, 255]) if (!decodePacket(Buffer.from(bytes).fill(value, at, at + 1), false)) refused++;
      }
    }
    expect(refused).toBeGreaterThan(500);
    expect(packetLength(Buffer.from('GET / HT'))).toBe(-1);
    expect(packetLength(Buffer.from('RCmb\xff\0\0\0', 'latin1'))).toBe(-1);
  });

  test('unknown extensions and names that would corrupt nodes.conf are skipped', () => {
    const bytes = encodePacket({ ...ping, gossip: [], extensions: { ...ping.extensions, humanName: 'a\nb' } }, false);
    bytes.writeUInt16BE(99, HEADER_BYTES + 4);
    expect(decodePacket(bytes, false)).toMatchObject({ extensions: { hostname: '', humanName: '', groupId: B } });
  });
});

describe('nodes.conf', () => {
  const text = `${B} ::1:7001 master,fail? - 1 2 3 disconnected 10-20
${A} 10.0.0.1:7000@17000,,tcp-port=6000,nodename=n,later=1 myself,master - 0 0 4 connected 5 [5->-${B}] [10-<-${B}]
vars currentEpoch 6 lastVoteEpoch 5\n\n\n`;

  test('parses old and new line formats, TLS ports and open slots', () => {
    const config = parseNodesConf(text, true)!;
    expect(config).toMatchObject({ lastVoteEpoch: 5, migrating: [[5, B]], importing: [[10, B]] });
    expect(config.nodes).toMatchObject([
      { id: A, port: 6000, tlsPort: 7000, humanName: 'n' },
      { id: B, ip: '::1', port: 0, tlsPort: 7001, busPort: 17001 },
    ]);
    for (const isTls of [false, true]) expect(parseNodesConf(formatNodesConf(config, isTls), !isTls)).toEqual(config);
    expect(parseNodesConf('', false)).toBeNull();
  });

  test.each([
    ['10-20', '10-16384', 'line 1: invalid number'],
    ['10-20', '20-10', 'invalid number'],
    ['10-20', '5-20', 'two owners'],
    ['fail?', 'odd', 'unknown flag'],
    ['myself,', '', 'myself'],
    [B, A, 'listed twice'],
    [/vars.*/, '', 'is missing'],
  ])('with %s changed to "%s" it is rejected', (good, bad, reason) => {
    expect(() => parseNodesConf(text.replace(good, bad), false)).toThrow(reason);
  });
});

test('union, intersect and subtract of slot ranges are correct for all subsets of six slots', () => {
  const setOf = (bits: number) => rangesOf([5, 4, 3, 2, 1, 0].filter((slot) => bits & (1 << slot)));
  const sets = Array.from({ length: 64 }, (_, bits) => setOf(bits));
  for (const [x, a] of sets.entries()) {
    expect([0, 1, 2, 3, 4, 5, 6].filter((slot) => hasSlot(a, slot))).toEqual([...slotsIn(a)]);
    const results = sets.map((b) => [union(a, b), intersect(a, b), subtract(a, b)]);
    expect(JSON.stringify(results)).toBe(JSON.stringify(sets.map((_, y) => [sets[x | y], sets[x & y], sets[x & ~y]])));
  }
});
