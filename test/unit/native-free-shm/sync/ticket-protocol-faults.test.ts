/** Tests the model checker of the ticket protocol: each planted fault must violate the expected property. */
import { expect, test } from 'vitest';
import { exploreLatches, type Scenario } from './model/latch-model.ts';
import type { Edit } from './model/traced-modules.ts';

const LATCH = 'native-free-shm/sync/latch.ts';
const QUEUE = 'native-free-shm/sync/latch-queue.ts';

interface Fault extends Edit {
  readonly name: string;
  readonly scenario: Scenario;
  readonly violation: RegExp;
}

const FAULTS: Fault[] = [
  {
    name: 'tickets that are taken without the lock',
    file: QUEUE,
    text: 'const lock = this.lock();',
    replacement: 'const lock = 1;',
    scenario: ['sorted 0 1', 'sorted 0 1', ''],
    violation: /^not serializable/,
  },
  {
    name: 'an operation that wakes no sleeper',
    file: QUEUE,
    text: 'Atomics.notify(words, index + WAKE_UPS);',
    replacement: '',
    scenario: ['sorted 1', 'sorted 0 1', ''],
    violation: /^deadlock or lost wake-up/,
  },
  {
    name: 'a wake-up that does not change the futex',
    file: QUEUE,
    text: 'Atomics.add(words, index + WAKE_UPS, 1);',
    replacement: '',
    scenario: ['sorted 1', 'sorted 0 1', ''],
    violation: /^deadlock or lost wake-up/,
  },
  {
    name: 'a last ticket that rings no doorbell',
    file: LATCH,
    text: '? this.wakeWaiting() : undefined',
    replacement: '',
    scenario: ['sorted 0', 'waiter 0', ''],
    violation: /^deadlock or lost wake-up/,
  },
  {
    name: 'a last ticket that hides the waiters from the next holder',
    file: LATCH,
    text: 'word & (HOLDER_MASK | WAITERS)',
    replacement: 'word & HOLDER_MASK',
    scenario: ['sorted 0', 'upkeep 0', 'waiter 0'],
    violation: /^deadlock or lost wake-up/,
  },
  {
    name: 'a ticket that is cancelled in the middle of its queue',
    file: LATCH,
    text: 'ahead + 1 !== (word & TICKETS) >> COUNT_SHIFT',
    replacement: 'false',
    scenario: ['sorted 0', 'sorted 0', 'sorted 0'],
    violation: /^(starvation|deadlock|no mutual exclusion|words are not reset)/,
  },
  {
    name: 'a refused operation that keeps its tickets',
    file: QUEUE,
    text: 'if (!isTaken) this.cancelTickets();',
    replacement: '',
    scenario: ['refused 0', '', ''],
    violation: /^words are not reset/,
  },
  {
    name: 'a first ticket that ignores the sharers',
    file: LATCH,
    text: 'if (word !== 0) return true;',
    replacement: 'return true;',
    scenario: ['sorted 0', 'sharer 0', ''],
    violation: /^(no mutual exclusion|admitted while)/,
  },
  {
    name: 'a first ticket that ignores the attached readers',
    file: LATCH,
    text: 'this.awaitReaders();\n    return true;',
    replacement: '; return true;',
    scenario: ['sorted 0', 'attached 0', ''],
    violation: /^(no mutual exclusion|admitted while)/,
  },
  {
    name: 'a sorted operation that uses a ticket before it is served',
    file: QUEUE,
    text: 'ahead(i) === 0) return i;',
    replacement: 'ahead(i) <= 1) return i;',
    scenario: ['sorted 0', 'sorted 0', ''],
    violation: /^(no mutual exclusion|not serializable)/,
  },
  {
    name: 'a ticket that is issued although a waiter has closed the queue',
    file: LATCH,
    text: 'CLOSING_BITS = 0x33f',
    replacement: 'CLOSING_BITS = 0x23f',
    scenario: ['sorted 0', 'sorted 0', 'waiter 0'],
    violation: /^a closed queue issues a ticket/,
  },
  {
    name: 'tickets that ignore the priority',
    file: LATCH,
    text: '=== 0) return !this.wantedByOther();',
    replacement: '=== 0) return true;',
    scenario: ['sorted 0', 'priority 0', ''],
    violation: /^a later operation overtakes/,
  },
  {
    name: 'a last stage that does not wait for older operations',
    file: QUEUE,
    text: 'this.count = this.keptCount;',
    replacement: '',
    scenario: ['staged 0', 'staged 0', ''],
    violation: /^the stream is out of order/,
  },
  {
    name: 'a latch that is free before the last stage',
    file: QUEUE,
    text: 'this.keepsTickets = hasLastStage;',
    replacement: '',
    scenario: ['staged 0', 'sharer 0', ''],
    violation: /^a change is visible before/,
  },
  {
    name: 'a latch that is passed on to an operation without a last stage',
    file: QUEUE,
    text: 'latch.usersAhead() : latch.ticketsAhead()',
    replacement: 'latch.usersAhead() : latch.usersAhead()',
    scenario: ['staged 0', 'together 0', ''],
    violation: /^a change is visible before/,
  },
  {
    name: 'an ended ticket that still counts as passed on',
    file: LATCH,
    text: 'ONE_TICKET + ONE_PASSED',
    replacement: 'ONE_TICKET',
    scenario: ['staged 0', 'staged 0', 'staged 0'],
    violation: /^(no mutual exclusion|not serializable|starvation|deadlock)/,
  },
];

test.each(FAULTS)('the model checker detects $name', (fault) => {
  expect(() => exploreLatches(fault.scenario, [fault])).toThrow(fault.violation);
});

test('the model checker detects that endless tickets can starve a waiter that never requests priority', () => {
  expect(() => exploreLatches(['forever sorted 0', 'waiter 0', ''])).toThrow(/^starvation/);
});
