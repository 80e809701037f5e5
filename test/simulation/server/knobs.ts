/** The places at which source-hooks.ts lets a run reach into the server, other than its thresholds. */
import type { Plant } from '../../support/planted-server.ts';

export const knobs = {
  /** The initial value of byte positions. */
  firstPosition: 0,
  /** The initial value of counters. */
  firstCount: 0,
  /** The number of a pool's first segment. From 32 on, handles are negative. */
  firstSegment: 1,
  /** The size of a journal's blocks. */
  journalBlockBytes: 256 * 1024,
  /** By how much memory may grow while there is garbage. */
  garbageLimitBytes: 0,
  /**
   * Returns true if the operating system denies the running thread a buffer, or with `isCheck` the memory for later
   * buffers. The product asks only for large ones.
   */
  refusesBuffer: (_bytes: number, _isCheck = false): boolean => false,
  /** The size of the write for which a ReplyWriter has last grown. */
  grownForBytes: 0,
  /** Returns true if the operating system denies the running thread more shared memory. */
  refusesMemory: (): boolean => false,
  /** Returns true if another thread seems to hold a latch during the running thread's first attempt to acquire it. */
  losesLatch: (): boolean => false,
};

const plant = (file: string, text: string, replacement: string): Plant => ({ file, text, replacement });
const before = (file: string, text: string, code: string): Plant => plant(file, text, `${code}; ${text}`);

/** Each replacement may use `knobs`, and must not add a line. */
export const KNOB_PLANTS: readonly Plant[] = [
  before('native-free-shm/shared-bytes.ts', 'if (performance.now() <', 'if (knobs.refusesMemory()) return false'),
  plant(
    'src/storage/journal/journal-memory.ts',
    'options.blockBytes ?? 256 * 1024',
    'options.blockBytes ?? knobs.journalBlockBytes',
  ),
  plant(
    'native-free-shm/available-memory.ts',
    'bytes >= MIN_CHECKED_BYTES && !canAllocateBuffers(bytes)',
    'knobs.refusesBuffer(bytes)',
  ),
  before(
    'native-free-shm/available-memory.ts',
    'const neededBytes =',
    'if (knobs.refusesBuffer(bytes, true)) return false',
  ),
  // In these two places, buffers grow so rarely that any use must stand for a growth.
  before('native-free-shm/available-memory.ts', 'if ((heldBytes %', 'if (addedBytes > 0) requireMemory(addedBytes)'),
  before(
    'src/server/net/unparsed-input.ts',
    'if (this.buf === null || this.end + length >',
    "if (knobs.refusesBuffer(length)) throw new RangeError('Array buffer allocation failed')",
  ),
  before('src/storage/shard/latch-set.ts', 'if (!(spins ?', 'if (spins && knobs.losesLatch()) return false'),
  before(
    'src/engine/dispatch/acquire/command-latches.ts',
    'const isFree = shares ?',
    'if (!hasWaited && knobs.losesLatch()) return this.giveUp()',
  ),
  // A sleeping save stays on the stack, so it could not pass its latch priority to a worker that blocks above it.
  plant('src/server/persistence/background-pace.ts', 'NAPS_BEFORE_PRIORITY = 32', 'NAPS_BEFORE_PRIORITY = Infinity'),
  plant('src/storage/keyspace/garbage-limit.ts', '+ GARBAGE_LIMIT_BYTES)', '+ knobs.garbageLimitBytes)'),
  plant('src/storage/keyspace/garbage-limit.ts', '>= MIN_GROWTH_BYTES', '>= knobs.garbageLimitBytes / 32'),
  before('src/resp/reply-writer.ts', 'const maxSize = this.max +', 'knobs.grownForBytes = bytes'),
  plant('native-free-shm/memory/pool-segments.ts', '[OPEN] = 1;', '[OPEN] = knobs.firstSegment;'),
  plant(
    'src/features/search/index/shard-indexes.ts',
    'this.tools.double(this.keys.root, LAST_SERIAL) + 1',
    '(this.tools.double(this.keys.root, LAST_SERIAL) || knobs.firstCount + 8) + 1',
  ),
  plant('src/storage/files/data-set.ts', 'start: 0 }', 'start: knobs.firstPosition }'),
  plant('src/storage/journal/journal-memory.ts', '{ position: 0,', '{ position: knobs.firstPosition,'),
  before(
    'src/storage/journal/journal-memory.ts',
    'initChain(words);',
    'words.i32[GLOBAL.epochEntered] = words.i32[GLOBAL.epochLeft] = knobs.firstCount & ~3',
  ),
  before(
    'src/storage/backlog/replication-memory.ts',
    'words.ids.write(',
    'words.f64[words.head] = knobs.firstPosition',
  ),
  plant('src/engine/pubsub/event-log.ts', 'control, 0, 2);', 'control, 0, 2); this.f64[HEAD] ||= knobs.firstPosition;'),
  plant('src/engine/stats/client-records.ts', '1n)) + 1;', '1n)) + 1 + knobs.firstCount;'),
  plant('src/storage/types/hashes/hash-value.ts', 'freshVersion = 0;', 'freshVersion = knobs.firstCount;'),
];
