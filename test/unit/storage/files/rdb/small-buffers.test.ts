import { expect, test } from 'vitest';
import { FAR_FUTURE_MS, MixedValues, TYPE_NAMES } from '../../../../support/mixed-values.ts';
import { seedOf } from '../../../../support/property-seed.ts';
import { InProcess, WITH_DEBUG } from '../../../commands/in-process.ts';
import { must, SAVED, save, stateOf } from '../stored-state.ts';
import { expectSameThroughSmallBuffers } from './small-buffers.ts';

const SEED = seedOf('SMALL_BUFFERS_SEED');
const source = new InProcess({ shards: 2, arenaBytes: 2 ** 26, journalled: false, settings: WITH_DEBUG });

/** Returns a snapshot with four values of each shape, in two databases. */
function snapshotOf(type: string, shapes: [elements: number, bytes: number][]): Buffer {
  const random = new MixedValues(SEED);
  must(source, 'FLUSHALL');
  for (const [elements, bytes] of shapes) {
    for (let n = 0; n < 4; n++) {
      const key = `${elements}:${bytes}:${n}`;
      must(source, 'SELECT', n % 2);
      for (const command of random.value(type, key, elements, bytes)) must(source, ...command);
      if (n === 0) must(source, 'PEXPIREAT', key, FAR_FUTURE_MS);
      must(source, 'SET', `next to ${key}`, random.binary(5));
    }
  }
  return save(source).content(SAVED);
}

test.each(TYPE_NAMES)(`%s: compact and large encodings load through small buffers (seed ${SEED})`, (type) => {
  const snapshot = snapshotOf(type, [
    [1, 2],
    [5, 4],
    [4, 30],
    [3, 200],
    [140, 8],
  ]);
  expect(expectSameThroughSmallBuffers(snapshot)).toEqual(stateOf(source));
});

test.each(TYPE_NAMES)(
  `%s: strings that are read in several parts load through small buffers (seed ${SEED})`,
  (type) => {
    expect(expectSameThroughSmallBuffers(snapshotOf(type, [[1, 140_000]]), [61])).toEqual(stateOf(source));
  },
);
