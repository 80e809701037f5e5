/**
 * The first start with `raft-peers`: queries all peers in rounds, and executes the decisions of `Founding`. There is no
 * timeout.
 */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import { transportOf } from '../../../server/net/outgoing/peer-transport.ts';
import { RespLink } from '../../../server/net/outgoing/resp-link.ts';
import type { GroupUsers, Members, NodeId } from '../core/raft-types.ts';
import { Founding, type PeerAnswer, type Question } from '../founding.ts';
import { PeerPort } from '../peers/peer-port.ts';
import { endpointOf } from '../replacement.ts';
import type { GroupConfig } from '../store/node-identity.ts';
import { callLeader } from './leader-calls.ts';
import { addressAsPeer, listedPeers } from './own-address.ts';
import { openWaitingPorts } from './waiting-ports.ts';

const RETRY_MS = 200;
const ANSWER_MS = 3000;

export interface PeerSearch {
  readonly host: Host;
  readonly settings: SettingsStore;
  /** This node's id. It must already be persisted, because the founder makes it a voter. */
  readonly node: NodeId;
  readonly hasData: boolean;
  /** Throws RaftStartError if this node's settings are incompatible with the group. */
  check(group: GroupConfig): void;
  log(text: string): void;
}

export type SearchResult =
  | { kind: 'refuse-data' }
  | { kind: 'found'; members: Members }
  | { kind: 'accept'; group: GroupConfig; firstMembers?: Members; users?: GroupUsers | undefined };

/**
 * Resolves when this node must create the group, has become a member, or cannot join because it has data. The temporary
 * listeners are closed by then.
 */
export async function searchPeers(search: PeerSearch): Promise<SearchResult> {
  const { host, settings, node, hasData } = search;
  const peers = listedPeers(settings);
  const founding = new Founding(node, peers.map(endpointOf), hasData, (entry) => addressAsPeer(settings, peers[entry]));
  const close = await openWaitingPorts(host, settings, founding, search.log);
  // Install handlers explicitly, because PID 1 of a container ignores signals for which it has no handler.
  const unsubscribe = host.onStopSignal(() => host.exit(0, ''));
  try {
    for (let logged = ''; ; await host.pause(RETRY_MS)) {
      const result = await runRound(search, founding);
      if (typeof result !== 'string') return result;
      if (result !== logged) search.log(`This node has no group yet: ${(logged = result)}`);
    }
  } finally {
    unsubscribe();
    close();
  }
}

/** Runs one bootstrap round. Returns the result, or a message that explains why the node must keep waiting. */
async function runRound(search: PeerSearch, founding: Founding): Promise<SearchResult | string> {
  const { host, settings, node } = search;
  const peers = listedPeers(settings);
  const question = founding.beginRound();
  const step = founding.decide(await Promise.all(peers.map((peer) => askPeer(search, peer, question))));
  if (step.kind === 'wait') return step.reason;
  if (step.kind === 'confirm') return runRound(search, founding);
  if ('group' in step) search.check(step.group);
  if (step.kind !== 'join') return step;
  const { group, leader, address } = step;
  try {
    const port = new PeerPort(host, { group, node }, transportOf(host.network, settings));
    const { users } = await callLeader(port, leader, { kind: 'replace', node, address, peers: peers.map(endpointOf) });
    return founding.isRoundVoid ? 'the first peer is founding a group' : { kind: 'accept', group, users };
  } catch (error) {
    return `the leader at ${endpointOf(leader)} has not added it: ${(error as Error).message}`;
  }
}

async function askPeer(
  search: PeerSearch,
  peer: { host: string; port: number },
  question: Question,
): Promise<PeerAnswer> {
  const { settings } = search;
  const link = new RespLink(search, peer.host, peer.port, ANSWER_MS);
  const password = settings.text('masterauth') || settings.text('requirepass');
  try {
    // A peer without a group answers every AUTH with LOADING. Other errors are reported if the query also fails.
    const login = password === '' ? '' : await link.call('AUTH', settings.text('masteruser') || 'default', password);
    const reply = await link.callForText('CLUSTER', 'RAFT-JOIN', question);
    if (!reply.startsWith('$'))
      return { kind: 'silent', reason: (/^-(?!LOADING)/.test(login) ? login : reply).slice(1) };
    const answer = JSON.parse(Buffer.from(reply.slice(1), 'latin1').toString()) as PeerAnswer;
    if (answer.kind === 'waiting' || answer.kind === 'member') return answer;
    return { kind: 'silent', reason: 'its answer has an unknown form' };
  } catch (error) {
    return { kind: 'silent', reason: (error as Error).message };
  } finally {
    link.close();
  }
}
