/**
 * Explores the ticket protocol exhaustively for three threads. See model/latch-model.ts for the properties, and
 * model/latch-programs.ts for the operations. ticket-protocol-large.test.ts has the scenarios with more states.
 */
import { test } from 'vitest';
import { exploreLatches, type Scenario } from './model/latch-model.ts';

const SCENARIOS: Scenario[] = [
  ['sorted 0', 'sorted 0', 'sorted 0'],
  ['sorted 0', 'sorted 0', 'sharer 0'],
  ['sorted 0', 'upkeep 0', 'waiter 0'],
  ['sorted 0 1', 'sorted 1 2', 'together 0 2'],
  ['sorted 0 1', 'together 0 1', 'holder 0 1'],
  ['sorted 0 1', 'sorted 1', 'waiter 0 1'],
  ['sorted 0 1', 'refused 0 1', 'upkeep 1'],
  ['sorted 0 1', 'upkeep 1', 'priority 0 1'],
  ['sorted 0 1', 'sorted 0 1', 'attached 0, attached 1'],
  ['staged 0', 'staged 0', 'staged 0'],
  ['staged 0', 'staged 0', 'sharer 0'],
  ['staged 0', 'sorted 0', 'waiter 0'],
  ['staged 0 1', 'staged 0 1', 'attached 0'],
  ['forever sorted 0', 'upkeep 0', 'priority 0'],
];

test.for(SCENARIOS)('every schedule of [%s] [%s] [%s] is serializable and ends', async (scenario, { annotate }) => {
  await annotate(`${exploreLatches(scenario)} states`);
});
