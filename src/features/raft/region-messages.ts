/** What the Raft thread asks of the acceptor and of worker 0, and what the acceptor asks of the workers for it. */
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
  /** Tells the workers the `isGroupFull` of RegionStatus. */
  | { kind: 'space'; isGroupFull: boolean }
  | { kind: 'load'; path: string | null }
  /** A log entry has failed: the shards are emptied, and stay in the mode `loading`. */
  | { kind: 'discard' }
  /** Announces that a `save` will come. */
  | { kind: 'prepare' }
  | { kind: 'save'; path: string; isUrgent: boolean };

export interface RegionRequest {
  id: number;
  region: number;
  shards: ShardRange;
}

/** An order for worker 0: the concatenated bytes of log entries, and the offset at which each ends. */
export interface ApplyRequest extends RegionRequest {
  bytes: ArrayBuffer;
  ends: number[];
}

export interface RegionOutcome {
  errorText?: string;
  needsRebuild?: boolean;
  /**
   * The log entry at this position of an ApplyRequest cannot be applied. `offset` and `message` are those of
   * BadEntryError.
   */
  failed?: { position: number; offset: number; message: string };
  /** A snapshot has begun at these heads of the region's shards. A second outcome follows. */
  heads?: number[];
}

/**
 * `flush` ends the running batches. `fail` fails all that waits for the shards. `empty` removes their keys, and goes
 * only to worker 0.
 */
export type RegionStep = 'flush' | 'fail' | 'empty';

export type RegionToWorker =
  /** Gives worker 0 the port on which ApplyOrders arrive. */
  | { kind: 'apply-from'; port: MessagePort }
  /** The worker answers with `region-stepped`. */
  | { kind: 'region-step'; step: RegionStep; shards: ShardRange };
