/**
 * The first start with `raft-join`: asks a member for the facts of its group, then asks the leader to add this node.
 *
 * A crash before the identity is stored leaves a learner that never answers. The next attempt from the same address replaces it.
 */
import { createInterface } from 'node:readline';
import { splitAddress } from '../../../config/settings-raft.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import { systemClock } from '../../../env/clock.ts';
import { pause } from '../../../env/pauses.ts';
import { type Transport, transportOf } from '../../../server/net/peer-transport.ts';
import type { NodeId } from '../core/raft-types.ts';
import { PeerPort } from '../peers/peer-port.ts';
import { type GroupFacts, newNodeId } from '../store/node-identity.ts';
import { callLeader, type Invitation } from './leader-calls.ts';
import { ownAddress } from './own-address.ts';

/** Members that start together may come up in any order. */
const TIMEOUT_MS = 60_000;
const RETRY_MS = 100;
const ANSWER_MS = 5000;
const PASSING_ERRORS = /^-(LOADING|CLUSTERDOWN|TRYAGAIN|BUSY) /;

/** Thrown when the node cannot start. The message is a line for the log. */
export class RaftStartError extends Error {}

/** Joins the group, and retries for up to TIMEOUT_MS. `check` must throw RaftStartError if this node does not fit the group. */
export async function joinGroup(
  settings: SettingsStore,
  check: (group: GroupFacts) => void,
  log: (text: string) => void,
): Promise<{ group: GroupFacts; node: NodeId }> {
  const transport = transportOf(settings);
  const title = `Cannot join the group at ${settings.text('raft-join')}`;
  const endMs = systemClock.uptimeMs() + TIMEOUT_MS;
  for (let logged = ''; ; await pause(RETRY_MS)) {
    try {
      const { group, leader, seen } = await askMember(settings, transport);
      check(group);
      const own = { group, node: newNodeId() };
      const address = ownAddress(settings, seen);
      await callLeader(new PeerPort(own, transport), leader, { kind: 'add', node: own.node, address });
      return own;
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException;
      // A name with several addresses fails with only a code.
      const errorText = message || String(code);
      if (error instanceof RaftStartError || systemClock.uptimeMs() > endMs)
        throw new RaftStartError(`${title}: ${errorText}`);
      if (errorText !== logged) log(`${title} yet: ${(logged = errorText)}`);
    }
  }
}

function command(...words: string[]): string {
  return `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
}

/** Asks the member at `raft-join` for an invitation, and authenticates as a replica does. `seen` is this node's address on that connection. */
async function askMember(settings: SettingsStore, transport: Transport): Promise<Invitation & { seen: string }> {
  const { host, port } = splitAddress(settings.text('raft-join'))!;
  const socket = transport.connect(host, port);
  const timer = setTimeout(() => socket.destroy(new Error(`no answer for ${ANSWER_MS} ms`)), ANSWER_MS);
  const password = settings.text('masterauth');
  const login = password === '' ? '' : command('AUTH', settings.text('masteruser') || 'default', password);
  socket.on('error', () => {}).write(login + command('CLUSTER', 'RAFT-JOIN'), 'latin1');
  try {
    for await (const line of createInterface({ input: socket })) {
      if (PASSING_ERRORS.test(line)) throw new Error(line.slice(1));
      if (line.startsWith('-')) throw new RaftStartError(`it answers "${line.slice(1)}". ${adviceFor(line)}`);
      if (!line.startsWith('{')) continue;
      const invitation = JSON.parse(line) as Invitation;
      const leader = invitation.mayLackAddress
        ? { ...invitation.leader, host: socket.remoteAddress! }
        : invitation.leader;
      return { ...invitation, leader, seen: socket.localAddress! };
    }
    throw new Error('the connection was closed. Is that the port for clients, and does tls-cluster fit it?');
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}

function adviceFor(error: string): string {
  return error.startsWith('-ERR') ? 'Does it run with raft yes?' : 'Check masteruser and masterauth.';
}
