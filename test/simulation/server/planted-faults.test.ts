/** Each oracle must find a fault that is planted in the server, and a failure must shrink to a short history. */
import { expect, onTestFinished, test } from 'vitest';
import type { Plant } from '../../support/planted-server.ts';
import { referenceServer } from '../../support/server-command.ts';
import type { SeedReport } from './seed-process.ts';
import { SeedRunner } from './seed-runner.ts';

const MAX_SEEDS = 100;

const MSET_WITHOUT_WRITING: Plant = {
  file: 'src/commands/strings/string-multi.ts',
  text: "if (!pairsComplete(args, reply, 'mset') ||",
  replacement: "if (ctx.isCrossShard) return reply.ok(); if (!pairsComplete(args, reply, 'mset') ||",
};
const NO_SYNC: Plant = { file: 'src/storage/journal/sync-lanes.ts', text: 'files.syncData(fd);', replacement: '' };
const REPLY_BEFORE_SYNC: Plant = {
  file: 'src/server/net/commit-wait.ts',
  text: 'for (let i = 0; i < positions.length; i += 2) {',
  replacement: 'for (let i = 0; i < positions.length; i += 2) { if (positions) return true;',
};
const RECOVERY_WITHOUT_CUT: Plant = {
  file: 'src/storage/files/recovery.ts',
  text: 'greatestCut(scans, ',
  replacement: 'greatestCut(scans.map((scan) => ({ ...scan, ranges: [] })), ',
};
const NO_STREAM_RECORD: Plant = {
  file: 'src/commands/strings/string-multi.ts',
  text: "if (!pairsComplete(args, reply, 'mset') ||",
  replacement: "if (ctx.origin.obeysUpstream) return reply.ok(); if (!pairsComplete(args, reply, 'mset') ||",
};
const NO_COPIED_SYNONYMS: Plant = {
  file: 'src/features/search/definitions/define-term-lists.ts',
  text: 'synonyms.add(group, added);',
  replacement: 'if (!ctx.isRecord) synonyms.add(group, added);',
};
const KEPT_CLIENT_RECORD: Plant = {
  file: 'src/server/worker/worker-clients.ts',
  text: 'this.records.close(session.record);',
  replacement: '',
};
const NO_RECEIPTS: Plant = {
  file: 'src/features/raft/failover/receipt-inbox.ts',
  text: 'this.batches.push({ region, last, records: Buffer.from(records) });',
  replacement: '',
};
const NO_BLOCKING_TIMEOUT: Plant = {
  file: 'src/engine/dispatch/waiting/blocked-clients.ts',
  text: 'if (deadlineMs === NEVER_MS) return;',
  replacement: 'return;',
};
const NO_RENEWAL: Plant = {
  file: 'src/server/persistence/journal-renewal.ts',
  text: 'if (this.running) return;',
  replacement: 'return;',
};

/** It spares the key from which the generator takes its payloads. */
const HSET_ALWAYS_REFUSED: Plant = {
  file: 'src/commands/hashes/hash-write.ts',
  text: 'const added = setPairs(ctx, args, 2, (args.count - 2) >> 1, reply);',
  replacement:
    "if (args.textPrefix(1, 6) !== 'sample') return reply.error('OOM no'); const added = setPairs(ctx, args, 2, (args.count - 2) >> 1, reply);",
};
const PUSH_DISCONNECTS: Plant = {
  file: 'src/commands/lists/list-push.ts',
  text: 'reply.integer(count);',
  replacement: 'reply.integer(count); if (ctx.session) ctx.session.closeAfterReply = true;',
};
const WATCH_ALWAYS_BROKEN: Plant = {
  file: 'src/engine/dispatch/atomic/transactions.ts',
  text: 'const broken = watches.broken(session, executor.ctx.nowMs);',
  replacement: 'const broken = session.watched.length > 0;',
};
const WATCH_NEVER_BROKEN: Plant = { ...WATCH_ALWAYS_BROKEN, replacement: 'const broken = false;' };
const WAIT_WITHOUT_ACK: Plant = {
  file: 'src/storage/backlog/replica-table.ts',
  text: 'this.words.f64[this.doubleAt(index) + word] >= offset &&',
  replacement: '',
};
const STRING_NOT_PRESERVED: Plant = {
  file: 'src/storage/keyspace/entry-blocks.ts',
  text: 'arena.willChange(old);\n    writeValueBytes(',
  replacement: 'arena.mutations++;\n    writeValueBytes(',
};
const MONITOR_MISSES_COMMANDS: Plant = {
  file: 'src/engine/dispatch/account/call-statistics.ts',
  text: 'this.eventLog.anyMonitor && !command.runsTransaction',
  replacement: 'this.eventLog.anyMonitor && command.isWrite',
};
const REPLICA_FORGETS: Plant = {
  file: 'src/commands/strings/string-multi.ts',
  text: 'setPairs(ctx, args);\n  reply.ok();',
  replacement:
    'setPairs(ctx, args); const h = ctx.findWrite(1); if (ctx.origin.obeysUpstream) ctx.ks.remove(ctx.db, h); reply.ok();',
};

