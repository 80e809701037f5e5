/** What a data handler sees of the running operation. OperationContext implements and documents the members. */
import type { OperationContext } from './operation-context.ts';
import type { RecordingOperation } from './records/records.ts';

type Lookups = 'findRead' | 'findPeek' | 'findWrite' | 'findWriteIn' | 'space' | 'spaceOf' | 'hashOf' | 'readView';
type Shards = 'shards' | 'shardOfSlot' | 'shardOfKey' | 'isCrossShard' | 'placement' | 'splitsBySlot' | 'hasRegions';
type Changes = 'countChanges' | 'dirty' | 'flush' | 'versions' | Signals;
type Signals = 'signalModified' | 'signalFlushAll' | 'signalSwap' | 'signalKeyLocks';
type Effects = 'isRecorded' | 'effect' | 'effectIn' | 'effectInAll' | 'effectDelete' | 'effectValue';
type OwnRecord = 'hasExplicitEffects' | 'replaceRecord';
type Limits = 'budget' | 'reserve' | 'large' | 'maxBulkBytes' | 'memoryRules';
type Caller = 'session' | 'origin' | 'inScript' | 'noTouch' | 'isAtNode' | 'reply';
type Environment = 'settings' | 'random32' | 'expiryMs' | 'usedMs' | 'skipsChecksums';

/**
 * Provides a data handler with key lookups, the current time and effect recording. It is valid only during an
 * operation, while `commandShards` are latched. A handler can assign only the result of a lookup: `ks` and `entry`.
 */
export interface CommandContext
  extends RecordingOperation,
    Pick<OperationContext, 'entry'>,
    Readonly<
      Pick<OperationContext, Lookups | Shards | Changes | Effects | OwnRecord | Limits | Caller | Environment>
    > {}
