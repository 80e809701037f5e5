/** A scripted node at the Raft port of a member: wrong handshakes, and frames at and beyond the protocol's limits. */
import { createHmac } from 'node:crypto';
import type { Append, Message } from '../../../../../src/features/raft/core/raft-types.ts';
import { decodeMessage, encodeMessage } from '../../../../../src/features/raft/message-codec.ts';
import { FRAME } from '../../../../../src/features/raft/peers/frame-socket.ts';
import { PROTOCOL_VERSION } from '../../../../../src/features/raft/protocol-version.ts';
import type { NodeIdentity } from '../../../../../src/features/raft/store/node-identity.ts';
import type { Server } from '../../server.ts';
import type { Bench } from '../bench.ts';
import type { Wire } from '../wire.ts';
import { type Cases, RAFT_PORT } from './group.ts';

/** The ID of the scripted node, which is not a member. */
const OWN_ID = 7;
const MAX_FRAME_BYTES = 256 * 1024;
const MAX_HANDSHAKE_BYTES = 32 * 1024;
const MAX_PENDING_HANDSHAKES = 64;

const littleEndian = (value: number, bytes: number): string =>
  Buffer.from(BigUint64Array.of(BigInt(value)).buffer).toString('latin1', 0, bytes);
const doubles = (...values: number[]): string => Buffer.from(Float64Array.from(values).buffer).toString('latin1');
const frameOf = (type: number, body = ''): string => littleEndian(body.length, 4) + String.fromCharCode(type) + body;
const bytesOf = (message: Message): string => Buffer.concat(encodeMessage(0, message)).toString('latin1');

class Peer {
  readonly wire: Wire;
  readonly identity: NodeIdentity;
  private hello = {};
  private sentBytes = 0;

  constructor(bench: Bench, member: Server) {
    const [, { content }] = member.machine.disk.files().find(([path]) => path.endsWith('/identity'))!;
    this.identity = JSON.parse(Buffer.from(content.view()).toString().split('\n')[0]);
    this.wire = bench.connect(member, RAFT_PORT);
  }

  /** Resolves with the body of the next frame of this type. */
  async next(type: number): Promise<string> {
    for (;;) {
      const header = Buffer.from(await this.wire.bytes(5), 'latin1');
      const body = header.readUInt32LE() === 0 ? '' : await this.wire.bytes(header.readUInt32LE());
      if (header[4] === type) return body;
    }
  }

  /** Sends the hello with changed fields, and resolves with the answer. */
  greet(change: object = {}): Promise<string> {
    const { group, node } = this.identity;
    const versions = { version: 1, minVersion: PROTOCOL_VERSION, maxVersion: PROTOCOL_VERSION };
    this.hello = { ...versions, group: group.id, from: OWN_ID, to: node, purpose: 'link', nonce: '', ...change };
    const frame = frameOf(FRAME.json, JSON.stringify(this.hello));
    this.sentBytes = frame.length;
    this.wire.write(frame);
    return this.next(FRAME.json);
  }

  /** Sends the proof for a challenge. Spaces fill the handshake up to `totalBytes`. */
  prove(challenge: string, secret = this.identity.group.secret, totalBytes = 0): void {
    const signed = JSON.stringify(['caller', this.hello, JSON.parse(challenge).nonce]);
    const body = JSON.stringify({ proof: createHmac('sha256', secret).update(signed).digest('hex') });
    this.wire.write(frameOf(FRAME.json, body.padEnd(totalBytes - this.sentBytes - 5)));
  }

  async link(): Promise<this> {
    this.prove(await this.greet());
    await this.next(FRAME.incarnation);
    return this;
  }
}

