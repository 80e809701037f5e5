/**
 * The first start with `raft-join`: asks a member for the group's configuration, then asks the leader to add this node.
 *
 * A crash before the identity is stored leaves a learner that never responds. The next attempt from the same address
 * replaces that learner.
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import { transportOf } from '../../../server/net/outgoing/peer-transport.ts';
import { RespLink, RespLinkError } from '../../../server/net/outgoing/resp-link.ts';
import type { NodeId } from '../core/raft-types.ts';
import { PeerPort } from '../peers/peer-port.ts';
import { splitAddress } from '../raft-settings.ts';
import { type GroupConfig, newNodeId } from '../store/node-identity.ts';
import { type CallAnswer, callLeader, type Invitation } from './leader-calls.ts';
import { ownAddress } from './own-address.ts';

/** How long a join is retried, because members that are started together may come up in any order. */
const TIMEOUT_MS = 60_000;
const RETRY_MS = 100;
const ANSWER_MS = 5000;
const TRANSIENT_ERRORS = /^-(LOADING|CLUSTERDOWN|TRYAGAIN|BUSY) /;

/** Thrown when the node cannot start. The message is a line for the log. */
export class RaftStartError extends Error {}

/**
 * Joins the group, retrying for up to TIMEOUT_MS. `check` must throw RaftStartError if this node's settings are
 * incompatible with the group.
 */
export async function joinGroup(
  host: Host,
  settings: SettingsStore,
  check: (group: GroupConfig) => void,
  log: (text: string) => void,
): Promise<{ group: GroupConfig; node: NodeId } & CallAnswer> {
  const transport = transportOf(host.network, settings);
  const title = `Cannot join the group at ${settings.text('raft-join')}`;
  const endMs = host.clock.uptimeMs() + TIMEOUT_MS;
  for (let logged = ''; ; await host.pause(RETRY_MS)) {
    try {
      const { group, leader, seen } = await askMember(host, settings);
      check(group);
      const own = { group, node: newNodeId(host.random) };
      const address = ownAddress(settings, seen);
      const { users } = await callLeader(new PeerPort(host, own, transport), leader, {
        kind: 'add',
        node: own.node,
        address,
      });
      return { ...own, users };
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException;
      // Connecting to a host name with several addresses fails with an error that has a code but no message.
      const errorText = message || String(code);
      if (error instanceof RaftStartError || host.clock.uptimeMs() > endMs)
        throw new RaftStartError(`${title}: ${errorText}`);
      if (errorText !== logged) log(`${title} yet: ${(logged = errorText)}`);
    }
  }
}

/**
 * Requests an Invitation from the member at `raft-join`, authenticating as a replica does. `seen` is this node's local
 * address on that connection.
 */
async function askMember(host: Host, settings: SettingsStore): Promise<Invitation & { seen: string }> {
  const member = splitAddress(settings.text('raft-join'))!;
  const link = new RespLink({ host, settings }, member.host, member.port, ANSWER_MS);
  const password = settings.text('masterauth');
  try {
    if (password !== '') checked(await link.call('AUTH', settings.text('masteruser') || 'default', password));
    const reply = checked(await link.callForText('CLUSTER', 'RAFT-JOIN'));
    const invitation = JSON.parse(Buffer.from(reply.slice(1), 'latin1').toString()) as Invitation;
    const { local, remote } = link.addresses;
    const leader = invitation.mayLackAddress ? { ...invitation.leader, host: remote } : invitation.leader;
    return { ...invitation, leader, seen: local };
  } catch (error) {
    if (!(error instanceof RespLinkError) || error.phase === 'connecting') throw error;
    throw new Error(`${error.message}. Is that the port for clients, and does tls-cluster match its TLS setting?`);
  } finally {
    link.close();
  }
}

/** Returns the reply unless it is an error. Throws RaftStartError if another attempt would not help. */
function checked(reply: string): string {
  if (TRANSIENT_ERRORS.test(reply)) throw new Error(reply.slice(1));
  if (reply.startsWith('-')) throw new RaftStartError(`it answers "${reply.slice(1)}". ${adviceFor(reply)}`);
  return reply;
}

function adviceFor(error: string): string {
  return error.startsWith('-ERR') ? 'Does it run with raft yes?' : 'Check masteruser and masterauth.';
}
