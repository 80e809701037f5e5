/**
 * The constants of the source that select the paths for large data, and the tiny values that they may get in a run.
 * source-hooks.ts makes them variables while the simulator loads them, so the product keeps its constants.
 */
import type { SeededChoice } from '../../e2e/differential/seeded-choice.ts';

/** By file below `src`, without its extension. */
export const THRESHOLDS: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  'engine/api/budget': { WORK_PER_STEP: 64 },
  'engine/api/long-records': { MIN_LONG_BYTES: 2048 },
  'engine/api/records/stream-sink': { COPIED_BYTES: 512 },
  'engine/api/records/value-record': { MAX_PAYLOAD_BYTES: 1024 },
  'engine/dispatch/maintenance/active-defrag': { STEP_BYTES: 1024 },
  'engine/dispatch/memory/large-writes': { MIN_HUGE_VALUE_BYTES: 65_536 },
  'engine/dispatch/modes/old-copies': { LARGE_BYTES: 256 },
  'engine/dispatch/waiting/stepped-copy': { MIN_STEPPED_BYTES: 256, MIN_PARTS_BYTES: 1024, MAX_UNWRITTEN_BYTES: 1024 },
  'commands/hashes/hash-access': { MAX_EXPIRED_FIELDS: 1 },
  'commands/sets/set-random': { MEMBERS_PER_RECORD: 2 },
  'commands/streams/stream-effects': { IDS_PER_RECORD: 2 },
  'features/cluster/slot-migration/slot-changes': { TURN_BYTES: 256 },
  'features/cluster/slot-migration/slot-snapshot': { PIPE_BYTES: 1024 },
  'features/json/text/check-text': { BYTES_PER_STEP: 64 },
  'features/search/index/key-reader': { LONG_VALUE_BYTES: 64 },
  'features/search/query/find-hits': { LOADED_BYTES_PER_STEP: 64, SORTED_PER_STEP: 2 },
  'features/migrate/key-dump': { STEP_BYTES: 64 },
  'features/migrate/key-moves': { LOCKS_PER_STEP: 1 },
  'features/raft/long-work': { SLICE_BYTES: 512 },
  'features/raft/node/node-stores': { MAX_SEGMENT_BYTES: 8192, SMALL_SEGMENT_BYTES: 4096 },
  'features/raft/node/thread-disk': { SHORT_WRITE_BYTES: 256 },
  'features/raft/proxy/leader-tunnel': { OUTPUT_PAUSE_BYTES: 512, MAX_UNSENT_REQUEST_BYTES: 256 },
  'features/raft/failover/receipt-writer': { MAX_RUNS: 2 },
  'features/replication/master/full-sync': { PIPE_BYTES: 1024 },
  'features/replication/master/replica-feed': { CHUNK_BYTES: 256 },
  'features/replication/replica/master-commands': { MIN_PARALLEL_STREAK: 1 },
  'features/replication/replica/master-socket': { MAX_WAITING_BYTES: 1024 },
  'features/replication/replica/parallel-apply': { MIN_BYTES_PER_WORKER: 16 },
  'features/vectors/graph-layout': { MIN_GRAPH_ROWS: 16 },
  'resp/reply-writer': { FIRST_BYTES: 256, KEPT_BYTES: 512, WORTH_KEEPING_BYTES: 64 },
  'server/net/connection': { READ_AHEAD_BYTES: 256 },
  'server/net/outbox': { LONG_OUTPUT_BYTES: 256, MAX_STAGED_BYTES: 1024 },
  'server/net/outgoing/resp-link': { WRITE_BYTES: 256 },
  'server/persistence/snapshots': { LARGE_BYTES: 1024, BYTES_PER_HELPER: 4096 },
  'storage/files/rdb/rdb-file-writer': { BYTES_PER_SYNC: 512 },
  'storage/files/rdb/rdb-output': { PIECE_BYTES: 128 },
  'storage/files/restore-output': { PIECE_BYTES: 128 },
  'storage/journal/commit-log': { MAX_COMMIT_BYTES: 2048, COMMIT_LOG_BYTES: 8192 },
  'storage/keyspace/dropped-tables': { BUCKETS_PER_STEP: 2 },
  'storage/keyspace/rdb/payload-build': { LONG_PAYLOAD_BYTES: 64, CHECKED_BYTES_PER_STEP: 64, READ_BYTES_PER_STEP: 64 },
  'storage/keyspace/rdb/value-parts': { MIN_PART_BYTES: 256, MAX_PART_BYTES: 1024 },
  'storage/keyspace/value-copy': { BYTES_PER_STEP: 256 },
};

/** The functions that assign the variables, by `<file> <name>`. `undefined` restores the product's value. */
const setters = new Map<string, (value: number | undefined) => void>();
/** The values that were last applied. A module may be loaded only later. */
let applied: Readonly<Record<string, number>> = {};

/** Each rewritten module calls this for each of its thresholds. */
export function registerThreshold(name: string, set: (value: number | undefined) => void): void {
  setters.set(name, set);
  set(applied[name]);
}

export function applyThresholds(values: Readonly<Record<string, number>>): void {
  applied = values;
  for (const [name, set] of setters) set(values[name]);
}

/** The thresholds of a file are lowered together, because they may depend on each other. */
export function drawThresholds(choice: SeededChoice): Record<string, number> {
  const share = choice.one([0.5, 1]);
  const files = Object.entries(THRESHOLDS).filter(() => choice.chance(share));
  return Object.fromEntries(
    files.flatMap(([file, values]) => Object.entries(values).map(([name, value]) => [`${file} ${name}`, value])),
  );
}
