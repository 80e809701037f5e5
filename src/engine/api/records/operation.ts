/**
 * The view of the running operation that OperationContext's components use. OperationContext implements it and
 * documents the members. It is valid only while the latches of the shards in `commandShards` are held.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { ReadonlyShardList } from '../../../storage/shard/shard-list.ts';
import type { ReadTracking } from '../../pubsub/read-tracking.ts';
import type { ScriptRuntime } from '../../scripting/script-runtime.ts';
import type { DurabilityRules } from '../rules/durability-rules.ts';
import type { KeyChanges } from './key-changes.ts';

export interface Operation {
  // ---- shards
  readonly spaces: readonly Keyspace[];
  readonly commandShards: ReadonlyShardList;
  readonly headerTimes: readonly Float64Array[];
  mayUse(shard: number): boolean;
  leads(shard: number): boolean;

  // ---- time
  readonly nowMs: number;
  readonly usedMs: number;
  readonly monotonicMs: number;
  readonly epoch: number;

  // ---- the running command and its keys
  readonly args: Args;
  readonly db: number;
  readonly hashes: Int32Array;
  readonly shardOfArg: Int32Array;
  ks: Keyspace;
  readonly writes: boolean;
  readonly isCompound: boolean;
  readonly isRecord: boolean;
  readonly mayBlock: boolean;
  readonly servesWaiter: boolean;
  readonly owesHistory: boolean;
  isExpired(ks: Keyspace, h: Handle): boolean;
  isHidden(ks: Keyspace, h: Handle): boolean;

  // ---- environment
  readonly process: Int32Array;
  readonly counters: Float64Array;
  readonly listening: number;
  readonly rules: DurabilityRules | null;
  readonly changes: KeyChanges | null;
  readonly reads: ReadTracking | null;
  readonly scripting: ScriptRuntime | null;
}
