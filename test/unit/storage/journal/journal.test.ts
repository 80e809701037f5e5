import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createPoolMemory, PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import { OPEN } from '../../../../src/env/files.ts';
import { parseHeader } from '../../../../src/storage/journal/batch-header.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import {
  createJournalMemory,
  JOURNAL_STATE,
  type JournalMemory,
  JournalWords,
  openJournal,
  POLICY,
} from '../../../../src/storage/journal/journal-memory.ts';
import { MemoryFiles } from './memory-files.ts';

interface World {
  files: MemoryFiles;
  memory: JournalMemory;
  journals: Journal[];
}

function world(shards: number, position = 0, blockBytes = 256, blocks = 64): World {
  const files = new MemoryFiles();
  const memory = createJournalMemory(shards, { blockBytes, chainBytes: blockBytes * blocks, backlogBytes: 4096 });
  for (let shard = 0; shard < shards; shard++) {
    const fd = files.open(`shard-${shard}`, OPEN.create);
    openJournal(memory, shard, { position, fd, fileBytes: 0, salt: 7 + shard, policy: POLICY.everysec });
  }
  return { files, memory, journals: attach(memory, files) };
}

function attach(memory: JournalMemory, files: MemoryFiles): Journal[] {
  return Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, files));
}

/** Record bytes of a file without its batch headers. */
function records(file: Buffer): string {
  let text = '';
  for (let at = 0; at < file.length;) {
    const header = parseHeader(file, at, file.length);
    if (header === null) throw new Error(`no header at ${at}`);
    at += header.lineBytes + header.bytes;
    text += file.toString('latin1', at - header.bytes, at);
  }
  return text;
}

const frame = (...args: string[]): string =>
  `*${args.length}\r\n` + args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('');

const MIB = 2 ** 20;

/** Returns two journals that share a pool of 16 MiB. */
function inSmallPool(): World & { pool: PagePool } {
  const files = new MemoryFiles();
  const pool = createPoolMemory(16 * MIB);
  const memory = createJournalMemory(2, { pools: [pool, pool] });
  for (const shard of [0, 1]) {
    const fd = files.open(`shard-${shard}`, OPEN.create);
    openJournal(memory, shard, { position: 0, fd, fileBytes: 0, salt: 7, policy: POLICY.everysec });
  }
  return { files, memory, journals: attach(memory, files), pool: PagePool.of(pool) };
}

function stage(journal: Journal, text: string): void {
  journal.begin(1);
  journal.verbatim(0, Buffer.from(text), 0, text.length);
}

test('records can be skipped while the pool has no free page', () => {
  const { files, journals, pool } = inSmallPool();
  const pages: number[] = [];
  for (let page: number; (page = pool.takeForLog(1)) !== 0;) pages.push(page);
  journals[0].skipRecords();
  expect([journals[0].head(), journals[0].durable(), journals[0].undrained()]).toEqual([1, 1, false]);
  for (const page of pages) pool.give(page, 1);
  stage(journals[0], frame('SET', 'k', 'lost'));
  journals[0].publish();
  journals[0].skipRecords();
  stage(journals[0], frame('SET', 'k', 'kept'));
  journals[0].publish();
  expect(journals[0].head() - journals[0].written()).toBe(frame('SET', 'k', 'kept').length);
  journals[0].drain();
  expect(records(files.content('shard-0'))).toBe(frame('SET', 'k', 'kept'));
});

describe('a long record', () => {
  test('can be written after `reserve`, even if other threads take all remaining pages', () => {
    const { files, journals, pool } = inSmallPool();
    const set = frame('SET', 'k', 'v'.repeat(6 * MIB));
    expect(journals.map((journal) => journal.reserve(set.length + 100))).toEqual([true, false]);
    while (pool.takeForLog(1) !== 0);
    stage(journals[0], set);
    journals[0].publish();
    journals[0].drain();
    expect(records(files.content('shard-0')) === frame('SELECT', '0') + set).toBe(true);
  });

  test('keeps no pages if `reserve` fails because another thread takes pages meanwhile', () => {
    const { journals, pool } = inSmallPool();
    const take = pool.take.bind(pool);
    let left = 5;
    pool.take = (pages, usesSpare) => (left-- > 0 ? take(pages, usesSpare) : 0);
    expect([journals[0].reserve(6 * MIB), pool.takenBytes()]).toEqual([false, 0]);
  });

  test('uses pages that were freed after `reserve`, and releases the reserved pages untouched', () => {
    const { journals, pool } = inSmallPool();
    const pages = (4 * MIB) / 4096;
    const oldValue = pool.take(pages, false);
    expect(journals[0].reserve(3 * MIB)).toBe(true);
    pool.give(oldValue, pages);
    stage(journals[0], 'v'.repeat(3 * MIB - 100));
    journals[0].releaseHeld();
    expect([pool.takenBytes(), pool.residentBytes()]).toEqual([3 * MIB, 4 * MIB]);
  });
});

