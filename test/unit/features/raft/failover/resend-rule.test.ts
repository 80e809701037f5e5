import { expect, test } from 'vitest';
import {
  ALL_REGIONS,
  type Fate,
  type Outcome,
  ResendRule,
} from '../../../../../src/features/raft/proxy/unanswered-requests.ts';

type Request = [outcome: Outcome, region: number, writes: boolean];

const write = (outcome: Outcome, region = 0): Request => [outcome, region, true];
const read = (outcome: Outcome, region = 0): Request => [outcome, region, false];

/** The requests and their fates are listed oldest first. */
const CASES: [string, Request[], Fate[]][] = [
  ['requests without effect are resent', [read('read'), write('lost')], ['resend', 'resend']],
  ['a write that may have run is not resent', [write('unknown'), write('pending')], ['unknown', 'unknown']],
  ['an earlier write overtakes nothing', [write('committed'), write('lost')], ['keep', 'resend']],
  ['a later write overtakes', [write('lost'), write('committed')], ['overtaken', 'keep']],
  ['a later write that may have run overtakes', [read('read'), write('unknown')], ['overtaken', 'unknown']],
  ['a later read overtakes nothing', [write('lost'), read('committed')], ['resend', 'keep']],
  ['a later commit confirms a read', [read('read'), write('unknown'), write('committed')], ['keep', 'unknown', 'keep']],
  ['regions are independent', [read('read'), write('committed', 1)], ['resend', 'keep']],
  ['a write in all regions overtakes', [write('lost', 1), write('unknown', ALL_REGIONS)], ['overtaken', 'unknown']],
  ['any write overtakes a wide read', [read('read', ALL_REGIONS), write('committed', 1)], ['overtaken', 'keep']],
];

test.each(CASES)('%s', (_, requests, fates) => {
  const rule = new ResendRule();
  expect(requests.toReversed().map((request) => rule.judge(...request))).toEqual(fates.toReversed());
});
