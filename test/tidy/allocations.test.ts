import { expect, test } from 'vitest';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import { uncheckedAllocations } from './allocations.ts';
import { projectSources } from './house-rules.ts';

/** The number of unchecked allocations that a file may have, grouped by the reason. */
const EXCEPTIONS: Readonly<Record<string, number>> = {
  // These are views of existing memory.
  'native-free-shm/memory/pool-segments.ts': 1,
  'src/env/io-uring.ts': 3,
  'src/features/raft/raft-memory.ts': 1,
  'src/storage/keyspace/keyspace.ts': 1,
  // The size is a constant or comes from the configuration, not from a client.
  'native-free-shm/sync/latch-queue.ts': 1,
  'src/engine/acl/selector.ts': 1,
  'src/engine/api/spec/name-table.ts': 2,
  'src/engine/dispatch/pipeline/pipeline-reader.ts': 1,
  'src/env/files.ts': 1,
  'src/features/cluster/bus/heartbeat-codec.ts': 1,
  'src/features/raft/data/data-replies.ts': 1,
  'src/features/raft/message-codec.ts': 1,
  'src/features/raft/peers/snapshot-transfer.ts': 1,
  'src/features/raft/store/vote-file.ts': 1,
  'src/resp/reply-writer.ts': 1,
  'src/server/threads/periodic-tasks.ts': 1,
  'src/storage/files/rdb/rdb-check.ts': 1,
  'src/storage/files/rdb/rdb-file-reader.ts': 1,
  'src/storage/files/redis-guard.ts': 1,
  'src/storage/files/replay.ts': 1,
  'src/storage/keyspace/prefetcher.ts': 2,
  'src/storage/keyspace/undoable-words.ts': 1,
  'src/storage/shard/latch-set.ts': 1,
  // A limit keeps the size small: one read, frame, message, name or hash bucket.
  'native-free-shm/tables/bucket-chains.ts': 1,
  'src/embedded/join/ipc-messages.ts': 1,
  'src/engine/dispatch/modes/once-record.ts': 1,
  'src/engine/scripting/recent-names.ts': 1,
  'src/env/tls/openssl.ts': 2,
  'src/features/raft/node/waiting-ports.ts': 1,
  'src/features/raft/peers/frame-socket.ts': 1,
  'src/features/sketches/sketch.ts': 1,
  'src/resp/inline-request.ts': 1,
  'src/server/net/node-internals/tls-reading.ts': 1,
  'src/server/net/node-transport.ts': 1,
  'src/server/net/output-queue.ts': 1,
  'src/server/net/tls/ssl-handshake.ts': 1,
  'src/server/net/tls/ssl-socket.ts': 4,
  'src/server/net/uring/uring-queue.ts': 2,
  'src/storage/files/commit-log-file.ts': 1,
  'src/storage/files/flush-log-file.ts': 3,
  'src/storage/journal/log-blocks.ts': 1,
  'src/storage/keyspace/rdb/rdb-stream-reader.ts': 1,
  'src/storage/keyspace/slot-index.ts': 1,
  'src/storage/types/sets/set-value.ts': 1,
  'src/storage/types/sorted-sets/sorted-set-list.ts': 1,
  // The size is one vector of at most MAX_DIMENSIONS numbers, or two bits for each stored vector.
  'src/features/vector-sets/redis-sets.ts': 1,
  'src/features/vector-sets/set-access.ts': 1,
  'src/features/vector-sets/stored-vector.ts': 2,
  'src/features/vector-sets/vector-sets.ts': 1,
  'src/features/vectors/distances.ts': 3,
  'src/features/vectors/layer-search.ts': 1,
  'src/features/vectors/row-distances.ts': 1,
  'src/features/vectors/row-writer.ts': 1,
  'src/features/vectors/vector-scan.ts': 4,
  // The buffer is a copy of strings that are already on the heap.
  'src/config/settings-store.ts': 1,
  'src/engine/acl/users.ts': 1,
  'src/features/raft/proxy/relayed-invalidations.ts': 1,
  // `canAllocateBuffers` is checked first, either in this file or by the code that produces the bytes.
  'native-free-shm/sync/ring.ts': 1,
  'src/engine/dispatch/rings/ring-transport.ts': 2,
  'src/engine/pubsub/event-log.ts': 1,
  'src/engine/pubsub/monitor-lines.ts': 1,
  'src/features/cluster/bus-messages.ts': 2,
  'src/features/cluster/bus/packet-codec.ts': 1,
  'src/resp/args.ts': 2,
  'src/server/net/outbox.ts': 2,
  'src/server/net/unparsed-input.ts': 2,
  // The allocation happens during loading, and the server cannot start without the memory.
  'src/server/persistence/loading/recorded-scripts.ts': 1,
  // It is too late to reject the operation, so a check would only terminate the server sooner (rule "refuse or exit").
  'native-free-shm/snapshots/undo-log.ts': 10,
  'src/engine/api/records/dialect-records.ts': 1,
  'src/engine/api/records/durability-filter.ts': 3,
  'src/engine/api/records/modified-keys.ts': 1,
  'src/engine/api/records/staged-records.ts': 1,
  'src/engine/api/session/hot-keys.ts': 1,
  'src/engine/dispatch/atomic/transactions.ts': 2,
  'src/engine/dispatch/account/command-timing.ts': 1,
  'src/engine/dispatch/maintenance/key-sampler.ts': 1,
  'src/engine/dispatch/maintenance/evictor.ts': 1,
  'src/engine/dispatch/reply/reply-dependencies.ts': 2,
  'src/engine/pubsub/tracking-clients.ts': 2,
  'src/engine/scripting/script-sources.ts': 1,
  'src/features/raft/data/data-link.ts': 1,
  'src/features/raft/data/quorum-waits.ts': 1,
  'src/features/raft/entry-cutter.ts': 2,
  'src/features/raft/node/thread-disk.ts': 1,
  'src/features/raft/store/log-scan.ts': 1,
  'src/features/raft/store/segment-log.ts': 1,
  'src/features/search/index/index-part.ts': 1,
  'src/features/search/index/term-counts.ts': 3,
  'src/storage/types/streams/pending-by-time.ts': 2,
  'src/storage/types/streams/stream-id-list.ts': 1,
  // Known gap: the library copies the requests of the host application, and their replies.
  'src/embedded/adapters/connection-stream.ts': 1,
  'src/embedded/adapters/pipe-links.ts': 1,
  'src/embedded/attach/served-thread.ts': 1,
  'src/embedded/db/local-runner.ts': 1,
  'src/embedded/join/channel-socket.ts': 1,
  'src/embedded/join/exactly-once-sender.ts': 3,
  'src/embedded/join/outgoing.ts': 1,
};