describe('Journal', () => {
  test('a unit becomes visible with publish, not before, and a SELECT comes with the first record of a database', () => {
    const { files, journals } = world(1);
    const [journal] = journals;
    const set = Buffer.from(frame('SET', 'k', 'v'));
    journal.begin(1000);
    journal.verbatim(0, set, 0, set.length);
    expect(journal.end()).toBe(frame('SELECT', '0').length + set.length);
    expect(journal.undrained()).toBe(false);
    expect(journal.head()).toBe(0);
    journal.publish();
    expect(journal.undrained()).toBe(true);
    expect(journal.drain()).toBe(true);
    expect(journal.written()).toBe(journal.head());
    journal.begin(1001);
    journal.verbatim(0, set, 0, set.length);
    journal.command(3, 5);
    journal.argText('SET');
    journal.arg(set, 0, 2);
    journal.argNumber(-12345678901234);
    journal.argBig(1n << 63n);
    journal.argText('x'.repeat(700));
    journal.publish();
    expect(journal.drain()).toBe(true);
    const expected =
      frame('SELECT', '0') +
      frame('SET', 'k', 'v') +
      frame('SET', 'k', 'v') +
      frame('SELECT', '3') +
      frame('SET', '*3', '-12345678901234', '9223372036854775808', 'x'.repeat(700));
    expect(records(files.content('shard-0'))).toBe(expected);
    expect(journal.head()).toBe(expected.length);
  });

  test('an unpublished unit leaves no bytes, even if it spans several blocks', () => {
    const { files, memory, journals } = world(1);
    const other = attach(memory, files)[0];
    const big = Buffer.from(frame('SET', 'a', 'b'.repeat(2000)));
    const small = Buffer.from(frame('SET', 'c', 'd'));
    for (const journal of [...journals, other, ...journals]) {
      journal.begin(1);
      journal.verbatim(5, big, 0, big.length);
      journal.begin(1);
      journal.verbatim(0, small, 0, small.length);
      journal.publish();
      journal.drain();
    }
    expect(records(files.content('shard-0'))).toBe(frame('SELECT', '0') + small.toString().repeat(3));
  });

  test('publishing a record with missing arguments throws', () => {
    const { journals } = world(1);
    journals[0].begin(1);
    journals[0].command(0, 2);
    journals[0].argText('DEL');
    expect(() => journals[0].publish()).toThrow(/lacks 1/);
  });

  test('the backlog is full until it is drained, and a started unit may exceed the limit', () => {
    const { journals } = world(1);
    const [journal] = journals;
    const set = Buffer.from(frame('SET', 'k', 'v'.repeat(5000)));
    expect(journal.backlogFull()).toBe(false);
    journal.begin(1);
    journal.verbatim(0, set, 0, set.length);
    journal.verbatim(0, set, 0, set.length);
    journal.publish();
    expect(journal.backlogFull()).toBe(true);
    expect(journal.reserve(10_000)).toBe(false);
    journal.drain();
    expect(journal.backlogFull()).toBe(false);
    expect(journal.reserve(10_000)).toBe(true);
  });

  test('a unit of several commands leaves a quarter of the chain free for the records of its last command', () => {
    const [journal] = world(1).journals;
    const capacity = 256 * 64 - 2 * 256;
    expect([journal.reserve(capacity), journal.reserve(capacity + 1)]).toEqual([true, false]);
    const greatest = 256 * 48 - 2 * 256;
    expect([journal.reserve(greatest, true), journal.reserve(greatest + 1, true)]).toEqual([true, false]);
  });

  test('on a full disk, the file is truncated to whole batches, the failure is flagged, and a retry writes the rest', () => {
    const { files, memory, journals } = world(1);
    const [journal] = journals;
    const state = new Int32Array(memory.control);
    const set = Buffer.from(frame('SET', 'k', 'v'.repeat(100)));
    const append = (): void => {
      journal.begin(1);
      journal.verbatim(0, set, 0, set.length);
      journal.publish();
    };
    append();
    expect(journal.drain()).toBe(true);
    const good = files.content('shard-0');
    files.capacity = 50;
    append();
    expect(journal.drain()).toBe(false);
    expect(files.content('shard-0')).toEqual(good);
    expect(journal.undrained()).toBe(true);
    expect(state[32]).toBe(JOURNAL_STATE.writeFailed);
    files.capacity = 5000;
    append();
    expect(journal.drain()).toBe(false); // only the journal thread tries again
    expect(journal.retryDrain()).toBe('written');
    expect(records(files.content('shard-0'))).toBe(frame('SELECT', '0') + set.toString().repeat(3));
  });

  test('short writes are completed', () => {
    const { files, journals } = world(1);
    files.shortWrites = 7;
    const set = Buffer.from(frame('SET', 'k', 'v'.repeat(3000)));
    for (let i = 0; i < 3; i++) {
      journals[0].begin(1);
      journals[0].verbatim(0, set, 0, set.length);
      journals[0].publish();
      if (i < 2) journals[0].drain();
    }
    journals[0].drain();
    expect(records(files.content('shard-0'))).toBe(frame('SELECT', '0') + set.toString().repeat(3));
  });

  test('property: the file matches the model for any mix of units from two threads, with 64-byte blocks', async () => {
    const unit = fc.record({
      who: fc.integer({ min: 0, max: 1 }),
      db: fc.integer({ min: 0, max: 12 }),
      sizes: fc.array(fc.integer({ min: 0, max: 300 }), { minLength: 1, maxLength: 4 }),
      how: fc.constantFrom('verbatim', 'effect', 'abort'),
      drain: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(unit, { maxLength: 60 }), fc.integer({ min: 0, max: 2 ** 40 }), (units, position) => {
        const { files, memory, journals } = world(1, position, 64, 128);
        const threads = [journals[0], attach(memory, files)[0]];
        let model = '';
        let db = -1;
        for (const { who, db: unitDb, sizes, how, drain } of units) {
          const journal = threads[who];
          let text = unitDb === db ? '' : frame('SELECT', `${unitDb}`);
          journal.begin(1);
          for (const size of sizes) {
            const value = String.fromCharCode(97 + (size % 26)).repeat(size);
            const bytes = Buffer.from(`..${frame('SET', value)}..`, 'latin1');
            text += frame('SET', value);
            if (how === 'effect') {
              journal.command(unitDb, 2);
              journal.argText('SET');
              journal.arg(Buffer.from(value), 0, size);
            } else journal.verbatim(unitDb, bytes, 2, bytes.length - 2);
          }
          if (how === 'abort') continue;
          db = unitDb;
          model += text;
          expect(journal.end()).toBe(position + model.length);
          journal.publish();
          if (drain || !journal.reserve(1500)) journal.drain();
        }
        threads[0].drain();
        expect(records(files.content('shard-0'))).toBe(model);
        expect(threads[1].head()).toBe(position + model.length);
      }),
      { numRuns: 200 },
    );
  });
});

describe('an assertion fails', () => {
  const stage = (journal: Journal): void => {
    journal.begin(1);
    journal.command(0, 1);
    journal.argText('FLUSHDB');
  };

  test('if a position decreases or overtakes the next one', () => {
    const { memory, journals } = world(1, 100);
    const words = new JournalWords(memory, 0);
    stage(journals[0]);
    journals[0].publish();
    const head = journals[0].head();
    expect(() => words.storeWritten(head + 1)).toThrow(
      `written position of shard 0 is ${head + 1}, not in [100, ${head}]`,
    );
    expect(() => words.storePosition(words.durable, head)).toThrow(`durable position of shard 0 is ${head}, not in`);
    words.storeWritten(head);
    words.storeDurable(head);
    expect(() => words.storeWritten(100)).toThrow('written position of shard 0 is 100, not in');
    expect(() => words.storeDurable(100)).toThrow('synced position of shard 0 is 100, not in');
  });

  test('if two threads append to one journal at the same time', () => {
    const { memory, files, journals } = world(1);
    const [other] = attach(memory, files);
    stage(journals[0]);
    stage(other);
    other.publish();
    expect(() => journals[0].publish()).toThrow('records of shard 0 were appended without its latch');
  });
});