/** Only workers that overlap reveal the next two faults. */
const READS_IGNORE_HOLDER: Plant[] = [
  ['if (words[index] !== 0 || this.isSharing ||', 'if (this.isSharing ||'],
  ['while (Atomics.load(words, index) === 0) {', 'for (;;) {'],
].map(([text, replacement]) => ({ file: 'native-free-shm/sync/latch.ts', text, replacement }));
const WATCH_CHECKED_BEFORE_LATCHES: Plant[] = [
  { ...WATCH_ALWAYS_BROKEN, replacement: 'const broken = wasBroken;' },
  {
    file: WATCH_ALWAYS_BROKEN.file,
    text: 'this.collect(session, transaction);',
    replacement: 'this.collect(session, transaction); const wasBroken = watches.broken(session, executor.ctx.nowMs);',
  },
];
const EXIT_INSTEAD_OF_OOM: Plant = {
  file: 'src/engine/api/errors.ts',
  text: 'return ERR.NO_BUFFER;',
  replacement: 'throw error;',
};

/** The replica creates no queue. Each value that it shows is an old one of its key, and none is older than before. */
const REPLICA_LAGS_IN_QUEUES: Plant = {
  file: 'src/commands/lists/list-push.ts',
  text: 'if (h === 0 && onlyPresent)',
  replacement: 'if (h === 0 && (onlyPresent || (ctx.origin.obeysUpstream && /queue/.test(args.text(1)))))',
};
const WAITAOF_WITHOUT_SYNC: Plant = {
  file: 'src/features/replication/wait.ts',
  text: 'endPositions(journals) : [];',
  replacement: 'endPositions(journals).map((n, i) => (i % 2 === 0 ? n : 0)) : [];',
};
const REPLICA_ACKS_WITHOUT_SYNC: Plant = {
  file: 'src/features/replication/replica/master-client.ts',
  text: 'this.synced.update(applied, journals)',
  replacement: 'applied',
};
/** Only REPLICAOF NO ONE loses data, and a forced failover may return any key to an older value. */
const FORCED_PROMOTION_FORGETS: Plant[] = [
  {
    file: 'src/features/replication/replication.ts',
    text: 'const port = isMaster ? 0 :',
    replacement: 'globalThis.isForced ||= isMaster && session.server.replication.follows; const port = isMaster ? 0 :',
  },
  {
    file: 'src/features/replication/replica/role-switch.ts',
    text: 'if (isReplica && !stream.follows)',
    replacement:
      'if (!isReplica && globalThis.isForced) { globalThis.isForced = false; for (const ks of access.spaces) ks.flush(0); } if (isReplica && !stream.follows)',
  },
];

/** The twin and the replicas have these two wrong handlers too. */
const PUSH_COUNTS_WRONGLY: Plant = { ...PUSH_DISCONNECTS, replacement: 'reply.integer(count + 1);' };
const DECRBY_ADDS: Plant = {
  file: 'src/features/time-series/write-samples.ts',
  text: "(name === 'ts.incrby' ? change : -change)",
  replacement: 'change',
};

const UNCOUNTED_SAVE: Plant = {
  file: 'src/server/persistence/snapshots.ts',
  text: 'saves[SAVE.saves]++;',
  replacement: '',
};
const SAVE_WITHOUT_KEYS: Plant = {
  ...UNCOUNTED_SAVE,
  text: "rules: isWhole ? '' : cut.rules,",
  replacement: "rules: isWhole ? 'plain:* none' : cut.rules,",
};
const NO_PARTIAL_SYNC: Plant = {
  file: 'src/features/replication/master/replica-feeds.ts',
  text: '!options.isRdbOnly && feed.resume(request)',
  replacement: 'false',
};
const NO_ACTIVE_EXPIRY: Plant = {
  file: 'src/engine/dispatch/maintenance/shard-maintenance.ts',
  text: '(isAhead || process[PROCESS.expiryPaused] === 0) &&',
  replacement: 'isAhead &&',
};

