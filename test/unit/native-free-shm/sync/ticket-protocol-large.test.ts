/** Like ticket-protocol.test.ts, for a sorted operation beside every pair of operations, and for longer programs. */
import { test } from 'vitest';
import { exploreLatches, type Scenario } from './model/latch-model.ts';

const OPERATIONS = ['sorted 0 1', 'together 0 1', 'refused 0 1', 'holder 0 1', 'upkeep 1', 'parked 0 1', 'sharer 1'];

const SCENARIOS: Scenario[] = [
  ...OPERATIONS.flatMap((second, i) => OPERATIONS.slice(i).map((third): Scenario => ['sorted 0 1', second, third])),
  ...OPERATIONS.map((second): Scenario => ['sorted 0 1', second, 'priority 0 1']),
  ...[...OPERATIONS, 'staged 0 1', 'priority 0 1'].map((third): Scenario => ['staged 0 1', 'staged 0 1', third]),
  ['staged 0 1', 'staged 1 2', 'staged 0 2'],
  // The last thread reads the latches in the order in which it could see a part of the first operation.
  ['sorted 0 1', 'upkeep 1', 'sharer 0, sharer 1'],
  ['sorted 0 1', 'together 0 1', 'sharer 0 1'],
  ['sorted 0 1', 'waiter 0 1', 'priority 1'],
  ['sorted 0 1', 'sorted 1 2', 'sorted 0 2'],
  ['sorted 0, sorted 0', 'sorted 0', 'sorted 0'],
  // The thread with priority does not starve, although the others never stop.
  ['forever sorted 0', 'forever sharer 0', 'priority 0'],
  ['forever sorted 0', 'forever sorted 0', 'priority 0'],
];

test.for(SCENARIOS)('every schedule of [%s] [%s] [%s] is serializable and ends', async (scenario, { annotate }) => {
  await annotate(`${exploreLatches(scenario)} states`);
});
