import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  cachedCardinality,
  denseRegister,
  ElementRegister,
  HeightHistogram,
  isHyperLogLog,
  REGISTERS,
  rememberCardinality,
  setDenseRegister,
} from '../../../../../src/storage/types/hyper-log-log/hyper-log-log.ts';
import { HyperLogLogScratch } from '../../../../../src/storage/types/hyper-log-log/hyper-log-log-scratch.ts';
import {
  addSparse,
  RAISE,
  RunWalk,
  sparseRegister,
} from '../../../../../src/storage/types/hyper-log-log/hyper-log-log-sparse.ts';
import { HyperLogLogUnion } from '../../../../../src/storage/types/hyper-log-log/hyper-log-log-union.ts';
import { MurmurHash64 } from '../../../../../src/storage/types/hyper-log-log/murmur-hash.ts';

const SEED = 0xadc83b19;

/** A reference implementation of MurmurHash64A, using 64-bit bigint arithmetic. */
function murmurModel(bytes: Buffer): bigint {
  const cut = (n: bigint) => BigInt.asUintN(64, n);
  const m = 0xc6a4a7935bd1e995n;
  let hash = cut(BigInt(SEED) ^ (BigInt(bytes.length) * m));
  const whole = bytes.length & ~7;
  for (let i = 0; i < whole; i += 8) {
    let word = cut(bytes.readBigUInt64LE(i) * m);
    word = cut((word ^ (word >> 47n)) * m);
    hash = cut((hash ^ word) * m);
  }
  let rest = 0n;
  for (let i = bytes.length - 1; i >= whole; i--) rest = (rest << 8n) | BigInt(bytes[i]);
  if (whole < bytes.length) hash = cut((hash ^ rest) * m);
  hash = cut((hash ^ (hash >> 47n)) * m);
  return hash ^ (hash >> 47n);
}

test('MurmurHash64A in 32-bit halves matches the 64-bit reference', async () => {
  const murmur = new MurmurHash64(SEED);
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), fc.nat(5), (array, lead) => {
      const bytes = Buffer.concat([Buffer.alloc(lead, 7), array]);
      murmur.hash(bytes, lead, bytes.length);
      const own = (BigInt(murmur.high >>> 0) << 32n) | BigInt(murmur.low >>> 0);
      expect(own).toBe(murmurModel(Buffer.from(array)));
    }),
    { numRuns: 500 },
  );
});

test("an element's register is 14 bits of its hash, and its height is 1 + the zero bits that follow", () => {
  const place = new ElementRegister();
  for (let i = 0; i < 3000; i++) {
    const bytes = Buffer.from(`element ${i}`);
    place.locate(bytes, 0, bytes.length);
    const hash = murmurModel(bytes);
    let height = 1;
    for (let rest = (hash >> 14n) | (1n << 50n); (rest & 1n) === 0n; rest >>= 1n) height++;
    expect([place.index, place.height]).toEqual([Number(hash & 16383n), height]);
  }
});

function heightsOf(scratch: HyperLogLogScratch): Uint8Array {
  const heights = new Uint8Array(REGISTERS);
  if (scratch.isDense) for (let i = 0; i < REGISTERS; i++) heights[i] = denseRegister(scratch.buf, 0, i);
  else {
    const walk = new RunWalk();
    walk.start(scratch.buf, 0, scratch.length);
    while (walk.next()) heights.fill(walk.height, walk.first, walk.first + walk.length);
    expect(walk.isComplete()).toBe(true);
  }
  return heights;
}

function histogramOf(heights: Uint8Array): HeightHistogram {
  const histogram = new HeightHistogram();
  for (const height of heights) histogram.registers[height]++;
  return histogram;
}

