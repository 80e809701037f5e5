/** Tests the links between members and snapshot transfers over the loopback interface, within one process. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../src/env/process-host.ts';
import type { Append } from '../../../src/features/raft/core/raft-types.ts';
import { FRAME, FrameSocket } from '../../../src/features/raft/peers/frame-socket.ts';
import { PeerLink } from '../../../src/features/raft/peers/peer-link.ts';
import { PeerLinks } from '../../../src/features/raft/peers/peer-links.ts';
import { PeerPort } from '../../../src/features/raft/peers/peer-port.ts';
import {
  receiveSnapshotFile,
  type SnapshotNotice,
  sendSnapshot,
} from '../../../src/features/raft/peers/snapshot-transfer.ts';
import { plainTransport } from '../../../src/server/net/outgoing/peer-transport.ts';
import { waitUntil } from '../../support/wait-until.ts';

const GROUP = { id: 'group', secret: 'secret', electionMs: 20_000 };
const portOf = (node: number, group = GROUP) =>
  new PeerPort(processHost, { node, group }, plainTransport(processHost.network));

/** Listens as node 2, or as an impostor of it. */
async function listen(accept: (socket: net.Socket) => void) {
  const sockets: net.Socket[] = [];
  const server = net.createServer(accept).on('connection', (socket) => sockets.push(socket));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { id: 2, host: '127.0.0.1', port: 0, raftPort: (server.address() as net.AddressInfo).port, isVoter: true };
}

async function startCallee() {
  const accepted: FrameSocket[] = [];
  const port = portOf(2);
  return { accepted, callee: await listen((socket) => port.accept(socket, (frames) => accepted.push(frames))) };
}

async function startLink() {
  const { accepted, callee } = await startCallee();
  const link = new PeerLink(await portOf(1).dial(callee, 'link'), 2, () => {});
  const received: Append[] = [];
  new PeerLink(accepted[0], 1, (_, message) => received.push(message as Append)).listen();
  return { link, received, other: accepted[0] };
}

function appendOf(previousIndex: number, ...bodies: Buffer[]): Append {
  const entries = bodies.map((bytes, i) => ({ index: previousIndex + 1 + i, term: 1, kind: 'data' as const, bytes }));
  return {
    kind: 'append',
    from: 1,
    to: 2,
    term: 1,
    previousIndex,
    previousTerm: 1,
    entries,
    committed: 0,
    number: 1,
    timestamp: 0,
  };
}

test('dialing a peer needs the right group, secret and node id', async () => {
  const { accepted, callee } = await startCallee();
  await expect(portOf(1, { ...GROUP, secret: 'guess' }).dial(callee, 'link')).rejects.toThrow('secrets');
  await expect(portOf(1, { ...GROUP, id: 'other' }).dial(callee, 'link')).rejects.toThrow('another group');
  await expect(portOf(1).dial({ ...callee, id: 3 }, 'link')).rejects.toThrow('node 2 has that address');
  expect(accepted).toEqual([]);
});

test('a listener cannot authenticate by echoing the proof of the caller', async () => {
  const impostor = await listen(async (socket) => {
    const frames = new FrameSocket(processHost, socket, 60_000);
    frames.sendJson(await frames.nextJson());
    frames.sendJson(await frames.nextJson());
  });
  await expect(portOf(1).dial(impostor, 'link')).rejects.toThrow('secrets');
});

test('unauthenticated peers are disconnected, and cannot lock members out', async () => {
  const { accepted, callee } = await startCallee();
  const connect = () =>
    net
      .connect(callee.raftPort, callee.host)
      .on('error', () => {})
      .resume();
  const framed = (type: number, text: string) =>
    Buffer.concat([Buffer.of(text.length, 0, 0, 0, type), Buffer.from(text)]);
  const texts = ['null', '{', '[]', '{"problem":{"toString":1}}'].map((text) => framed(FRAME.json, text));
  for (const bytes of ['GET / HTTP/1.1\r\n\r\n', Buffer.alloc(1 << 20), framed(FRAME.long, 'zzzzzz'), ...texts]) {
    const socket = connect();
    socket.write(bytes);
    await waitUntil('the end of the connection', () => socket.destroyed);
  }
  const silent = Array.from({ length: 100 }, connect);
  await waitUntil('the oldest are gone', () => silent.filter((socket) => !socket.destroyed).length <= 64);
  await portOf(1).dial(callee, 'link');
  expect(accepted).toHaveLength(1);
});