/** Returns the plants with which nobody frees garbage while `condition` holds, except for maintenance. */
const leavingGarbage = (condition: string): Plant[] => [
  {
    file: 'src/storage/keyspace/garbage-limit.ts',
    text: 'const { arena } = this;',
    replacement: `const { arena } = this; if (${condition}) return true;`,
  },
];
const GARBAGE_IN_REPLAYS: Plant[] = [
  ...leavingGarbage('globalThis.isLoading'),
  {
    file: 'src/engine/dispatch/run/executor.ts',
    text: 'const signalled = ctx.modified.count;',
    replacement: 'const signalled = ctx.modified.count; globalThis.isLoading = ctx.process[PROCESS.state] & 1;',
  },
  {
    file: 'src/engine/dispatch/maintenance/shard-maintenance.ts',
    text: 'const hasMore = ks.freeInBackground(THRESHOLDS.maintenanceSteps);',
    replacement: 'const hasMore = false;',
  },
];
const GARBAGE_IN_SNAPSHOTS: Plant[] = [
  ...leavingGarbage('this.snapshot?.isCapturing'),
  {
    file: 'src/storage/keyspace/garbage-limit.ts',
    text: 'this.snapshot?.retains(root) === true && !this.isExceeded',
    replacement: 'this.snapshot?.isCapturing === true',
  },
];
const GARBAGE_OF_CLIENTS = leavingGarbage('true');

const RULES_IGNORED_IN_SCRIPTS: Plant = {
  file: 'src/engine/dispatch/admit/rights.ts',
  text: 'const error = user.isUnrestricted ? null : refuse(',
  replacement: 'const error = user ? null : refuse(',
};
const RULES_IGNORED_IN_EXEC: Plant = {
  file: 'src/engine/dispatch/admit/rights.ts',
  text: 'return refuse(session, command, args, db, IN_EXEC);',
  replacement: 'return null;',
};
const RULES_DENY_TOO_MUCH: Plant = {
  file: 'src/engine/api/session/permission.ts',
  text: 'if (denial === ALLOWED) return ALLOWED;',
  replacement: "if (denial === ALLOWED) return command.fullName === 'incrby' ? DENIED.command * PER_REASON : ALLOWED;",
};
const FEED_OMITS_CHANGES: Plant = {
  file: 'src/features/replication/feed/feed-changes.ts',
  text: 'IDLE_RECORDS.has(command.fullName)',
  replacement: "(IDLE_RECORDS.has(command.fullName) || command.fullName === 'rpush')",
};
const RESTORE_PASSES_ITS_TIME: Plant = {
  file: 'src/tools/backup/archive-replay.ts',
  text: 'if (end > this.offset && batch.receivedMs > ms) return false;',
  replacement: '',
};
const ARCHIVE_NOT_SYNCED: Plant = {
  file: 'src/tools/backup/archive-writer.ts',
  text: 'this.segment?.writer.sync();',
  replacement: '',
};
const BACKUP_NOT_SYNCED: Plant = {
  file: 'src/tools/transfer/verified-file.ts',
  text: 'files.syncDirectory(dirname(path));',
  replacement: '',
};
const JOINED_CALL_RESENT: Plant = {
  file: 'src/embedded/join/exactly-once-sender.ts',
  text: 'if (!isFailure(probe)) return null;',
  replacement: 'if (probe) return null;',
};
const JOINED_CALL_GIVEN_UP: Plant = { ...JOINED_CALL_RESENT, replacement: "if (probe) throw unknownOutcome('');" };

