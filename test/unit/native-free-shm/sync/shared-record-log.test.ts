import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createGrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import {
  type LogRecord,
  RECORD_LOG_WORDS,
  SharedRecordLog,
} from '../../../../native-free-shm/sync/shared-record-log.ts';

const SET = 1;
const DELETE = 2;

/** Simulates a thread whose map is built from the log. */
class Reader {
  readonly values = new Map<string, string>();
  readonly log: SharedRecordLog;

  constructor(words: Int32Array, log: SharedArrayBuffer) {
    this.log = new SharedRecordLog(words, log, {
      apply: (kind, name, body) => {
        if (kind === SET) this.values.set(name, body.toString());
        else this.values.delete(name);
      },
      clear: () => this.values.clear(),
      lasting: () => [...this.values].map(([name, value]) => ({ kind: SET, name, body: Buffer.from(value) })),
    });
  }
}

test('all threads see the same map whenever they read, even after the log restarts', async () => {
  const record = fc.record({
    kind: fc.constantFrom(SET, SET, DELETE),
    name: fc.constantFrom('a', 'bb', 'ccc'),
    body: fc.string({ maxLength: 9 }).map((text) => Buffer.from(text)),
  });
  const change = fc.record({ thread: fc.nat(1), records: fc.array(record, { maxLength: 3 }), reads: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 60 }), (changes) => {
      const words = new Int32Array(new SharedArrayBuffer(RECORD_LOG_WORDS * 4));
      const memory = createGrowingMemory(256);
      const threads = [new Reader(words, memory), new Reader(words, memory)];
      const model = new Map<string, string>();
      for (const { thread, records, reads } of changes) {
        expect(threads[thread].log.change(() => records as LogRecord[])).toBe(true);
        for (const { kind, name, body } of records) {
          if (kind === SET) model.set(name, body.toString());
          else model.delete(name);
        }
        if (reads) threads[1 - thread].log.sync();
        expect(threads[thread].values).toEqual(model);
        if (reads) expect(threads[1 - thread].values).toEqual(model);
      }
    }),
  );
});

test('a change that exceeds the capacity fails and changes nothing', () => {
  const reader = new Reader(new Int32Array(new SharedArrayBuffer(RECORD_LOG_WORDS * 4)), createGrowingMemory(64));
  const set = (value: string) => reader.log.change(() => [{ kind: SET, name: 'a', body: Buffer.from(value) }]);
  expect(set('old')).toBe(true);
  expect(set('x'.repeat(60))).toBe(false);
  expect(reader.values.get('a')).toBe('old');
  expect(set('new')).toBe(true);
});
