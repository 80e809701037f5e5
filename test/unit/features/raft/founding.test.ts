/** Tests how a node that belongs to no Raft group acts on the replies of its peers, and which member it replaces. */
import { describe, expect, test } from 'vitest';
import type { Member } from '../../../../src/features/raft/core/raft-types.ts';
import { Founding, type MemberPeer, type PeerAnswer } from '../../../../src/features/raft/founding.ts';
import { findReplacedMembers } from '../../../../src/features/raft/replacement.ts';
import type { GroupConfig } from '../../../../src/features/raft/store/node-identity.ts';

const at = (host: string) => ({ host, port: 1, raftPort: 2 });
const voter = (id: number, host: string): Member => ({ id, ...at(host), isVoter: true });
const list = (hosts: string) => [...hosts].map((host) => `${host}:1`);
/** Returns voters with the ids 1, 2, … and a host for each letter. */
const voters = (hosts: string) => [...hosts].map((host, i) => voter(i + 1, host));

describe('founding', () => {
  const peers = list('abc');
  const group = { id: 'g' } as GroupConfig;
  const members = { nodes: voters('abc') };
  const SILENT: PeerAnswer = { kind: 'silent', reason: 'timeout' };
  const node = (id: number, hasData = false) => new Founding(id, peers, hasData, (entry) => at('abc'[entry]));
  const waiting = (id: number, host: string, more = {}): PeerAnswer => {
    return { kind: 'waiting', node: id, peers, address: at(host), hasData: false, ...more };
  };
  const member = (more: Partial<MemberPeer> = {}): PeerAnswer => {
    return { kind: 'member', group, members, term: 2, leader: members.nodes[1], peers, ...more };
  };
  const round = (founding: Founding, ...answers: PeerAnswer[]) => {
    founding.beginRound();
    return founding.decide(answers);
  };
  const [a, b, c] = [waiting(1, 'a'), waiting(2, 'b'), waiting(3, 'c')];

  test('only the first peer founds the group, after two consecutive rounds with the same node ids', () => {
    expect(round(node(2), a, b, c).kind).toBe('wait');
    const first = node(1);
    expect(round(first, a, waiting(9, 'b'), c).kind).toBe('confirm');
    expect(round(first, a, b, c).kind).toBe('confirm');
    expect(round(first, a, b, SILENT).kind).toBe('wait');
    expect(round(first, a, b, c).kind).toBe('confirm');
    expect(round(first, a, b, c)).toEqual({ kind: 'found', members });
  });

  test.each([
    ['timeout', SILENT],
    ['no peer answers as a member', { kind: 'silent', reason: 'WRONGPASS' } as const],
    ['different raft-peers', waiting(3, 'c', { peers: list('abd') })],
    ['another entry', b],
    ['not found itself', waiting(3, 'c', { address: null })],
    ['has data', waiting(3, 'c', { hasData: true })],
    ['no leader', member({ members: { nodes: [voter(7, 'c')] }, leader: undefined })],
    ['founder is lost', member({ members: { nodes: [] }, leader: undefined })],
    ['shares no entry with this list', member({ peers: list('xyz'), members: { nodes: [voter(7, 'x')] } })],
  ])('the first peer waits: %s', (reason, third) => {
    expect(round(node(1), a, b, third)).toEqual({ kind: 'wait', reason: expect.stringContaining(reason) });
  });

  test('a wiped first peer joins the existing group, unless the peer has data or sees two groups', () => {
    const own = waiting(9, 'a');
    expect(round(node(9), own, SILENT, member())).toMatchObject({ kind: 'join', address: at('a') });
    expect(round(node(9), own, SILENT, member({ peers: [] })).kind).toBe('join');
    expect(round(node(9, true), own, SILENT, member()).kind).toBe('refuse-data');
    expect(round(node(9), own, member({ group: { ...group, id: 'h' } }), member()).kind).toBe('wait');
  });

  test('a voter copies the first log entry only from a new group without data', () => {
    expect(round(node(2), member({ isNew: true }), b, c)).toEqual({ kind: 'accept', group, firstMembers: members });
    expect(round(node(2), member(), b, c)).toEqual({ kind: 'accept', group });
  });

  test('a node does not join a group on answers from a round during which it answered FOUND', () => {
    const second = node(2);
    second.beginRound();
    second.answer('FOUND');
    expect(second.decide([member(), b, c]).kind).toBe('wait');
    expect(round(second, member(), b, c).kind).toBe('accept');
  });
});

describe('replacement', () => {
  test('a new node with the IP address of an absent member waits while that member may return elsewhere', () => {
    const hosts = [1, 2, 3, 4, 5].map((n) => `10.0.0.${n}`);
    const nodes = hosts.map((host, i) => voter(i + 1, host));
    const peers = hosts.map((host) => `${host}:1`);
    const find = (absent: number[], applicants: string[] = []) =>
      findReplacedMembers(nodes, at(hosts[2]), peers, (id) => !absent.includes(id), applicants);
    expect(find([3, 4])).toContain('node 3 may return');
    expect(find([3])).toEqual([nodes[2]]);
    expect(find([3, 4], [peers[3]])).toEqual([nodes[2]]);
  });

  test.each([
    ['the member with its entry, although another is down', 'abcde', 'c', 'abcde', [3, 4], [3]],
    ['the member that the list no longer names', 'abcde', 'f', 'abfde', [3, 4], [3]],
    ['the member at its address without a list', 'abc', 'c', '', [3], [3]],
    ['the only absent member if addresses are not entries', 'vwx', 'y', 'abc', [2], [2]],
    ['the only absent member if it has that address again', 'vwx', 'w', 'abc', [2], [2]],
    ['nobody if the group grows', 'abc', 'd', 'abcd', [3], []],
    ['nobody if the group grows and an address is reused', 'vwx', 'x', 'abcd', [3], []],
    ['nobody yet if a reused address could mislead', 'vwxyz', 'x', 'abcde', [3, 4], 'any of the nodes 3,4'],
    ['nobody that still answers', 'abc', 'c', 'abc', [], 'still answers'],
  ])('a new node replaces %s', (_, hosts, host, peers, absent: number[], expected) => {
    const former = findReplacedMembers(voters(hosts), at(host), list(peers), (id) => !absent.includes(id));
    if (typeof expected === 'string') expect(former).toContain(expected);
    else expect(former).toEqual(expected.map((id) => voters(hosts)[id - 1]));
  });
});