const found = new Map(projectSources(PROJECT_DIRECTORY).map((source) => [source.path, uncheckedAllocations(source)]));

test('allocations of variable size use newBuffer, newPooledBuffer, newArray, joinBuffers or copyOf', () => {
  expect([...found].flatMap(([path, calls]) => (calls.length > (EXCEPTIONS[path] ?? 0) ? calls : []))).toEqual([]);
});

test('every exception is still needed', () => {
  expect(Object.entries(EXCEPTIONS).filter(([path, count]) => (found.get(path)?.length ?? 0) < count)).toEqual([]);
});

test.each([
  ['Buffer.allocUnsafe(Math.max(FIRST_BYTES, end - start))', 1],
  ['Buffer.alloc(size, 1)', 1],
  ['Buffer.concat(parts)', 1],
  ['Buffer.from(buf.subarray(start, end))', 1],
  ['new Int32Array(\n  args.count,\n)', 1],
  ['new Uint8Array(new ArrayBuffer(bytes))', 1],
  ['Buffer.alloc(Math.min(size, MAX_BYTES))', 0],
  ['new Float64Array(2 * ctx.shards)', 0],
  ['new Int32Array(memory.control)', 0],
  ['newArray(Int32Array, args.count)', 0],
])('%j has %i unchecked allocations', (text, count) => {
  expect(uncheckedAllocations({ path: 'src/commands/a.ts', text })).toHaveLength(count);
});
