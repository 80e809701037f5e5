/**
 * A sample data type: a tally stores the count and the sum of the numbers added to it.
 *
 *   block (16 bytes):  | count: Float64 | sum: Float64 |
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { DataType } from '../../../src/storage/keyspace/data-type.ts';
import type { Keyspace } from '../../../src/storage/keyspace/keyspace.ts';
import { mixInto } from '../../../src/storage/keyspace/value-digest.ts';
import type { ValueKind } from '../../../src/storage/types/value-kind.ts';

export const TYPE_TALLY = 15;
const RDB_TALLY = 200;
const TALLY_BYTES = 16;

export class Tallies implements ValueKind {
  private readonly arena: Arena;

  constructor(arena: Arena) {
    this.arena = arena;
  }

  /** Returns the root of a new tally. */
  create(): Handle {
    return this.arena.allocateZeroed(TALLY_BYTES);
  }

  /** Returns the count and the sum. */
  read(root: Handle): [number, number] {
    const bytes = this.arena.bytesOf(root, TALLY_BYTES);
    return [bytes.readDoubleLE(0), bytes.readDoubleLE(8)];
  }

  add(root: Handle, count: number, sum: number): void {
    const [oldCount, oldSum] = this.read(root);
    this.arena.willChange(root);
    const bytes = this.arena.bytesOf(root, TALLY_BYTES);
    bytes.writeDoubleLE(oldCount + count, 0);
    bytes.writeDoubleLE(oldSum + sum, 8);
  }

  encodingName = () => 'tally';
  count = (root: Handle) => this.read(root)[0];
  freeEffort = () => 1;
  memoryBytes = () => TALLY_BYTES;

  releaseStep(root: Handle): boolean {
    this.arena.release(root);
    return false;
  }
}

export function talliesOf(ks: Keyspace): Tallies {
  return ks.values.kind(TYPE_TALLY) as Tallies;
}

export const TALLY: DataType = {
  id: TYPE_TALLY,
  name: 'tally',
  rdbTypes: [RDB_TALLY],
  open: (arena) => new Tallies(arena),
  writer(blocks, out) {
    const view = blocks.another();
    return {
      rdbType: () => RDB_TALLY,
      begin(root) {
        view.open(root);
        out.double(view.view.getFloat64(view.byte, true));
        out.double(view.view.getFloat64(view.byte + 8, true));
        return false;
      },
      step: () => false,
    };
  },
  read(_rdbType, from, sink) {
    const tallies = talliesOf(sink.ks);
    sink.reserve(TALLY_BYTES);
    sink.keep({ root: tallies.create(), encoding: 0 });
    tallies.add(sink.root, from.double(), from.double());
  },
  readInSteps: () => null,
  skip: (_rdbType, from) => void from.skip(TALLY_BYTES),
  copy: () => 'block',
  digest: (digest, ks, h) => mixInto(digest, Buffer.from(talliesOf(ks).read(ks.structure(h)).join(' '))),
  // Nothing to do: the root is the only block, and the keyspace relocates the root itself.
  defragment: () => false,
};
