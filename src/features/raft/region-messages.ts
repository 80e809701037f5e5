/**
 * The requests that the Raft thread sends to the acceptor and to worker 0, and that the acceptor sends to the workers
 * on its behalf.
 */
import type { MessagePort } from 'node:worker_threads';
import type { ShardRange } from '../../storage/shard/shard-range.ts';

/** The Raft thread's ends of its channels to the acceptor and to worker 0. */
export interface DataPorts {
  acceptor: MessagePort;
  worker: MessagePort;
}

/** A task for the acceptor. RegionData describes the kinds. */
export type RegionTask =
  | { kind: 'open' | 'lead' | 'pause' | 'resume' | 'depose' }
  /** Publishes RegionStatus.isGroupFull to the workers. */
  | { kind: 'space'; isGroupFull: boolean }
  | { kind: 'load'; path: string | null }
  /** A log entry has failed to apply: empties the shards and leaves them in the mode `loading`. */
  | { kind: 'discard' }
  /** Fails if a new region must not begin at the shard `first`. */
  | { kind: 'check-split'; first: number }
  /** Starts the snapshot thread ahead of an expected `save`. */
  | { kind: 'prepare' }
  | { kind: 'save'; path: string; isUrgent: boolean }
  /** Passes a message on to all workers. */
  | { kind: 'broadcast'; message: LogReport };

/** The committed receipts of one relay link. */
export interface ReceiptBatch {
  readonly link: string;
  /** The number of the last reply that the receipts cover. */
  readonly last: number;
  /** The concatenated records. */
  readonly records: Uint8Array;
}

/** What the Raft thread has learned from a region's committed log entries (failover/README.md). */
export type LogReport =
  /**
   * New receipts for this node's relay links. All receipts of terms before `term` have now been reported. `hasGap` is
   * true if a snapshot has replaced log entries that may have contained some.
   */
  | { kind: 'receipts'; region: number; term: number; hasGap: boolean; batches: ReceiptBatch[] }
  /**
   * The outcome of the writes that were uncommitted when this node was deposed. `ends` has, for each shard from
   * `firstShard` on, the journal position up to which they were committed after all. It is empty if none was, and null
   * if that is unknown.
   */
  | { kind: 'deposal-outcome'; firstShard: number; ends: number[] | null };

export interface RegionRequest {
  id: number;
  region: number;
  shards: ShardRange;
}

/** A request to worker 0 to apply log entries: their concatenated payloads, and the end offset of each payload. */
export interface ApplyRequest extends RegionRequest {
  bytes: ArrayBuffer;
  ends: number[];
}

export interface RegionOutcome {
  errorText?: string;
  needsRebuild?: boolean;
  /** The log entry at `position` in the ApplyRequest cannot be applied. The other fields are the BadEntryError's. */
  failed?: { position: number; offset: number; message: string; lacksMemory: boolean };
  /**
   * A snapshot has started at these journal heads of the region's shards. A second outcome follows when it finishes.
   */
  heads?: number[];
}

/**
 * A worker's step in a mode change. `flush` finishes the running batches. `fail` ends all waits of replies and blocked
 * clients for the shards. `empty` removes the shards' keys, and is sent only to worker 0.
 */
export type RegionStep = 'flush' | 'fail' | 'empty';

export type RegionToWorker =
  | LogReport
  /** Gives worker 0 the port on which ApplyRequests arrive. */
  | { kind: 'apply-from'; port: MessagePort }
  /** The worker answers with `region-stepped`. */
  | { kind: 'region-step'; step: RegionStep; shards: ShardRange };
