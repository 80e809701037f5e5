/** The places at which source-hooks.ts lets a run reach into the server, other than its thresholds. */
import type { Plant } from '../../support/planted-server.ts';

export const knobs = {
  /**
   * Returns true if the operating system denies the running thread a buffer, or with `isCheck` the memory for later
   * buffers. The product asks only for large ones.
   */
  refusesBuffer: (_bytes: number, _isCheck = false): boolean => false,
  /** The size of the write for which a ReplyWriter has last grown. */
  grownForBytes: 0,
  /** Returns true if the operating system denies the running thread more shared memory. */
  refusesMemory: (): boolean => false,
};

const plant = (file: string, text: string, replacement: string): Plant => ({ file, text, replacement });
const before = (file: string, text: string, code: string): Plant => plant(file, text, `${code}; ${text}`);

/** Each replacement may use `knobs`, and must not add a line. */
export const KNOB_PLANTS: readonly Plant[] = [
  before('native-free-shm/shared-bytes.ts', 'if (performance.now() <', 'if (knobs.refusesMemory()) return false'),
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
  before('src/resp/reply-writer.ts', 'const maxSize = this.max +', 'knobs.grownForBytes = bytes'),
];
