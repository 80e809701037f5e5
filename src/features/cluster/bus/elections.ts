/**
 * Replica election and promotion, as in the Redis Cluster specification: a replica requests votes from the masters, and
 * replaces its master when a majority grants them.
 */
import type { BusState, Election } from './bus-state.ts';
import type { KnownNode } from './known-node.ts';
import { isManualFailoverReady } from './manual-failover.ts';
import { replaceMaster } from './node-roles.ts';
import { broadcast, broadcastPong, headerOf, sendTo } from './outgoing-packets.ts';
import type { Header } from './packet.ts';
import { newerOwners } from './slot-claims.ts';

/**
 * The fixed part of the election delay. It lets the FAIL state reach the voting masters, and lets the replicas exchange
 * their offsets.
 */
const DELAY_MS = 300;
const JITTER_MS = 500;
const RANK_MS = 1000;
const MIN_WINDOW_MS = 2000;
const LOG_EVERY_MS = 60_000;

/**
 * Advances this replica's election: schedules it, starts it, or promotes the replica once it has a majority. Does
 * nothing if the replica is not eligible to replace its master.
 */
export function runElection(state: BusState): void {
  const { master } = state.myself;
  if (master === null || state.facts.isStuck || state.facts.hasApplyError) return;
  const isForced = isManualFailoverReady(state);
  if ((!isForced && !mayReplace(state, master)) || master.claimed.length === 0) return;

  const windowMs = Math.max(2 * state.settings.nodeTimeoutMs, MIN_WINDOW_MS);
  let { election } = state;
  if (election === null || election.isForced !== isForced || state.now - election.startsAt > 2 * windowMs)
    election = state.election = planElection(state, master, isForced);
  if (election.epoch === 0) return startWhenDue(state, master, election);
  if (state.now - election.startsAt > windowMs || countVotes(state, election) < state.quorum()) return;
  state.log('notice', "Failover election won: I'm the new master.");
  replaceMaster(state, master, election.epoch);
}

/**
 * Counts only the votes of masters that still own slots. A master may have been replaced since it voted, and together
 * with its successor's vote the same group would count twice.
 */
function countVotes(state: BusState, { votes }: Election): number {
  return state.voters().filter((node) => votes.has(node)).length;
}

function mayReplace(state: BusState, master: KnownNode): boolean {
  const { neverFailsOver, replicaValidityFactor, replicaPingMs, nodeTimeoutMs } = state.settings;
  if (master.health !== 'failed' || neverFailsOver) return false;
  // The limit includes one extra node timeout, because no failure is detected sooner than that.
  const allowedMs = replicaPingMs + nodeTimeoutMs * (replicaValidityFactor + 1);
  if (replicaValidityFactor === 0 || state.facts.masterSilenceMs <= allowedMs) return true;
  if (state.now - state.staleDataLoggedAt > LOG_EVERY_MS) {
    state.staleDataLoggedAt = state.now;
    state.log(
      'warning',
      'Currently unable to failover: the data is older than cluster-replica-validity-factor allows.',
    );
  }
  return false;
}

function planElection(state: BusState, master: KnownNode, isForced: boolean): Election {
  const rank = isForced ? 0 : rankOf(state, master);
  const delayMs = isForced ? 0 : DELAY_MS + Math.floor(JITTER_MS * state.random()) + rank * RANK_MS;
  state.log(
    'notice',
    `Start of election delayed for ${delayMs} milliseconds (rank #${rank}, offset ${state.myself.offset}).`,
  );
  broadcastPong(state, state.replicasOf(master));
  return { startsAt: state.now + delayMs, rank, epoch: 0, isForced, votes: new Set() };
}

function rankOf(state: BusState, master: KnownNode): number {
  return state.replicasOf(master).filter((node) => !node.neverFailsOver && node.offset > state.myself.offset).length;
}

function startWhenDue(state: BusState, master: KnownNode, election: Election): void {
  const rank = election.isForced ? 0 : Math.max(election.rank, rankOf(state, master));
  election.startsAt += (rank - election.rank) * RANK_MS;
  election.rank = rank;
  if (state.now < election.startsAt) return;
  election.startsAt = state.now;
  election.epoch = ++state.currentEpoch;
  state.log('notice', `Starting a failover election for epoch ${election.epoch}.`);
  state.afterSave({ type: 'vote-request', election });
}

/**
 * Returns a header whose `currentEpoch` is the election's epoch. Vote requests and votes identify their election by
 * that field, and the node's own currentEpoch may have increased during the save.
 */
function headerIn(state: BusState, epoch: number): Header {
  return { ...headerOf(state), currentEpoch: epoch };
}

/**
 * Broadcasts FAILOVER_AUTH_REQUEST, unless the election has been abandoned. Call it only after the election's epoch is
 * saved.
 */
export function requestVotes(state: BusState, election: Election): void {
  if (election !== state.election) return;
  broadcast(state, { type: 'auth-req', header: headerIn(state, election.epoch), isForced: election.isForced });
}

/**
 * Handles FAILOVER_AUTH_ACK: counts the vote if `epoch` matches the running election, and promotes this replica once it
 * has a majority.
 */
export function onVote(state: BusState, voter: KnownNode, epoch: number): void {
  const { election } = state;
  if (election === null || election.epoch === 0 || !voter.isVoter) return;
  if (epoch === election.epoch) election.votes.add(voter);
  runElection(state);
}

/**
 * Handles FAILOVER_AUTH_REQUEST: grants the vote, which is sent after the next save, or logs why it is denied. A denial
 * sends no packet.
 */
export function onVoteRequest(state: BusState, candidate: KnownNode, header: Header, isForced: boolean): void {
  if (!state.myself.isVoter || state.facts.isStuck) return;
  const objection = voteDenialReason(state, candidate, header, isForced);
  if (objection !== null) return state.log('warning', `Failover auth denied to ${candidate.id}: ${objection}`);
  const epoch = header.currentEpoch;
  state.lastVoteEpoch = epoch;
  candidate.head.votedAt = state.now;
  state.afterSave({ type: 'vote', candidate, epoch });
}

function voteDenialReason(state: BusState, { master }: KnownNode, header: Header, isForced: boolean): string | null {
  const epoch = header.currentEpoch;
  if (epoch < state.currentEpoch) return `its epoch ${epoch} is older than ${state.currentEpoch}`;
  if (epoch <= state.lastVoteEpoch) return `already voted for epoch ${state.lastVoteEpoch}`;
  if (master === null) return 'it is not the replica of a known master';
  if (master.health !== 'failed' && !isForced) return 'its master is up';
  if (state.now - master.votedAt < 2 * state.settings.nodeTimeoutMs)
    return 'already voted for a replica of the same master recently';
  if (newerOwners(state, header).length > 0) return 'some of its slots have an owner with a higher epoch';
  return null;
}

/**
 * Sends FAILOVER_AUTH_ACK. Call it only after `lastVoteEpoch` is saved; otherwise the node could vote twice in one
 * epoch after a restart.
 */
export function sendVote(state: BusState, candidate: KnownNode, epoch: number): void {
  state.log('notice', `Failover auth granted to ${candidate.id} for epoch ${epoch}`);
  sendTo(state, candidate, { type: 'auth-ack', header: headerIn(state, epoch) });
}
