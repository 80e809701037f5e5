/**
 * Mutation tests: each planted fault breaks one rule of Raft in the product's source, and a transcript, a story (a
 * scripted scenario) or the randomized simulation must detect it.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import type { StoryName } from '../../simulation/raft/driver-stories.ts';
import { type Plant, planted } from '../../support/planted-server.ts';

const CORE = 'src/features/raft/core/raft-core.ts';
const LEADER = 'src/features/raft/core/leadership.ts';
const DATA = 'src/features/raft/driver/data-driver.ts';
const SNAPSHOTS = 'src/features/raft/driver/region-snapshots.ts';
const ONCE = 'src/engine/dispatch/modes/once-record.ts';

interface Fault extends Plant {
  readonly name: string;
  readonly check: readonly ['transcript' | 'seeds', string] | readonly ['story' | 'real story', StoryName];
  readonly finding: RegExp;
}

/** Runs the simulation with up to 2000 seeds, and stops at the first failure. */
const SEEDS = ['seeds', '2000'] as const;

const FAULTS: readonly Fault[] = [
  {
    name: 'a snapshot with uncommitted effects',
    file: SNAPSHOTS,
    text: 'if (failure ? core.log.committed < head.index : !this.hasReached(head)) return;',
    replacement: '',
    check: ['story', 'a snapshot with uncommitted writes never counts'],
    finding: /never committed came back|committed log entry \d+ differs|commits log entry/,
  },
  {
    name: 'a reply before the commit',
    file: 'src/features/raft/entry-cutter.ts',
    text: 'this.uncommitted.push({ index, ends });',
    replacement: 'this.uncommitted.push({ index, ends }); this.commit(index);',
    check: ['real story', 'a deposed leader shows nothing of its uncommitted writes'],
    finding: /without a majority/,
  },
  {
    name: 'a read shows what is not committed',
    file: 'src/server/net/outbox.ts',
    text: 'if (journal.durable() >= position) continue;',
    replacement: 'if (journal.durable() >= position || !dependencies.wrote) continue;',
    check: ['real story', 'a deposed leader shows nothing of its uncommitted writes'],
    finding: /showed an uncommitted write/,
  },
  {
    name: 'a vote for any log',
    file: CORE,
    text: ' && this.isUpToDate(request)',
    replacement: '',
    check: ['transcript', 'vote-for-a-shorter-log'],
    finding: /grants/,
  },
  {
    name: 'no check of the previous log entry',
    file: CORE,
    text: 'log.termAt(previousIndex) === append.previousTerm',
    replacement: 'previousIndex <= log.lastIndex',
    check: ['transcript', 'diverged-follower'],
    finding: /has 5/,
  },
  {
    name: 'sessions are not replicated',
    file: ONCE,
    text: 'const record = ctx.recordOnEntry(ks, db, h, 5);',
    replacement: 'const record = { argText() {}, arg() {}, argNumber() {} };',
    check: ['real story', 'a session outlives its leader'],
    finding: /NOSESSION/,
  },
  {
    name: 'lower sequence numbers run',
    file: ONCE,
    text: 'return OLD_NUMBER;',
    replacement: 'return null;',
    check: ['real story', 'a session outlives its leader'],
    finding: /a late request ran again/,
  },
  {
    name: 'acknowledged before stored',
    file: CORE,
    text: 'Math.min(matching, this.log.stored)',
    replacement: 'matching',
    check: SEEDS,
    finding: /acknowledged, but not stored/,
  },
  {
    name: "served before the term's no-op",
    file: DATA,
    text: ' && this.applied === log.lastIndex',
    replacement: '',
    check: SEEDS,
    finding: /not linearizable|different data/,
  },
  {
    name: 'a deposed leader keeps its uncommitted writes',
    file: DATA,
    text: 'this.needsLoad = needsRebuild;',
    replacement: '',
    check: ['story', 'a deposed leader shows nothing of its uncommitted writes'],
    finding: /memory kept/,
  },
  {
    name: 'the lease counts from the reply',
    file: LEADER,
    text: 'follower.heardAtMs = nowMs;',
    replacement:
      'follower.heardAtMs = nowMs; for (let i = this.sentAtMs.length; i > 0; i--) { this.sentAtMs.shift(); this.sentAtMs.push(nowMs); }',
    check: ['transcript', 'lease-from-sending'],
    finding: /90.5 ms left/,
  },
  {
    name: 'a reply to an older message confirms a read',
    file: LEADER,
    text: 'return this.number + 1;',
    replacement: 'return this.number;',
    check: ['story', 'a leader that wakes from a pause has no lease'],
    finding: /a stale read/,
  },
  {
    name: 'the lease outlives TimeoutNow',
    file: LEADER,
    text: 'this.hasLease = false; // for the rest',
    replacement: '// for the rest',
    check: SEEDS,
    finding: /during the lease/,
  },
  {
    name: 'message numbers are kept across terms',
    file: CORE,
    text: 'this.seenNumber = 0;',
    replacement: '',
    check: ['transcript', 'numbers-of-an-older-term'],
    finding: /#4/,
  },
  {
    name: 'the lease is a flag that a timer renews',
    file: 'src/features/raft/driver/status-publisher.ts',
    text: 'serving ? serving.leaseUntilMs : -Infinity',
    replacement: 'serving && this.region.host.nowMs() < serving.leaseUntilMs ? Infinity : -Infinity',
    check: ['story', 'a leader that wakes from a pause has no lease'],
    finding: /during the lease/,
  },
  {
    name: 'a restart forgets the vote',
    file: CORE,
    text: 'log.lastTerm ? vote :',
    replacement: 'log.lastTerm ? { term: vote.term, votedFor: NOBODY } :',
    check: ['transcript', 'second-vote-after-restart'],
    finding: /grants the vote/,
  },
  {
    name: "a vote during another's lease",
    file: CORE,
    text: 'if (this.backsLeader(nowMs) && !request.isTransfer) return;',
    replacement: '',
    check: ['transcript', 'vote-during-a-lease'],
    finding: /grants/,
  },
  {
    name: 'a commit beyond what is verified',
    file: CORE,
    text: 'Math.min(append.committed, this.verified)',
    replacement: 'Math.min(append.committed, log.lastIndex)',
    check: ['transcript', 'diverged-follower'],
    finding: /6\/2, committed 5/,
  },
  {
    name: "a commit of an older term's log entry",
    file: LEADER,
    text: 'if (this.log.termAt(index) === this.term) ',
    replacement: '',
    check: ['transcript', 'figure-8'],
    finding: /committed 2/,
  },
  {
    name: 'a snapshot drops the end of the log',
    file: CORE,
    text: 'if (this.log.has(head)) this.log.commit(head.index);',
    replacement: '',
    check: ['transcript', 'snapshot-behind-the-log'],
    finding: /installed/,
  },
  {
    name: 'a snapshot counts when another log entry has its index',
    file: SNAPSHOTS,
    text: '!head || !core.log.has(head)',
    replacement: '!head',
    check: ['story', 'a snapshot with uncommitted writes never counts'],
    finding: /never committed came back|commits log entry/,
  },
  {
    name: 'a vote is sent before it is stored',
    file: 'src/features/raft/region.ts',
    text: 'if (this.writer.saveVote()) for',
    replacement: 'for',
    check: SEEDS,
    finding: /given, but not stored|sends before its vote is stored/,
  },
  {
    name: 'a restart ends the promise not to vote',
    file: CORE,
    text: 'this.promisedUntilMs = nowMs + options.timing.storedPromiseMs;',
    replacement: 'this.promisedUntilMs = -Infinity;',
    check: ['transcript', 'vote-during-a-lease'],
    finding: /grants/,
  },
  {
    name: "the lease uses the leader's own timeout",
    file: LEADER,
    text: 'Math.min(this.promiseMs, follower.promiseMs)',
    replacement: 'this.promiseMs',
    check: ['story', 'a lease lasts only as long as the followers promise'],
    finding: /during the lease/,
  },
  {
    name: 'a shorter promise replaces a longer one',
    file: CORE,
    text: 'Math.max(this.promisedUntilMs, nowMs + this.promiseMs)',
    replacement: 'nowMs + this.promiseMs',
    check: ['story', 'a follower keeps its promise when its timeout is lowered'],
    finding: /during the lease/,
  },
  {
    name: 'a shorter promise is stored while a longer one holds',
    file: 'src/features/raft/node-timing.ts',
    text: ' || nowMs < this.longerUntilMs',
    replacement: '',
    check: ['story', 'a follower keeps its promise over restarts with a lower timeout'],
    finding: /during the lease/,
  },
  {
    name: 'the lease ignores the drift of clocks',
    file: LEADER,
    text: '(this.promiseMs * (1 - drift)) / (1 + drift)',
    replacement: 'this.promiseMs',
    check: ['story', 'a lease on a slow clock ends before fast clocks elect'],
    finding: /during the lease/,
  },
  {
    name: 'a leader without a majority keeps followers fresh',
    file: LEADER,
    text: 'this.knowsCommit ? follower.confirmedTimestamp : 0',
    replacement: 'follower.newestTimestamp',
    check: ['transcript', 'age-of-a-follower'],
    finding: /at most 10 ms/,
  },
  {
    name: 'a snapshot replaces a split that only one node has made',
    file: SNAPSHOTS,
    text: ' && this.region.isSettled',
    replacement: '',
    check: ['story', 'a new region outlives the only node that has made it'],
    finding: /in vain for another leader/,
  },
  {
    name: 'a repair drops the log',
    file: SNAPSHOTS,
    text: 'if (keepsLog) this.writer',
    replacement: 'if (false) this.writer',
    check: ['story', 'followers that cannot apply a log entry go on storing, serve nothing, and are repaired'],
    finding: /acknowledged log entries were dropped/,
  },
  {
    name: 'a repairing node campaigns',
    file: CORE,
    text: 'MIN_REJECTED_CANDIDATES = 3',
    replacement: 'MIN_REJECTED_CANDIDATES = 0',
    check: ['story', 'nodes without data elect the one that has a snapshot'],
    finding: /has campaigned/,
  },
  {
    name: 'a repairing node keeps its longer log to itself',
    file: CORE,
    text: 'this.rejectedCandidates++;',
    replacement: ';',
    check: ['story', 'a node without data passes on a log that is longer than that of the node with data'],
    finding: /in vain for another leader/,
  },
  {
    name: 'a leader hands over before the repair',
    file: 'src/features/raft/driver/leader-tasks.ts',
    text: 'failedIndex === 0 || !core.canStore',
    replacement: 'true',
    check: ['story', 'a leader repairs its followers before it hands over'],
    finding: /in vain for another leader/,
  },
  {
    name: 'a repairing node carries out no split',
    file: DATA,
    text: 'if (this.applied < log.committed) this.applyBatch();\n    } else',
    replacement: '} else',
    check: ['story', 'a split just after a bad log entry does not hold up the repair'],
    finding: /in vain for all members/,
  },
];

test.each(FAULTS)('the simulation detects a planted fault: $name', async (fault) => {
  const { nodeOptions, env } = planted([fault]);
  const args = [...nodeOptions, join(import.meta.dirname, '../../simulation/raft/run-check.ts'), ...fault.check];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    env: { ...process.env, ...env },
    timeout: 200_000,
  });
  expect(stdout).toMatch(fault.finding);
});
