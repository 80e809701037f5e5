/**
 * Real defects from this repository's history, which measure how much the simulator finds. Each entry undoes one fix in
 * the current sources. Plant one entry at a time, with all of its plants.
 *
 * The defects were chosen independently of the simulator's generators. Do not write a scenario for an entry, and do not
 * replace an entry because the simulator misses it: either would invalidate the measurement.
 */
import type { Plant } from '../../support/planted-server.ts';

/** `commit` is the abbreviated hash of the fix, and `summary` states the trigger and the symptom. */
export const PAST_DEFECTS: Record<string, { commit: string; summary: string; plants: Plant[] }> = {
  // ---- connections and blocking commands

  'pop-after-disconnect': {
    commit: '3ea8bc87',
    summary: 'A blocking pop that is buffered behind a waiting command takes an element for a client that has left.',
    plants: [
      {
        file: 'src/server/net/connection.ts',
        text: 'if (ran === 0 && this.inputEnded && this.endsBefore(pipeline.commands[i])) return end;',
        replacement: '',
      },
    ],
  },
  'paused-client-outlives-disconnect': {
    commit: '8e50f29b',
    summary: 'A client that leaves during CLIENT PAUSE keeps its slot, and its pop later runs and loses the element.',
    plants: [
      {
        file: 'src/engine/api/session/session.ts',
        text: 'this.wasPostponed = isPostponed;',
        replacement: '',
      },
    ],
  },
  'late-reply-without-memory': {
    commit: '6372a3b8',
    summary: 'The process exits if the system refuses the memory for the reply to a client that was blocked.',
    plants: [
      {
        file: 'src/engine/dispatch/waiting/blocked-clients.ts',
        text: 'reply.truncate(1);',
        replacement: 'throw error;',
      },
    ],
  },

  // ---- commands, transactions and scripts

  'repeated-hash-field': {
    commit: 'a8cbe9b7',
    summary: 'After 2^31 new hashes, an HSET that creates a hash and repeats a field stores that field twice.',
    plants: [
      {
        file: 'src/storage/types/hashes/hash-value.ts',
        text: 'new Float64Array(FILTER_SLOTS)',
        replacement: 'new Int32Array(FILTER_SLOTS)',
      },
    ],
  },
  'script-stopped-halfway': {
    commit: '27b51fe4',
    summary: 'If the server starts to reject writes between two writes of a script, only the first write is kept.',
    plants: [
      {
        file: 'src/engine/dispatch/atomic/scripts.ts',
        text: 'if (this.wrote) return null;',
        replacement: '',
      },
      {
        file: 'src/engine/dispatch/atomic/scripts.ts',
        text: '(called.ignoresMemory ? FLAG.write :',
        replacement: '(called.ignoresMemory || this.wrote ? FLAG.write :',
      },
      {
        file: 'src/engine/dispatch/atomic/scripts.ts',
        text: 'return this.admission ?? this.currentFacts;',
        replacement: 'return this.currentFacts;',
      },
    ],
  },
  'exec-crosses-memory-limit': {
    commit: '27b51fe4',
    summary: 'An EXEC that crosses maxmemory or a memory rule keeps its first writes and rejects the remaining writes.',
    plants: [
      {
        file: 'src/engine/dispatch/memory/write-reservation.ts',
        text: 'isAdmitted || this.isInQueuedExec',
        replacement: 'isAdmitted',
      },
    ],
  },
  'negative-watch-handle': {
    commit: '7e8e91f7',
    summary: 'A watch in segment 32 or above is missing from its session, so it leaks and EXEC omits its shard.',
    plants: [
      {
        file: 'src/engine/dispatch/atomic/watches.ts',
        text: 'if (watch === null || watch === 0) {',
        replacement: 'if (watch === null || watch <= 0) {',
      },
      {
        file: 'src/engine/dispatch/atomic/watches.ts',
        text: 'return watch === null;',
        replacement: 'return watch !== 0;',
      },
    ],
  },
  'stepped-copy-never-finishes': {
    commit: '9a4f6c67',
    summary: 'A cross-shard RENAME or COPY of a large value never finishes while repeated pauses cancel its copy.',
    plants: [
      {
        file: 'src/engine/dispatch/waiting/stepped-copy.ts',
        text: 'restarts + Number(hasTurn)',
        replacement: '0',
      },
    ],
  },

  // ---- persistence

  'move-ignores-target-rule': {
    commit: '51ccfd97',
    summary: 'MOVE with REPLACE between databases with different durability rules loses or revives a key at a restart.',
    plants: [
      {
        file: 'src/engine/api/records/durability-filter.ts',
        text: 'target >= 0 && this.replacesMove(other!.key, args, ks, db, target)',
        replacement: 'false',
      },
    ],
  },
  'rdb-reader-rewinds': {
    commit: '0d140215',
    summary: 'A valid RDB file is refused as damaged if the read buffer is refilled at the length of a JSON document.',
    plants: [
      {
        file: 'src/storage/types/encodings/rdb-reader.ts',
        text: '*stringInParts(bufferFor: (bytes: number) => Buffer): Generator<void> {',
        replacement: `*stringInParts(bufferFor: (bytes: number) => Buffer): Generator<void> {
          const begin = this.pos;`,
      },
      {
        file: 'src/storage/types/encodings/rdb-reader.ts',
        text: 'return isPacked ? this.packedString(stored, length) : this.plainString(length);',
        replacement: '{ this.pos = begin; return this.string(); }',
      },
    ],
  },
  'unfinished-rewrite-leaks-increments': {
    commit: 'd27cc9cd',
    summary: 'The increments that a failed or interrupted rewrite leaves are not counted, so no rewrite removes them.',
    plants: [
      {
        file: 'src/server/persistence/saving.ts',
        text: ' + saves[SAVE.closedIncrementBytes]',
        replacement: '',
      },
      {
        file: 'src/engine/stats/info.ts',
        text: ' + saves[SAVE.closedIncrementBytes]',
        replacement: '',
      },
    ],
  },

  // ---- replication

  'gap-in-master-stream': {
    commit: '407d3a28',
    summary: 'A replica that gets no memory for its input drops those bytes, and parses the rest as commands.',
    plants: [
      {
        file: 'src/features/replication/replica/master-socket.ts',
        text: 'events.outOfMemory();',
        replacement: 'this.input.drop(); events.received(); return true;',
      },
    ],
  },

  // ---- Raft

  'pop-for-unreachable-member': {
    commit: '57bad8cd',
    summary: 'The leader pops elements for the blocked clients of a follower that has died silently, and loses them.',
    plants: [
      {
        file: 'src/features/raft/proxy/command-relay.ts',
        text: 'this.refuseAbsentMembers();',
        replacement: '{}',
      },
    ],
  },
  'resend-for-departed-client': {
    commit: '26775700',
    summary: 'After a lost leader, the write of a client that has left is resent, and overwrites a newer value.',
    plants: [
      {
        file: 'src/features/raft/proxy/leader-requests.ts',
        text: 'if (this.isWithoutLeader) this.cancelIfAbandoned();',
        replacement: '',
      },
      {
        file: 'src/features/raft/proxy/output-recovery.ts',
        text: 'if (this.isAbandoned()) return this.disconnect();',
        replacement: '',
      },
      {
        file: 'src/features/raft/proxy/relayed-client.ts',
        text: 'hasLostLeader || isPostponed(',
        replacement: 'isPostponed(',
      },
    ],
  },
  'fatal-request-resent': {
    commit: 'ed7f4f1e',
    summary: 'A script that writes and then loops is resent until three leaders are stuck in it.',
    plants: [
      {
        file: 'src/features/raft/failover/fatal-requests.ts',
        text: 'raft.node.read()?.fatalTags?.includes(tag) === true',
        replacement: 'false',
      },
      {
        file: 'src/features/raft/proxy/leader-requests.ts',
        text: 'const twiceEnd = loss === null || loss.wasBlocked || wasBlocked ? 0 : Math.min(loss.end, end);',
        replacement: `const count = loss === null || loss.wasBlocked || wasBlocked ? 1 : loss.count + 1;
          const twiceEnd = count < 3 ? 0 : Math.min(loss.end, end);`,
      },
      {
        file: 'src/features/raft/proxy/leader-requests.ts',
        text: 'wasBlocked, end, twiceEnd };',
        replacement: 'wasBlocked, end, twiceEnd, count };',
      },
    ],
  },
  'removed-member-keeps-waiters': {
    commit: '002ea054',
    summary: 'The clients of a member that was removed from its group wait for a leader forever.',
    plants: [
      {
        file: 'src/features/raft/proxy/command-relay.ts',
        text: 'if (this.clients.size > 0) this.closeWaitersIfRemoved();',
        replacement: '',
      },
    ],
  },
  'follower-queues-new-events': {
    commit: '719b6c6a',
    summary: 'A follower accumulates a keyspace event for each new key, and later publishes them as duplicates.',
    plants: [
      {
        file: 'src/engine/api/operation-context.ts',
        text: 'if (this.placement?.follows(ks.shard) || this.placement?.isLoading(ks.shard)) return;',
        replacement: '',
      },
    ],
  },

  // ---- cluster mode

  'sharded-message-after-failover': {
    commit: '2d6247cc',
    summary: 'Right after a failover, SPUBLISH at the new master misses the subscribers on the rest of its group.',
    plants: [
      {
        file: 'src/features/cluster/bus/bus-core.ts',
        text: 'node.head.groupId === groupId',
        replacement: '[state.myself.head, ...state.replicasOf(state.myself.head)].includes(node)',
      },
    ],
  },
  'open-slot-confirmed-on-other-shards': {
    commit: '3e637d3a',
    summary: 'An EXEC or script on a migrating slot uses and overwrites the time of shards that it has not latched.',
    plants: [
      {
        file: 'src/engine/dispatch/run/compound-operation.ts',
        text: 'executor.router.selectShards(wanted);',
        replacement: '',
      },
      {
        file: 'src/engine/dispatch/run/compound-operation.ts',
        text: 'this.gateBits = gateBits;',
        replacement: 'this.gateBits = gateBits; executor.router.selectShards(wanted);',
      },
    ],
  },
  'slot-migration-without-memory': {
    commit: '407d3a28',
    summary: 'The source of a slot migration exits if the system refuses a buffer for the changes to the slots.',
    plants: [
      {
        file: 'src/features/cluster/slot-migration/slot-changes.ts',
        text: 'if (!isAllocationFailure(error)) throw error;',
        replacement: 'throw error;',
      },
      {
        file: 'src/features/cluster/slot-migration/migration-job.ts',
        text: ' || isAllocationFailure(error)',
        replacement: '',
      },
    ],
  },

  // ---- JSON and search

  'json-mset-without-memory': {
    commit: 'd6629d92',
    summary: 'The process exits if JSON.MSET is refused a buffer after it has allocated an earlier document.',
    plants: [
      {
        file: 'src/features/json/commands/set-many.ts',
        text: 'throw isAllocationFailure(error) ? new JsonError(ERR.NO_BUFFER) : error;',
        replacement: 'throw error;',
      },
    ],
  },
  'indexing-without-memory': {
    commit: '5d763fc4',
    summary: 'The process exits if the system refuses a buffer while an index reads a key.',
    plants: [
      {
        file: 'src/features/search/index/index-part.ts',
        text: 'if (isAllocationFailure(error)) return null;',
        replacement: '',
      },
    ],
  },
  'index-serial-wraps': {
    commit: '66b6a7c7',
    summary: 'An index that is created after 2^31 earlier partitions of a shard silently misses all writes.',
    plants: [
      {
        file: 'src/features/search/index/index-part.ts',
        text: 'this.serial = tools.double(block, PART_F64.serial);',
        replacement: 'this.serial = tools.double(block, PART_F64.serial) | 0;',
      },
    ],
  },

  // ---- the library

  'abort-loses-popped-element': {
    commit: 'e1a34ccb',
    summary: 'An aborted call of db.async rejects although its pop has already run, so the element is lost.',
    plants: [
      {
        file: 'src/embedded/db/db-connection.ts',
        text: '(needsOutcome ? this.cancel(reason) : this.end(reason))',
        replacement: 'this.end(reason)',
      },
    ],
  },
  'abort-rejects-dequeued-call': {
    commit: '740ed97b',
    summary: 'A call of db.async that was queued and has since run rejects at a late abort, so its result is lost.',
    plants: [
      {
        file: 'src/embedded/db/connection-pool.ts',
        text: 'this.queue.shift()!.detach();',
        replacement: 'this.queue.shift();',
      },
    ],
  },
};
