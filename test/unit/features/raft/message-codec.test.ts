import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Message } from '../../../../src/features/raft/core/raft-types.ts';
import {
  BadMessageError,
  decodeMessage,
  encodeMessage,
  regionOfMessage,
} from '../../../../src/features/raft/message-codec.ts';
import { dataEntry } from './store-samples.ts';

const ENVELOPE = { from: 1, to: 2, term: 3 };
const ENTRIES = [dataEntry(5, 2, 3), { ...dataEntry(6, 3, 0), kind: 'split' as const }];
const SAMPLES: Message[] = [
  { ...ENVELOPE, kind: 'vote', isPreVote: true, isTransfer: false, lastIndex: 2 ** 53 - 1, lastTerm: 2 },
  { ...ENVELOPE, kind: 'voted', isPreVote: false, isGranted: true },
  {
    ...ENVELOPE,
    kind: 'append',
    previousIndex: 4,
    previousTerm: 2,
    committed: 1,
    number: 7,
    timestamp: 8,
    entries: ENTRIES,
  },
  { ...ENVELOPE, kind: 'appended', rejected: 4, index: 5, number: 6, timestamp: 7 },
  { ...ENVELOPE, kind: 'timeoutNow' },
  { ...ENVELOPE, kind: 'transfer' },
];
const encode = (message: Message) => Buffer.concat(encodeMessage(9, message));

test('messages match version 7 byte for byte, and round-trip', () => {
  expect(SAMPLES.map(encode).map(decodeMessage)).toEqual(SAMPLES);
  expect(regionOfMessage(encode(SAMPLES[0]))).toBe(9);
  expect(SAMPLES.map((message) => encode(message).toString('base64'))).toMatchInlineSnapshot(`
    [
      "AAkAAAAAAADwPwAAAAAAAABAAAAAAAAACEAAAAAAAADwPwAAAAAAAAAA////////P0MAAAAAAAAAQA==",
      "AQkAAAAAAADwPwAAAAAAAABAAAAAAAAACEAAAAAAAAAAAAAAAAAAAPA/",
      "AgkAAAAAAADwPwAAAAAAAABAAAAAAAAACEAAAAAAAAAQQAAAAAAAAABAAAAAAAAA8D8AAAAAAAAcQAAAAAAAACBAAAIAAAAAAAMAAAAAADUvMgMDAAAAAAAAAAAAAAA=",
      "AwkAAAAAAADwPwAAAAAAAABAAAAAAAAACEAAAAAAAAAQQAAAAAAAABRAAAAAAAAAGEAAAAAAAAAcQA==",
      "BAkAAAAAAADwPwAAAAAAAABAAAAAAAAACEA=",
      "BQkAAAAAAADwPwAAAAAAAABAAAAAAAAACEA=",
    ]
  `);
});

test('a reply reports a log entry that cannot be applied in eight extra bytes', () => {
  const answer: Message = {
    ...ENVELOPE,
    kind: 'appended',
    rejected: 4,
    index: 5,
    number: 6,
    timestamp: 7,
    failedIndex: 2,
  };
  expect(decodeMessage(encode(answer))).toEqual(answer);
  expect(encode(answer).subarray(0, -8)).toEqual(encode(SAMPLES[3]));
});

test.each([{ space: 'low' }, { space: 'none' }, { space: 'low', failedIndex: 2 }] as const)(
  'a reply reports %o in sixteen extra bytes',
  (trouble) => {
    const answer = { ...SAMPLES[3], ...trouble } as Message;
    expect(decodeMessage(encode(answer))).toEqual(answer);
    expect(encode(answer).subarray(0, -16)).toEqual(encode(SAMPLES[3]));
  },
);

test.each([{}, { space: 'low', failedIndex: 2 }] as const)(
  'a reply encodes promiseMs and %o in 24 extra bytes',
  (rest) => {
    const answer = { ...SAMPLES[3], ...rest, promiseMs: 250 } as Message;
    expect(decodeMessage(encode(answer))).toEqual(answer);
    expect(encode(answer).subarray(0, -24)).toEqual(encode(SAMPLES[3]));
  },
);

test('a `stored` message is unchanged by encoding and decoding', () => {
  const mark: Message = { ...ENVELOPE, kind: 'stored', member: 4, index: 5 };
  expect(decodeMessage(encode(mark))).toEqual(mark);
});

test('changed or missing bytes give a well-formed message, or BadMessageError', async () => {
  const property = fc.property(
    fc.constantFrom(...SAMPLES),
    fc.nat(),
    fc.nat(255),
    fc.nat(200),
    (sample, at, byte, end) => {
      const bytes = encode(sample).subarray(0, end);
      bytes[at % bytes.length] = byte;
      try {
        return encode(decodeMessage(bytes)).length === bytes.length;
      } catch (error) {
        return error instanceof BadMessageError;
      }
    },
  );
  await fc.assert(property, { numRuns: 2000 });
});
