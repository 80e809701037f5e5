/** The counts of the compressed strings of a shard, including deleted ones that are not freed yet. */
import { MAX_SLOT } from '../../types/compression/dictionary-store.ts';
import { slotOfFrame, stringBytesOfFrame } from '../../types/compression/string-frames.ts';
import { UndoableWords } from '../undoable-words.ts';

export const COUNT = {
  strings: 0,
  /** The bytes of the frames, and of the strings in them. */
  storedBytes: 1,
  originalBytes: 2,
  /** The `targetOf` for which the last complete ConversionPass began. */
  converted: 3,
  /** The `listTargetOf` that the last ListConversionPass has found in place, or a value of LISTS. */
  convertedLists: 4,
  /** 1 if the dictionaries must be retired when the load has ended (Keyspace.forgetSamples). */
  hasReplayedFlush: 5,
  /** Add the slot of a dictionary, from 1, for the number of strings that need it. */
  bySlot: 6,
} as const;

/** The values of COUNT.convertedLists that are no target. */
export const LISTS = {
  /** From the start of a pass until one has found nothing to do. */
  unsettled: -1,
  /** A list has arrived in the wrong form since the last pass began. */
  outdated: -2,
} as const;

/** Creates the shared memory of one shard's counts. */
export function createFrameCounts(): SharedArrayBuffer {
  return new SharedArrayBuffer((COUNT.bySlot + MAX_SLOT + 1) * 8);
}

/** One thread's view of the counts, which are indexed by COUNT. Changes need the shard's latch; reads do not. */
export class FrameCounts extends UndoableWords<Float64Array> {
  constructor(memory: SharedArrayBuffer) {
    super(new Float64Array(memory));
  }

  add(at: number, amount: number): void {
    this.set(at, this.words[at] + amount);
  }

  /** Counts (`sign` 1) or discounts (-1) the frame view[start, end). */
  addFrame(view: DataView, start: number, end: number, sign: number): void {
    this.add(COUNT.strings, sign);
    this.add(COUNT.storedBytes, sign * (end - start));
    this.add(COUNT.originalBytes, sign * stringBytesOfFrame(view, start));
    this.add(COUNT.bySlot + slotOfFrame(view, start), sign);
  }
}