test('log entries keep their order, and a heartbeat overtakes a long entry without referring to it', async () => {
  const { link, received } = await startLink();
  const long = randomBytes(9_000_001);
  for (const message of [appendOf(1, Buffer.from('a'), long), appendOf(3, Buffer.from('b')), appendOf(4)])
    link.send(0, message);
  await waitUntil('both log entries', () => received.at(-1)?.previousIndex === 3);
  link.send(0, appendOf(4));
  await waitUntil('the next heartbeat', () => received.at(-1)?.previousIndex === 4);
  expect(received.map(({ previousIndex }) => previousIndex)).toEqual([0, 0, 0, 1, 3, 4]);
  expect(long.equals(received[3].entries[1].bytes)).toBe(true);
});

test('log entries for a node that reads too slowly are dropped', async () => {
  const { link, received } = await startLink();
  const body = Buffer.alloc(40 << 20);
  for (let index = 1; index <= 20; index++) link.send(0, appendOf(index, body));
  await waitUntil('two log entries', () => received.at(-1)?.previousIndex === 2);
  link.send(0, appendOf(99, Buffer.from('a')));
  await waitUntil('the last log entry', () => received.at(-1)!.previousIndex === 99);
  expect(received.flatMap(({ entries }) => entries.map(({ index }) => index))).toEqual([2, 3, 100]);
});

test.each<[string, (link: PeerLink) => void]>([
  ['another sender', (link) => link.send(0, { ...appendOf(1), from: 3 })],
  ['unknown kind', ({ frames }) => frames.send(FRAME.message, [], 0)],
  ['unexpected type', ({ frames }) => frames.send(FRAME.piece, [], 0)],
  ['no memory', ({ frames }) => frames.send(FRAME.long, [Buffer.alloc(6, 255)], 6)],
])('a bad frame closes only the link: %s', async (reason, send) => {
  const { link, received, other } = await startLink();
  send(link);
  expect(await other.closed).toContain(reason);
  expect(received).toEqual([]);
});

test('an unresponsive link is replaced', async () => {
  const { accepted, callee } = await startCallee();
  const lines: string[] = [];
  const links = new PeerLinks(
    portOf(1, { ...GROUP, electionMs: 100 }),
    () => {},
    (line) => lines.push(line),
    () => {},
  );
  const isLinked = () => {
    links.dialMissing();
    return links.isLinked(2);
  };
  links.setMembers(0, { nodes: [callee] });
  await waitUntil('a link', isLinked);
  accepted.at(-1)!.socket.cork();
  await waitUntil('its end', () => links.unreachable().includes(2));
  expect(lines.at(-1)).toContain('no answer');
  await waitUntil('a new link', isLinked);
});

test('a snapshot arrives even if its file is deleted during the transfer, and a bad checksum is detected', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-transfer-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const { accepted, callee } = await startCallee();
  // The trailing zeros imitate an RDB file without a checksum.
  const content = Buffer.concat([randomBytes(5_000_000), Buffer.alloc(8)]);
  writeFileSync(`${directory}/sent`, content);
  const head = { index: 5, term: 1, members: { nodes: [] }, shards: { first: 0, end: 1 } };
  const offer = { from: 1, to: 2, term: 1, head };
  const sent = sendSnapshot(processHost.files, () => portOf(1).dial(callee, 'snapshot'), 3, offer, `${directory}/sent`);
  rmSync(`${directory}/sent`);
  await waitUntil('the connection', () => accepted.length === 1);
  expect(await accepted[0].nextJson<SnapshotNotice>()).toEqual({ region: 3, offer, bytes: content.length });
  await receiveSnapshotFile(processHost.files, accepted[0], content.length, `${directory}/received`);
  accepted[0].sendJson({});
  await sent;
  expect(readFileSync(`${directory}/received`).equals(content)).toBe(true);

  const frames = await portOf(1).dial(callee, 'snapshot');
  frames.send(FRAME.piece, [Buffer.from('x')], 1);
  frames.sendJson({ sum: 1 });
  await expect(receiveSnapshotFile(processHost.files, accepted[1], 1, `${directory}/damaged`)).rejects.toThrow(
    'checksum',
  );
});
