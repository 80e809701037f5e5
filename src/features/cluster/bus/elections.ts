/** A replica asks the masters for their votes, and replaces its master when a majority agrees. */
import type { BusState, Election } from './bus-state.ts';
import type { KnownNode } from './known-node.ts';
import { isManualFailoverReady } from './manual-failover.ts';
import { replaceMaster } from './node-roles.ts';
import { broadcast, headerOf, sendNews, sendTo } from './outgoing-packets.ts';
import type { Header } from './packet.ts';
import { newerOwners } from './slot-claims.ts';

/** The time for the FAIL to reach the voters, and for the replicas to compare their offsets. */
const DELAY_MS = 300;
const JITTER_MS = 500;
const RANK_MS = 1000;
const MIN_WINDOW_MS = 2000;
const LOG_EVERY_MS = 60_000;

/** Plans, starts or wins this replica's election, whichever is due. Does nothing if it may not replace its master. */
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
 * Counts only the votes of current voters. A voter may have been replaced since its vote, and with its successor one
 * group would count twice.
 */
function countVotes(state: BusState, { votes }: Election): number {
  return state.voters().filter((node) => votes.has(node)).length;
}

function mayReplace(state: BusState, master: KnownNode): boolean {
  const { neverFailsOver, replicaValidityFactor, replicaPingMs, nodeTimeoutMs } = state.settings;
  if (master.health !== 'failed' || neverFailsOver) return false;
  // One timeout passes before any failure is noticed.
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
  sendNews(state, state.replicasOf(master));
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
 * Returns a header for an election. Requests and votes name their election by `currentEpoch`, which may have risen
 * during the save.
 */
function headerIn(state: BusState, epoch: number): Header {
  return { ...headerOf(state), currentEpoch: epoch };
}

/** Asks all peers for their votes, unless the election has been dropped. Call it once its epoch is saved. */
export function requestVotes(state: BusState, election: Election): void {
  if (election !== state.election) return;
  broadcast(state, { type: 'auth-req', header: headerIn(state, election.epoch), isForced: election.isForced });
}

/** Counts a voter's vote if `epoch` is that of the running election. With a majority this node becomes the master. */
export function onVote(state: BusState, voter: KnownNode, epoch: number): void {
  const { election } = state;
  if (election === null || election.epoch === 0 || !voter.isVoter) return;
  if (epoch === election.epoch) election.votes.add(voter);
  runElection(state);
}

/** Grants a vote, which leaves after the next save, or logs why not. A refusal sends no packet. */
export function onVoteRequest(state: BusState, candidate: KnownNode, header: Header, isForced: boolean): void {
  if (!state.myself.isVoter || state.facts.isStuck) return;
  const objection = objectionTo(state, candidate, header, isForced);
  if (objection !== null) return state.log('warning', `Failover auth denied to ${candidate.id}: ${objection}`);
  const epoch = header.currentEpoch;
  state.lastVoteEpoch = epoch;
  candidate.head.votedAt = state.now;
  state.afterSave({ type: 'vote', candidate, epoch });
}

function objectionTo(state: BusState, { master }: KnownNode, header: Header, isForced: boolean): string | null {
  const epoch = header.currentEpoch;
  if (epoch < state.currentEpoch) return `its epoch ${epoch} is older than ${state.currentEpoch}`;
  if (epoch <= state.lastVoteEpoch) return `already voted for epoch ${state.lastVoteEpoch}`;
  if (master === null) return 'it is not the replica of a known master';
  if (master.health !== 'failed' && !isForced) return 'its master is up';
  if (state.now - master.votedAt < 2 * state.settings.nodeTimeoutMs)
    return 'a replica of its master has just got a vote';
  if (newerOwners(state, header).length > 0) return 'some of its slots have an owner with a higher epoch';
  return null;
}

/** Sends a granted vote. Call it only after `lastVoteEpoch` is saved, or a restart could vote twice. */
export function sendVote(state: BusState, candidate: KnownNode, epoch: number): void {
  state.log('notice', `Failover auth granted to ${candidate.id} for epoch ${epoch}`);
  sendTo(state, candidate, { type: 'auth-ack', header: headerIn(state, epoch) });
}
