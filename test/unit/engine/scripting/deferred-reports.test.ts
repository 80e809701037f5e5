import { expect, it } from 'vitest';
import { DeferredReports } from '../../../../src/engine/dispatch/account/deferred-reports.ts';
import { Args } from '../../../../src/resp/args.ts';

it('deferred reports are all delivered early and in order once they exceed their memory limit', () => {
  const reports = new DeferredReports();
  const made: string[] = [];
  const add = (name: string): void =>
    reports.addWithArgs(Args.of(name, 'x'.repeat(3_000_000)), (args) => made.push(args.text(0)));
  reports.begin();
  add('a');
  add('b');
  expect(made).toEqual([]);
  add('c');
  add('d');
  expect(made).toEqual(['a', 'b', 'c', 'd']);
  reports.end(true);
  expect(made).toHaveLength(4);
});
