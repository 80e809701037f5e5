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
  /** Starts the snapshot thread ahead of an expected `save`. */
  | { kind: 'prepare' }
  | { kind: 'save'; path: string; isUrgent: boolean };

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
  /**
   * The log entry at `position` in the ApplyRequest cannot be applied. `offset` and `message` are copied from the
   * BadEntryError.
   */
  failed?: { position: number; offset: number; message: string };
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
  /** Gives worker 0 the port on which ApplyRequests arrive. */
  | { kind: 'apply-from'; port: MessagePort }
  /** The worker answers with `region-stepped`. */
  | { kind: 'region-step'; step: RegionStep; shards: ShardRange };
