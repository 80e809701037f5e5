/** Strings for string-compression, and the rare states that they lead to. */
import { ConversionPass } from '../../../../src/storage/keyspace/compression/conversion-pass.ts';
import { DictionaryStore, STATE } from '../../../../src/storage/types/compression/dictionary-store.ts';
import { DetachedFrame, FrameDecoder, slotOfFrame } from '../../../../src/storage/types/compression/string-frames.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { record } from '../../../support/record-kinds.ts';
import type { History } from '../history.ts';

/** The kind of the records changes after this many unique values. */
const SERIALS_PER_KIND = 60;

/** Returns a command that stores, reads or moves a compressible string. `serial` makes the value unique. */
export function compressibleLine(choice: SeededChoice, key: () => string, serial: number): Words {
  const text = (salt: number): string => record(Math.floor(serial / SERIALS_PER_KIND), serial + salt).slice(0, 100);
  const value = text(0).repeat(choice.one([1, 1, 1, 1, 2, 5, 30]));
  return choice.one([
    ['SET', key(), value],
    ['SET', key(), value, 'KEEPTTL', 'GET'],
    ['MSET', key(), text(-1), key(), text(-2), key(), value],
    ['MSET', key(), text(-1), key(), text(-2), key(), value],
    ['MGET', key(), key()],
    ['GETRANGE', key(), String(choice.between(0, 1200)), String(choice.between(-50, 2000))],
    [choice.one(['RENAME', 'COPY']), key(), key()],
  ]);
}

export const COMPRESSION_STATES = {
  dictionary: 'a dictionary becomes active',
  freed: 'a dictionary is freed',
  short: 'a string is decompressed with a dictionary',
  long: 'a long string is decompressed without a latch',
  compressed: 'a string is compressed in the background',
  decompressed: 'a string is decompressed in the background',
} as const;

let active: History | null = null;

/** Counts COMPRESSION_STATES in `history` while `run` runs. */
export function countingCompression(history: History, run: () => void): void {
  active = history;
  try {
    run();
  } finally {
    active = null;
  }
}

// ---- the hooks

const { publish, free } = DictionaryStore.prototype;
DictionaryStore.prototype.publish = function (this: DictionaryStore, slot, state) {
  if (state === STATE.active) active?.reach(COMPRESSION_STATES.dictionary);
  publish.call(this, slot, state);
};
DictionaryStore.prototype.free = function (this: DictionaryStore, slot) {
  active?.reach(COMPRESSION_STATES.freed);
  free.call(this, slot);
};

const { decode } = FrameDecoder.prototype;
FrameDecoder.prototype.decode = function (this: FrameDecoder, source, view, start, ...rest) {
  if (slotOfFrame(view, start) !== 0) active?.reach(COMPRESSION_STATES.short);
  return decode.call(this, source, view, start, ...rest);
};
const { copy } = DetachedFrame.prototype;
DetachedFrame.prototype.copy = function (this: DetachedFrame, ...call) {
  active?.reach(COMPRESSION_STATES.long);
  return copy.apply(this, call);
};

const pass = ConversionPass.prototype as unknown as { store(...call: unknown[]): void };
const { store } = pass;
pass.store = function (...call) {
  active?.reach(call.at(-1) === true ? COMPRESSION_STATES.compressed : COMPRESSION_STATES.decompressed);
  store.apply(this, call);
};