export const PEER_CASES: Cases = {
  async 'wrong handshakes'({ follower }, bench) {
    const [newer, older] = [PROTOCOL_VERSION + 1, PROTOCOL_VERSION - 1];
    for (const [change, secret, expected] of [
      [{ version: 2 }, undefined, /speaks version 1 of the handshake/],
      [{ group: 'other' }, undefined, /belongs to another group/],
      [{ to: OWN_ID }, undefined, /has that address now/],
      [{}, 'other', /the secrets of the group differ/],
      [{ minVersion: older, maxVersion: older }, undefined, /Upgrade node 7"/],
      [{ minVersion: newer, maxVersion: newer }, undefined, /Upgrade node (?!7")/],
    ] as const) {
      const peer = new Peer(bench, follower);
      let answer = await peer.greet(change);
      if (answer.includes('nonce')) {
        peer.prove(answer, secret);
        answer = await peer.next(FRAME.json);
      }
      bench.check('the answer', answer, expected);
      await peer.wire.ends();
    }

    bench.begin('the limits of handshakes');
    const peers: Peer[] = [];
    const challenges: string[] = [];
    for (let i = 0; i <= MAX_PENDING_HANDSHAKES; i++) {
      peers.push(new Peer(bench, follower));
      challenges.push(await peers[i].greet());
    }
    await peers[0].wire.ends();
    peers[1].prove(challenges[1], undefined, MAX_HANDSHAKE_BYTES);
    await peers[1].next(FRAME.incarnation);
    peers[2].prove(challenges[2], undefined, MAX_HANDSHAKE_BYTES + 1);
    await peers[2].wire.ends();
    peers[2].wire.hasNoInput();
    for (const { wire } of peers) wire.endpoint.close();
    await bench.logs(follower, /No connection to node 7:/);
  },

  async 'malformed messages'(group, bench) {
    const { follower } = group;
    const peer = await new Peer(bench, follower).link();
    // The term 0 is outdated, so a member changes nothing, and answers with its own term.
    const envelope = { from: OWN_ID, to: peer.identity.node, term: 0 };
    const position = { previousIndex: 0, previousTerm: 0, committed: 0, number: 1, timestamp: 0 };
    const append = (...sizes: number[]): Append => {
      const entries = sizes.map((size) => ({ index: 1, term: 0, kind: 'data', bytes: new Uint8Array(size) }) as const);
      return { kind: 'append', ...envelope, ...position, entries };
    };
    const heartbeat = bytesOf(append());
    const appended = bytesOf({ kind: 'appended', ...envelope, rejected: 0, index: 0, number: 0, timestamp: 0 });
    const message = (bytes: string): string => frameOf(FRAME.message, bytes);
    const long = (bytes: number): string => frameOf(FRAME.long, littleEndian(bytes, 6));
    const inPieces = long(heartbeat.length) + [...heartbeat].map((byte) => frameOf(FRAME.piece, byte)).join('');
    const trailers = [[0], [1], [0, 1], [0, 2], [0, 0, 0]].map((values) => message(appended + doubles(...values)));
    const term = await group.number(follower, 'term');
    peer.wire.write(frameOf(FRAME.ping, ' '.repeat(MAX_FRAME_BYTES)) + trailers.join(''));
    for (const frames of [message(heartbeat), message(bytesOf(append(0))), message(bytesOf(append(1, 0))), inPieces]) {
      peer.wire.write(frames);
      const answer = decodeMessage(Buffer.from(await peer.next(FRAME.message), 'latin1'));
      bench.check('the answer', `${answer.kind} ${answer.term}`, `appended ${term}`);
    }
    peer.wire.endpoint.close();
    await bench.logs(follower, /No connection to node 7:/);

    const mistakes: Record<string, string[]> = {
      'a message has an unknown kind': [message(''), message(`\x07${heartbeat.slice(1)}`)],
      'a message has a wrong length': [heartbeat.slice(0, -1), `${appended}x`, appended + doubles(0, 1, 0, 0)].map(
        message,
      ),
      'a message has \\S+ as term': [-1, 0.5, 2 ** 53].map((wrong) => message(bytesOf({ ...append(), term: wrong }))),
      'a message has an unknown state of a disk': [0, 3].map((space) => message(appended + doubles(0, space))),
      'a message has a malformed log entry': [
        bytesOf(append(0)).slice(0, -1),
        bytesOf(append(1)).slice(0, -1),
        `${heartbeat}\x04`.padEnd(heartbeat.length + 13, '\0'),
      ].map(message),
      'a message names another sender': [message(bytesOf({ ...append(), from: OWN_ID + 1 }))],
      'a frame has an unexpected type': [
        frameOf(FRAME.json, '{}'),
        frameOf(FRAME.fatal, 'x'),
        long(1) + frameOf(FRAME.piece, 'xx'),
        inPieces + frameOf(FRAME.piece),
      ],
      'the other side speaks another protocol': [`${littleEndian(MAX_FRAME_BYTES + 1, 4)}\0`],
    };
    for (const [reason, inputs] of Object.entries(mistakes))
      for (const input of inputs) {
        bench.begin(reason);
        const { wire } = await new Peer(bench, follower).link();
        wire.write(input);
        await wire.ends();
        await bench.logs(follower, RegExp(`No connection to node 7: ${reason}$`));
      }
    await bench.expect(follower, ['INCR n', 1]);
    await bench.shows(follower, 'raft', { raft_term: term });
  },
};
