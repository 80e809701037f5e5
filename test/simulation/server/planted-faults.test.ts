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

/** Runs the seeds that have the topology and the health of `first`, until `oracle` rejects one. */
async function firstFailure(
  plant: Plant | Plant[],
  first: number,
  oracle: string,
  shrinkSeconds = 0,
  step = 8,
): Promise<SeedReport> {
  const runner = new SeedRunner([plant].flat());
  onTestFinished(() => runner.stop());
  for (let seed = first; seed < first + step * MAX_SEEDS; seed += step) {
    const order = { seed, twice: false, traces: false, shrinkSeconds: 0 };
    const report = await runner.run(order);
    if (report.failure?.oracle === oracle)
      return shrinkSeconds === 0 ? report : runner.run({ ...order, shrinkSeconds });
  }
  throw new Error(`no seed has failed with the oracle "${oracle}"`);
}

test.each([
  ['recovery', 0, NO_SYNC],
  ['recovery', 0, REPLY_BEFORE_SYNC],
  ['recovery', 0, RECOVERY_WITHOUT_CUT],
  ['copies', 1, NO_STREAM_RECORD],
  ['copies', 1, NO_COPIED_SYNONYMS],
  ['key history', 2, NO_STREAM_RECORD],
  ['key history', 2, NO_RECEIPTS],
  ['liveness', 0, NO_BLOCKING_TIMEOUT],
  // Few seeds let a sync of the AOF fail under the policy `everysec`.
  ['liveness', 608, NO_RENEWAL],
  ['leaks', 0, KEPT_CLIENT_RECORD],
  ['refusal', 0, HSET_ALWAYS_REFUSED],
  ['refusal', 4, WATCH_ALWAYS_BROKEN],
  ['disconnection', 52, PUSH_DISCONNECTS],
  ['WATCH', 4, WATCH_NEVER_BROKEN],
  ['WAIT', 5, WAIT_WITHOUT_ACK],
  ['snapshot', 4, STRING_NOT_PRESERVED],
  ['replica', 13, REPLICA_FORGETS],
  ['isolation', 4, READS_IGNORE_HOLDER],
  ['WATCH', 4, WATCH_CHECKED_BEFORE_LATCHES],
  ['allocation', 0, EXIT_INSTEAD_OF_OOM],
  ['prefix', 93, REPLICA_LAGS_IN_QUEUES],
  ['WAITAOF', 1, WAITAOF_WITHOUT_SYNC],
  ['WAITAOF', 1, REPLICA_ACKS_WITHOUT_SYNC],
  ['promotion', 889, FORCED_PROMOTION_FORGETS],
  ['time series', 120, DECRBY_ADDS],
  ['operation', 12, UNCOUNTED_SAVE],
  ['saved file', 14, SAVE_WITHOUT_KEYS],
  ['log line', 13, NO_PARTIAL_SYNC],
  ['expiry', 12, NO_ACTIVE_EXPIRY],
  ['memory', 0, GARBAGE_IN_REPLAYS],
  ['memory', 0, GARBAGE_IN_SNAPSHOTS],
  ['memory', 0, GARBAGE_OF_CLIENTS],
])('the oracle "%s" finds fault %#', async (oracle, first, plant) => {
  expect((await firstFailure(plant, first, oracle)).failure?.oracle).toBe(oracle);
});

test.runIf(referenceServer('redis-8.8'))('the replay on Redis finds a handler that agrees with itself', async () => {
  expect((await firstFailure(PUSH_COUNTS_WRONGLY, 4, 'Redis')).failure?.text).toMatch(/PUSHX? replies/);
});

// Every 80th seed has the same companion.
test.each([
  ['ACL', 0, RULES_IGNORED_IN_SCRIPTS],
  ['ACL', 0, RULES_IGNORED_IN_EXEC],
  ['ACL', 0, RULES_DENY_TOO_MUCH],
  ['feed', 8, FEED_OMITS_CHANGES],
  ['backup', 16, RESTORE_PASSES_ITS_TIME],
  ['backup', 16, ARCHIVE_NOT_SYNCED],
  ['backup', 24, BACKUP_NOT_SYNCED],
  ['key history', 32, JOINED_CALL_RESENT],
  ['joined', 32, JOINED_CALL_GIVEN_UP],
  ['observer', 44, MONITOR_MISSES_COMMANDS],
])('the oracle "%s" finds fault %# of a companion', async (oracle, first, plant) => {
  expect((await firstFailure(plant, first, oracle, 0, 80)).failure?.oracle).toBe(oracle);
});

test('the twin finds its fault, which shrinks to one request', async () => {
  const { history } = await firstFailure(MSET_WITHOUT_WRITING, 0, 'twin', 120);
  expect(history.match(/client \d +sends/g)).toHaveLength(1);
});