const SORTED_RUNS_REVERSED: Plant = {
  file: 'src/engine/dispatch/pipeline/sorted-runs.ts',
  text: 'for (let i = this.end - 1; i >= from; i--) {',
  replacement: 'for (let i = from; i < this.end; i++) {',
};
const EXEC_STOPS_AT_LIMIT: Plant = {
  file: 'src/engine/dispatch/memory/write-reservation.ts',
  text: 'const wasChecked = isAdmitted || this.isInQueuedExec;',
  replacement:
    'const wasChecked = true; if (this.isInQueuedExec && ctx.records.stagedShard >= 0) return ERR.OVER_MAXMEMORY;',
};
const PUBLISHED_TWICE: Plant = {
  file: 'src/commands/pubsub/pubsub.ts',
  text: 'const receivers = registry.publish(',
  replacement:
    'registry.publish(isShard, isDeferred ? null : log, buf, starts[1], ends[1], starts[2], ends[2]); const receivers = registry.publish(',
};
/** The departure is handled late, but before a blocked command counts as a leak. */
const POP_FOR_DEPARTED_CLIENT: Plant = {
  file: 'src/server/net/connection.ts',
  text: 'this.inputEnded = true;',
  replacement:
    'if (this.session.isBlocked && !this.isLate) return void this.thread.host.after(150, () => { this.isLate = true; this.onEnd(); }); this.inputEnded = true;',
};
const COMMIT_WITHOUT_MAJORITY: Plant = {
  file: 'src/features/raft/core/leadership.ts',
  text: 'const index = this.reachedByMajority(this.log.stored, matchOf);',
  replacement: 'const index = this.log.stored;',
};
const RECEIPT_LINKS_KEPT: Plant = {
  file: 'src/features/raft/failover/receipt-inbox.ts',
  text: 'if (this.links.delete(link)) Atomics.sub(this.raft.receiptLinks, 0, 1);',
  replacement: 'this.links.delete(link);',
};
const UNSORTED_CHUNK_SKIPPED: Plant = {
  file: 'src/engine/dispatch/pipeline/pipeline-batch.ts',
  text: 'plan.upstream !== null && next > plan.from',
  replacement: 'plan.upstream !== null',
};
const DISCARDED_AOF_CONFIRMED: Plant = {
  file: 'src/features/replication/wait.ts',
  text: 'const isLost = !journals[0].isDataSetInPlace;',
  replacement: 'const isLost = false;',
};
const FAILED_FULL_SYNC_ACCEPTED: Plant = {
  file: 'src/features/replication/replica/sync-files.ts',
  text: 'if (errorText === null || !dataSet.isInEffect) return errorText;',
  replacement:
    'if (!dataSet.isInEffect) await hidden.swap(); if (errorText === null || !dataSet.isInEffect) return null;',
};
const COMMITTED_WRITE_RESENT: Plant = {
  file: 'src/features/raft/failover/deposals.ts',
  text: "position <= range.committedTo ? 'committed' : 'lost'",
  replacement: "'lost'",
};

/** Runs the seeds that have all these traits (traits.ts), until `oracle` rejects one. */
async function firstFailure(
  plant: Plant | Plant[],
  traits: string,
  oracle: string,
  shrinkSeconds = 0,
): Promise<SeedReport> {
  const runner = new SeedRunner([plant].flat());
  onTestFinished(() => runner.stop());
  const needs = traits === '' ? [] : traits.split(', ');
  const order = { needs, twice: false, traces: false, shrinkSeconds: 0, onlyDrill: oracle === 'drill' };
  for (let seed = 0, left = MAX_SEEDS; left > 0; left--) {
    const report = await runner.run({ ...order, seed });
    if (report.failure?.oracle === oracle)
      return shrinkSeconds === 0 ? report : runner.run({ ...order, seed, shrinkSeconds });
    seed = report.seed + 1;
  }
  throw new Error(`no seed has failed with the oracle "${oracle}"`);
}

