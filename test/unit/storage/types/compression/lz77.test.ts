/** Properties of the LZ77 codec. With FUZZ_SECONDS, each runs for that long (`npm run test:long -- fuzz-lz77`). */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  DICTIONARY_BYTES,
  INDEXED_DICTIONARY_BYTES,
  LZ77_SLACK_BYTES,
  Lz77Dictionary,
  Lz77Encoder,
  lz77Decode,
  MAX_LZ77_BYTES,
} from '../../../../../src/storage/types/compression/lz77.ts';

const FUZZ_MS = 1000 * Number(process.env.FUZZ_SECONDS ?? 0);
const RUNS =
  FUZZ_MS === 0
    ? { numRuns: 300 }
    : { numRuns: Number.MAX_SAFE_INTEGER, plugins: [fc.interruptAfterTimeLimit(FUZZ_MS)] };
const GUARD = 0xa5;
const OUTPUT_AT = 16;

/** Any bytes, or numerals with a rare neighbour of their range. */
const piece = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 40 }),
  fc.uint8Array({ minLength: 1, maxLength: 40, min: 0x2c, max: 0x3b }),
  fc.uint8Array({ minLength: 1, maxLength: 12, min: 0x2b, max: 0x3c }),
);

/** A dictionary and a value that are made of the same pieces, some of them repeated into long runs. */
const runs = fc.array(piece, { minLength: 1, maxLength: 8 }).chain((pieces) => {
  const run = fc.tuple(fc.constantFrom(...pieces), fc.oneof({ arbitrary: fc.constant(1), weight: 8 }, fc.nat(1500)));
  const text = fc
    .array(run, { maxLength: 30, size: 'max' })
    .map((runs) => Buffer.concat(runs.map(([piece, times]) => Buffer.alloc(piece.length * times, piece))));
  return fc.record({ sample: fc.option(text), isAtEnd: fc.boolean(), text }).map(({ sample, isAtEnd, text }) => ({
    dictionary: sample && dictionaryOf(sample.subarray(0, 2000), isAtEnd),
    value: text.subarray(0, MAX_LZ77_BYTES - 1000),
  }));
});

/** A dictionary and a value that have the same texts in the same order, and other numbers between them. */
const records = fc
  .record({
    fields: fc.array(
      fc.record({
        text: fc.oneof(piece, fc.uint8Array({ minLength: 250, maxLength: 270 })),
        numbers: fc.array(fc.stringMatching(/^[-.:0-9]{0,20}$/), { minLength: 2, maxLength: 2 }),
      }),
      { maxLength: 12 },
    ),
    isAtEnd: fc.boolean(),
  })
  .map(({ fields, isAtEnd }) => {
    const recordOf = (i: number): Buffer =>
      Buffer.concat(fields.flatMap(({ text, numbers }) => [text, Buffer.from(numbers[i])]));
    return { dictionary: dictionaryOf(recordOf(0), isAtEnd), value: recordOf(1) };
  });

const cases = fc.oneof(runs, records);

function dictionaryOf(sample: Buffer, isAtEnd: boolean): Lz77Dictionary {
  const dictionary = new Lz77Dictionary(new ArrayBuffer(INDEXED_DICTIONARY_BYTES), 0);
  dictionary.write(isAtEnd ? DICTIONARY_BYTES - sample.length : 0, sample);
  return dictionary;
}

function encode(encoder: Lz77Encoder, value: Buffer, dictionary: Lz77Dictionary | null): Buffer {
  encoder.load(value, 0, value.length);
  return Buffer.from(encoder.output.subarray(0, encoder.encode(dictionary, 0, MAX_LZ77_BYTES)));
}

/** Decodes through views that end where the decoder must stop, so that an access beyond them throws. */
function decode(input: Uint8Array, dictionary: Lz77Dictionary | null, length: number): Buffer | null {
  const output = Buffer.alloc(OUTPUT_AT + length + LZ77_SLACK_BYTES, GUARD);
  const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const isValid = lz77Decode(viewOf(input), 0, input.length, dictionary, viewOf(output), OUTPUT_AT, length);
  expect(output.subarray(0, OUTPUT_AT).every((byte) => byte === GUARD)).toBe(true);
  return isValid ? output.subarray(OUTPUT_AT, OUTPUT_AT + length) : null;
}

const used = new Lz77Encoder();

test('a value comes back as it was, and its encoding does not depend on earlier values', async () => {
  const property = fc.property(cases, ({ dictionary, value }) => {
    const input = encode(used, value, dictionary);
    expect(decode(input, dictionary, value.length)?.equals(value)).toBe(true);
    expect(encode(new Lz77Encoder(), value, dictionary).equals(input)).toBe(true);
    expect(decode(input, dictionary, value.length + 1)).toBeNull();
    expect(used.encode(dictionary, 0, input.length - 1)).toBe(-1);
  });
  await fc.assert(property, RUNS);
});

test('a damaged input stays within its bounds, and reveals nothing of what the output held before', async () => {
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
  const property = fc.property(cases, edits, fc.nat(3), ({ dictionary, value }, edits, cut) => {
    const input = encode(used, value, dictionary);
    for (const [at, byte] of edits) input[at % input.length] = byte;
    const damaged = input.subarray(0, Math.max(input.length - cut, 0));
    const result = decode(damaged, dictionary, value.length);
    if (result?.includes(GUARD) === true)
      expect(damaged.includes(GUARD) || new Uint8Array(dictionary!.view.buffer).includes(GUARD)).toBe(true);
  });
  await fc.assert(property, RUNS);
});

test('arbitrary bytes are decoded or rejected within their bounds', async () => {
  const dictionary = dictionaryOf(Buffer.from('a dictionary'), true);
  const property = fc.property(fc.uint8Array({ maxLength: 24 }), fc.nat(80), (input, length) => {
    expect(decode(input, dictionary, length)?.length ?? length).toBe(length);
  });
  await fc.assert(property, RUNS);
});

test('numerals take half a byte each, and a near match two bytes', () => {
  const dictionary = dictionaryOf(Buffer.from('{"time":0,"place":"'), false);
  const bytesOf = (text: string): number => encode(used, Buffer.from(text), dictionary).length;
  const rest = bytesOf('{"time":9,"place":"') - 1;
  for (const numerals of ['-7', '12:45', '3.14159', '1517815548635', '-46.238098144531'])
    expect(bytesOf(`{"time":${numerals},"place":"`) - rest).toBe(Math.ceil(numerals.length / 2));
  expect(bytesOf('{"time":1,2,3')).toBe(bytesOf('{"time":abc'));
  expect(bytesOf('Oslo{"time":Oslo') - bytesOf('Oslo{"time":')).toBe(2);
});

test('a field that follows as in the dictionary takes two bytes beside its number', () => {
  const dictionary = dictionaryOf(Buffer.from('{"latitude":1.5,"longitude":-22.25,"elevation":3,"unit":"m"}'), false);
  const value = Buffer.from('{"latitude":48.371,"longitude":6.28,"elevation":4159,"unit":"m"}');
  const input = encode(used, value, dictionary);
  expect(input.length).toBe(3 + (2 + 3) + (2 + 2) + (2 + 2));
  expect(decode(input, dictionary, value.length)).toEqual(value);
  expect(decode(input.subarray(3), null, value.length - '{"latitude":'.length)).toBeNull();
});
