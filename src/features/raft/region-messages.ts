/** What the Raft thread asks of the acceptor and of worker 0, and what the acceptor asks of the workers for it. */
import type { MessagePort } from 'node:worker_threads';
import type { ShardRange } from '../../storage/shard/shard-range.ts';

/** The Raft thread's ends. */
export interface DataPorts {
  acceptor: MessagePort;
  worker: MessagePort;
}

/** For the acceptor. RegionData describes them. */
export type RegionTask =
  | { kind: 'open' | 'lead' | 'pause' | 'resume' | 'depose' }
  | { kind: 'load'; path: string | null }
  /** A round has failed: the shards are emptied, and stay in the mode `loading`. */
  | { kind: 'discard' }
  /** A `save` will come. */
  | { kind: 'prepare' }
  | { kind: 'save'; path: string };

export interface RegionOrder {
  id: number;
  region: number;
  shards: ShardRange;
}

/** For worker 0: rounds one after the other, and where each ends. */
export interface ApplyOrder extends RegionOrder {
  bytes: ArrayBuffer;
  ends: number[];
}

export interface RegionOutcome {
  errorText?: string;
  needsRebuild?: boolean;
  /** The round at this position of an ApplyOrder cannot be applied. `offset` and `message` are those of BadRoundError. */
  failed?: { position: number; offset: number; message: string };
  /** A snapshot has begun at these heads of the region's shards. A second outcome follows. */
  heads?: number[];
}

/** `flush`: end the running batches. `fail`: fail all that waits for the shards. `empty`, for worker 0: remove their keys. */
export type RegionStep = 'flush' | 'fail' | 'empty';

export type RegionToWorker =
  /** For worker 0: ApplyOrder comes by this port. */
  | { kind: 'apply-from'; port: MessagePort }
  /** Answer: `region-stepped`. */
  | { kind: 'region-step'; step: RegionStep; shards: ShardRange };