test.each([
  ['recovery', 'single, faults', NO_SYNC],
  ['recovery', 'single, faults', REPLY_BEFORE_SYNC],
  ['recovery', 'single, faults', RECOVERY_WITHOUT_CUT],
  ['copies', 'replicas, faults', NO_STREAM_RECORD],
  ['copies', 'replicas, faults', NO_COPIED_SYNONYMS],
  ['key history', 'raft, faults', NO_STREAM_RECORD],
  ['key history', 'raft, faults', NO_RECEIPTS],
  ['liveness', 'single, faults', NO_BLOCKING_TIMEOUT],
  ['liveness', 'single, failed syncs, appendonly yes, appendfsync everysec', NO_RENEWAL],
  ['leaks', 'single, faults', KEPT_CLIENT_RECORD],
  ['refusal', 'single, faults', HSET_ALWAYS_REFUSED],
  ['refusal', 'single, healthy', WATCH_ALWAYS_BROKEN],
  ['disconnection', 'single, healthy, queue workers', PUSH_DISCONNECTS],
  ['WATCH', 'single, healthy', WATCH_NEVER_BROKEN],
  ['WAIT', 'replicas, healthy', WAIT_WITHOUT_ACK],
  ['snapshot', 'single, healthy', STRING_NOT_PRESERVED],
  ['replica', 'replicas, healthy, MSET', REPLICA_FORGETS],
  ['isolation', 'single, healthy', READS_IGNORE_HOLDER],
  ['WATCH', 'single, healthy', WATCH_CHECKED_BEFORE_LATCHES],
  ['allocation', 'single, faults', EXIT_INSTEAD_OF_OOM],
  ['prefix', 'replicas, healthy, queue workers', REPLICA_LAGS_IN_QUEUES],
  ['WAITAOF', 'replicas, faults', WAITAOF_WITHOUT_SYNC],
  ['WAITAOF', 'replicas, faults', REPLICA_ACKS_WITHOUT_SYNC],
  ['promotion', 'replicas, forced failover', FORCED_PROMOTION_FORGETS],
  ['time series', 'single, healthy, TS.DECRBY', DECRBY_ADDS],
  ['operation', 'single, calm, BGSAVE', UNCOUNTED_SAVE],
  ['saved file', 'calm, BGSAVE', SAVE_WITHOUT_KEYS],
  ['log line', 'replicas, a partial sync', NO_PARTIAL_SYNC],
  ['expiry', 'single, healthy, expiry', NO_ACTIVE_EXPIRY],
  ['memory', 'single, faults', GARBAGE_IN_REPLAYS],
  ['memory', 'single, faults', GARBAGE_IN_SNAPSHOTS],
  ['memory', 'single, faults', GARBAGE_OF_CLIENTS],
  ['ACL', 'single, faults, ACL', RULES_IGNORED_IN_SCRIPTS],
  ['ACL', 'single, faults, ACL', RULES_IGNORED_IN_EXEC],
  ['ACL', 'single, faults, ACL', RULES_DENY_TOO_MUCH],
  ['feed', 'single, faults, change feed', FEED_OMITS_CHANGES],
  ['backup', 'single, faults, archive', RESTORE_PASSES_ITS_TIME],
  ['backup', 'single, faults, archive', ARCHIVE_NOT_SYNCED],
  ['backup', 'single, faults, single backups', BACKUP_NOT_SYNCED],
  ['key history', 'single, faults, joined process', JOINED_CALL_RESENT],
  ['joined', 'single, faults, joined process', JOINED_CALL_GIVEN_UP],
  ['observer', 'single, healthy, observer', MONITOR_MISSES_COMMANDS],
  ['order', 'single, healthy, long pipelines', SORTED_RUNS_REVERSED],
  ['atomicity', 'single, healthy, transactions, maxmemory, appendonly yes', EXEC_STOPS_AT_LIMIT],
  ['pub/sub', 'single, healthy, pub/sub', PUBLISHED_TWICE],
  ['conservation', 'single, healthy, queue workers, departures', POP_FOR_DEPARTED_CLIENT],
  ['Raft', 'raft', COMMIT_WITHOUT_MAJORITY],
  ['leaks', 'raft, healthy, raft-redirect proxy', RECEIPT_LINKS_KEPT],
  ['drill', '', COMMITTED_WRITE_RESENT],
  ['drill', '', UNSORTED_CHUNK_SKIPPED],
  ['drill', '', DISCARDED_AOF_CONFIRMED],
  ['drill', '', FAILED_FULL_SYNC_ACCEPTED],
])('the oracle "%s" finds fault %# in seeds with: %s', async (oracle, traits, plant) => {
  expect((await firstFailure(plant, traits, oracle)).failure?.oracle).toBe(oracle);
});

test.runIf(referenceServer('redis-8.8'))('the replay on Redis finds a handler that agrees with itself', async () => {
  expect((await firstFailure(PUSH_COUNTS_WRONGLY, 'single, healthy', 'Redis')).failure?.text).toMatch(/PUSHX? replies/);
});

test('the twin finds its fault, which shrinks to one request', async () => {
  const { history } = await firstFailure(MSET_WITHOUT_WRITING, 'single, faults', 'twin', 120);
  expect(history.match(/client \d +sends/g)).toHaveLength(1);
});
