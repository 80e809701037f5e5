/**
 * Tests the shared tables that grow on demand. In each test, an object created before the growth stands for another
 * thread, and accesses data far beyond the memory it initially saw. The tests then make the OS deny further memory.
 */
import { expect, test } from 'vitest';
import { createGrowingMemory, GrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import { SharedJson } from '../../../../native-free-shm/sync/shared-json.ts';
import { AclLog, createAclLog } from '../../../../src/engine/acl/acl-log.ts';
import { createEventLog, EVENT, EventLog, READ_ALL, READ_LOST, WANT } from '../../../../src/engine/pubsub/event-log.ts';
import { createTrackingTable, TrackingTable } from '../../../../src/engine/pubsub/tracking-table.ts';
import { scriptSha } from '../../../../src/engine/scripting/script-sha.ts';
import { NOT_STORED } from '../../../../src/engine/scripting/script-sources.ts';
import { createScriptStore, ScriptStore } from '../../../../src/engine/scripting/script-store.ts';
import { ClientRecords, createClientRecords } from '../../../../src/engine/stats/client-records.ts';
import { createLatencyHistograms, LatencyHistograms } from '../../../../src/engine/stats/latency-histograms.ts';
import { createSlowLog, SlowLog } from '../../../../src/engine/stats/slow-log.ts';
import { Args } from '../../../../src/resp/args.ts';
import { committedBytes, refuseGrowth } from '../../../support/shared-buffers.ts';

const MIB = 2 ** 20;
const numbers = (length: number): number[] => [...Array(length).keys()];

test.each(['bytes', 'i32', 'f64'] as const)('a write through `%s` is visible after another thread grows it', (kind) => {
  const memory = createGrowingMemory(100 * MIB);
  const [early, other] = [new GrowingMemory(structuredClone(memory)), new GrowingMemory(memory)];
  for (const end of [MIB, 70 * MIB]) {
    expect(other.reach(end)).toBe(true);
    const last = end / other[kind].BYTES_PER_ELEMENT - 1;
    early[kind][last] = 7;
    expect(other[kind][last]).toBe(7);
    expect(committedBytes(memory)).toBeLessThan(2 * end);
  }
  expect([other.reach(100 * MIB), other.reach(100 * MIB + 1)]).toEqual([true, false]);
});

test('a SharedJson value grows for all threads, and keeps its old value if memory is denied', () => {
  const memory = createGrowingMemory(16 * MIB);
  const [early, other] = [new SharedJson<string>(memory), new SharedJson<string>(memory)];
  other.write('x'.repeat(100_000));
  refuseGrowth(memory);
  expect([early.write('y'.repeat(MIB)), early.read()?.length]).toEqual([false, 100_000]);
});

test('client records grow for all threads, and open fails until one is closed if memory is denied', () => {
  const memory = createClientRecords(2, 2 ** 20);
  const [early, other] = [new ClientRecords(memory, 0), new ClientRecords(memory, 1)];
  const { watchWords } = early;
  const open = (id: number): number => other.open({ id, addr: `a${id}`, laddr: 'b', fd: 1, nowMs: 0 });
  const last = numbers(500).map(open)[499];
  const ticket = other.newWatchTicket(last);
  expect(watchWords.i32[other.watchIndex(last)]).toBe(ticket);
  early.kill(last, 499);
  expect([other.killWanted(last), early.list().at(-1)?.addr]).toEqual([true, 'a498']);
  refuseGrowth(memory);
  expect(numbers(500).map(open)).toContain(-1);
  other.close(last);
  expect(open(1)).toBe(last);
});

test('the slow log and the ACL log drop their oldest entries instead of growing', () => {
  const memory = { slow: createSlowLog(), acl: createAclLog() };
  const [early, other] = [0, 1].map(() => ({ slow: new SlowLog(memory.slow), acl: new AclLog(memory.acl) }));
  const limits = { maxEntries: 10_000, maxArguments: 32, maxBytes: 128 };
  const addAll = (count: number): void => {
    for (const n of numbers(count)) {
      other.slow.add(Args.of(`${n}`), () => false, 1, 1, { addr: 'a', name: '' }, limits);
      other.acl.add({ reason: 'key', context: 'lua', object: `${n}`, user: 'u', client: 'c' }, 0, 10_000);
    }
  };
  const shown = () => [
    early.slow.newest(10_000).map(({ args }) => Number(args[0])),
    early.acl.newest(10_000).map(({ object }) => Number(object)),
  ];
  addAll(100);
  expect(shown()).toEqual([numbers(100).reverse(), numbers(100).reverse()]);
  refuseGrowth(memory);
  addAll(1000);
  expect(shown()).toEqual([170, 128].map((kept) => numbers(1000).reverse().slice(0, kept)));
});

test('latency histograms grow for all threads, and drop the samples of new commands if memory is denied', () => {
  const memory = createLatencyHistograms(640, 2);
  const [early, other] = [new LatencyHistograms(memory, 0), new LatencyHistograms(memory, 1)];
  const calls = (): number => early.distribution(numbers(640)).reduce((sum, [, count]) => sum + count, 0);
  for (const command of numbers(100)) other.add(command, 5, 1);
  expect(calls()).toBe(100);
  early.reset();
  refuseGrowth(memory);
  for (const command of numbers(640)) other.add(command, 5, 1);
  expect(calls()).toBe(124);
});

test('if memory is denied, new scripts and libraries are refused, and libraries can still be deleted', () => {
  const memory = createScriptStore();
  const [early, other] = [new ScriptStore(memory), new ScriptStore(memory)];
  const source = (n: number, bytes = 1000): Buffer => Buffer.alloc(bytes, `${n} `);
  const load = (code: Buffer) => other.scripts.add(scriptSha(code), code, true, Infinity).handle;
  const handles = numbers(500).map((n) => load(source(n)));
  for (const n of numbers(100)) other.putLibrary(`l${n}`, source(n));
  expect([early.scripts.touch(handles[499]), early.scripts.read(handles[499])]).toEqual([true, source(499)]);
  expect(early.libraryPayloads()).toEqual(numbers(100).map((n) => source(n)));
  refuseGrowth(memory);
  expect([load(source(0, MIB)), other.putLibrary('long', source(0, MIB))]).toEqual([NOT_STORED, false]);
  let count = 100;
  while (other.putLibrary(`l${count}`, source(count, 10))) count++;
  for (const n of numbers(count)) other.deleteLibrary(`l${n}`);
  expect([early.libraryPayloads(), early.libraryBytes]).toEqual([[], 0]);
});

test('the event log reports a record that it could not store as lost, and delivers later records', () => {
  const memory = createEventLog(2, 64 * MIB);
  const [early, other] = [0, 1].map((worker) => new EventLog(memory, worker, () => {}));
  early.want(WANT.subscriptions, true);
  const pass = (bytes: number): unknown[] => {
    const seen: unknown[] = [];
    const message = Buffer.alloc(bytes, 'message');
    const position = other.append(EVENT.message, 0, 0, 0, message, 0, bytes);
    for (let outcome = -1; outcome !== READ_ALL;) {
      outcome = early.read(({ buf, aStart, aEnd }) => seen.push(message.equals(buf.subarray(aStart, aEnd))));
      if (outcome === READ_LOST) seen.push(early.lostFrom <= position ? 'lost' : 'lost unnoticed');
    }
    return seen;
  };
  expect(pass(600_000)).toEqual([true]);
  refuseGrowth(memory);
  expect([600_000, 600_000, 10].map(pass)).toEqual([['lost'], [true], [true]]);
});

test('the tracking table commits memory for its keys only, and register fails if more is denied', () => {
  const memory = createTrackingTable(2, 2);
  const [early, other] = [new TrackingTable(memory), new TrackingTable(memory)];
  for (const i of numbers(10_000)) other.register(0, Math.imul(i, 0x9e3779b1), 1);
  expect(committedBytes(memory)).toBeLessThan(MIB);
  expect(early.take(0, Math.imul(9999, 0x9e3779b1))).toBe(true);
  refuseGrowth(memory);
  const registered = numbers(1000).filter((i) => early.register(1, i, 0));
  expect([early.register(0, 5, 0), registered.length, early.keys()]).toEqual([true, 256, 10_256]);
});