/** Adds a value to a union from an unaligned offset, with no byte after its end. */
function addTo(union: HyperLogLogUnion, value: HyperLogLogScratch): void {
  const buf = Buffer.concat([Buffer.alloc(3, 0xff), value.buf.subarray(0, value.length)]);
  if (value.isDense) union.addDense(new DataView(buf.buffer, buf.byteOffset, buf.length), buf, 3);
  else expect(union.addSparse(buf, 3, buf.length)).toBe(true);
}

describe('registers', () => {
  // Adjacent indexes make runs split and merge.
  const index = fc.oneof(
    fc.integer({ min: 100, max: 130 }),
    fc.integer({ min: 0, max: REGISTERS - 1 }),
    fc.constantFrom(0, REGISTERS - 1),
  );
  const height = fc.oneof(
    { weight: 20, arbitrary: fc.integer({ min: 1, max: 3 }) },
    { weight: 3, arbitrary: fc.integer({ min: 1, max: 32 }) },
    { weight: 1, arbitrary: fc.integer({ min: 33, max: 51 }) },
  );

  test('behave like an array of heights when sparse, dense or converting', async () => {
    const scratch = new HyperLogLogScratch();
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(index, height), { maxLength: 150, size: 'max' }),
        fc.constantFrom(40, 120, 3000),
        (raises, greatest) => {
          const model = new Uint8Array(REGISTERS);
          scratch.clear();
          for (const [at, wanted] of raises) {
            if (!scratch.isDense) expect(sparseRegister(scratch.buf, 0, scratch.length, at)).toBe(model[at]);
            const isHigher = wanted > model[at];
            expect(scratch.raise(at, wanted, greatest)).toBe(isHigher ? RAISE.raised : RAISE.kept);
            if (isHigher) model[at] = wanted;
            if (!scratch.isDense) expect(scratch.length).toBeLessThanOrEqual(greatest);
            expect(isHyperLogLog(scratch.buf, 0, scratch.length)).toBe(true);
          }
          expect(Buffer.compare(heightsOf(scratch), model)).toBe(0);
          const histogram = new HeightHistogram();
          if (scratch.isDense) histogram.addDense(new DataView(scratch.buf.buffer), scratch.buf.byteOffset);
          else addSparse(histogram, scratch.buf, 0, scratch.length);
          expect(histogram.registers).toEqual(histogramOf(model).registers);
        },
      ),
      { numRuns: 80 },
    );
  });

  test('a union has the estimate and the bytes that raising each register in order gives', async () => {
    const union = new HyperLogLogUnion();
    const value = fc.tuple(fc.array(fc.tuple(index, height), { maxLength: 30 }), fc.constantFrom(0, 3000, 3000, 3000));
    await fc.assert(
      fc.property(fc.array(value, { minLength: 1, maxLength: 4 }), fc.constantFrom(40, 3000), (inputs, maxBytes) => {
        const model = new Uint8Array(REGISTERS);
        union.clear();
        const values = inputs.map(([raises, ownMaxBytes]) => {
          const scratch = new HyperLogLogScratch();
          scratch.clear();
          for (const [at, wanted] of raises) {
            scratch.raise(at, wanted, ownMaxBytes);
            model[at] = Math.max(model[at], wanted);
          }
          addTo(union, scratch);
          return scratch;
        });
        expect(union.cardinality()).toBe(histogramOf(model).cardinality());
        const [target] = values;
        const expected = new HyperLogLogScratch();
        expected.load(target.buf, 0, target.length);
        if (values.some((one) => one.isDense)) expected.makeDense();
        for (let i = 0; i < REGISTERS; i++) {
          if (model[i] === 0) continue;
          // Loading the value again makes each search begin at the first run.
          expected.load(expected.buf, 0, expected.length);
          expected.raise(i, model[i], maxBytes);
        }
        target.raiseToUnion(union, maxBytes);
        expect(target.buf.compare(expected.buf, 0, expected.length, 0, target.length)).toBe(0);
      }),
    );
  });

  test('a dense union has the maximum of every pair of heights, at each of the 16 bit offsets', () => {
    const union = new HyperLogLogUnion();
    const [a, b] = [new HyperLogLogScratch(), new HyperLogLogScratch()];
    for (let shift = 0; shift < 16; shift++) {
      for (const one of [a, b, union]) one.clear();
      const model = new Uint8Array(REGISTERS);
      for (let i = 0; i < REGISTERS; i++) {
        // Multiplying by an odd factor permutes the 4096 pairs of register values, so that adjacent registers differ in
        // both values.
        const pair = ((i + shift) * 1237) & 4095;
        a.raise(i, pair & 63, 0);
        b.raise(i, pair >> 6, 0);
        model[i] = Math.max(pair & 63, pair >> 6);
      }
      addTo(union, a);
      addTo(union, b);
      expect(model.findIndex((max, i) => denseRegister(union.buf, 0, i) !== max)).toBe(-1);
    }
  });

  test('adjacent registers with equal values are merged into runs of up to four', () => {
    const scratch = new HyperLogLogScratch();
    scratch.clear();
    for (const at of [5, 6, 7, 8, 9]) scratch.raise(at, 2, 3000);
    const walk = new RunWalk();
    walk.start(scratch.buf, 0, scratch.length);
    const runs: number[][] = [];
    while (walk.next()) runs.push([walk.height, walk.length]);
    expect(runs).toEqual([
      [0, 5],
      [2, 4],
      [2, 1],
      [0, REGISTERS - 10],
    ]);
    expect(walk.isComplete()).toBe(true);
  });

  test('the last dense register stays within the value', () => {
    const bytes = Buffer.alloc(16 + 12288 + 1, 0xaa);
    setDenseRegister(bytes, 0, REGISTERS - 1, 63);
    expect(bytes[16 + 12288]).toBe(0xaa);
    expect(denseRegister(bytes.subarray(0, 16 + 12288), 0, REGISTERS - 1)).toBe(63);
  });

  test('corrupt runs are detected', () => {
    const scratch = new HyperLogLogScratch();
    const damaged = (change: () => void) => {
      scratch.clear();
      change();
      const isSound = new HyperLogLogUnion().addSparse(scratch.buf, 0, scratch.length);
      expect(addSparse(new HeightHistogram(), scratch.buf, 0, scratch.length)).toBe(isSound);
      return !isSound;
    };
    expect(damaged(() => {})).toBe(false);
    expect(damaged(() => scratch.length--)).toBe(true);
    expect(damaged(() => (scratch.buf[scratch.length - 1] = 0))).toBe(true);
    expect(damaged(() => (scratch.buf[scratch.length++] = 0x80))).toBe(true);
    scratch.clear();
    scratch.buf[16] = 0x40;
    expect(scratch.raise(REGISTERS - 1, 3, 3000)).toBe(RAISE.damaged);
    expect(scratch.raise(REGISTERS - 1, 40, 3000)).toBe(RAISE.damaged);
  });
});

test('estimates are within 3%, and can be cached', () => {
  const scratch = new HyperLogLogScratch();
  const place = new ElementRegister();
  const histogram = new HeightHistogram();
  scratch.clear();
  for (let i = 1; i <= 20_000; i++) {
    const bytes = Buffer.from(`${i}`);
    place.locate(bytes, 0, bytes.length);
    scratch.raise(place.index, place.height, 3000);
    if (i !== 10 && i % 5000 !== 0) continue;
    expect(Math.abs(histogramOf(heightsOf(scratch)).cardinality() - i)).toBeLessThanOrEqual(i * 0.03);
  }
  histogram.clear();
  histogram.registers[0] = REGISTERS;
  expect(histogram.cardinality()).toBe(0);
  rememberCardinality(scratch.buf, 0, 2 ** 40 + 5);
  expect(cachedCardinality(scratch.buf, 0)).toBe(2 ** 40 + 5);
  scratch.invalidateCachedCardinality();
  expect(cachedCardinality(scratch.buf, 0)).toBe(-1);
});
