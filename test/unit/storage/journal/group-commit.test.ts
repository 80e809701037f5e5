/** Tests group commits on a worker's own thread: when they run, and which threads they wake. */

import { beforeEach, expect, test } from 'vitest';
import { OPEN } from '../../../../src/env/files.ts';
import { sleep } from '../../../../src/env/pauses.ts';
import { GroupCommit } from '../../../../src/storage/journal/group-commit.ts';
import { Journal } from '../../../../src/storage/journal/journal.ts';
import { JournalControl } from '../../../../src/storage/journal/journal-control.ts';
import {
  createJournalMemory,
  GLOBAL,
  JOURNAL_STATE,
  openJournal,
  POLICY,
  releaseWord,
} from '../../../../src/storage/journal/journal-memory.ts';
import { MemoryFiles } from './memory-files.ts';

const SET = Buffer.from('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n');
const SHARDS = 2;

let files: MemoryFiles;
let journals: Journal[];
let control: JournalControl;
let words: Int32Array;
/** Records each woken thread, and whether the group commit had ended by then. */
let rung: [number, boolean][];
let nowMs: number;
let syncMs: number;
let syncs: number;

/** One thread's group commit over these journals. */
let round: GroupCommit;

beforeEach(() => {
  files = new MemoryFiles();
  nowMs = 5000;
  syncMs = 0.25;
  syncs = 0;
  rung = [];
  files.onSync = () => {
    syncs++;
    nowMs += syncMs / SHARDS;
  };
  const memory = createJournalMemory(SHARDS, { blockBytes: 256, chainBytes: 64 * 1024, lanes: 1 });
  words = new Int32Array(memory.control);
  for (let shard = 0; shard < SHARDS; shard++) {
    const fd = files.open(`${shard}`, OPEN.create);
    openJournal(memory, shard, { position: 0, fd, fileBytes: 0, salt: 1, policy: POLICY.always });
  }
  journals = Array.from({ length: SHARDS }, (_, shard) => new Journal(memory, shard, files));
  control = new JournalControl(memory);
  round = new GroupCommit({
    sleep,
    memory,
    files,
    clock: { wallMs: () => nowMs, monotonicMs: () => nowMs, uptimeMs: () => nowMs },
    ring: (thread) => rung.push([thread, !round.isRunning()]),
  });
});

function append(): void {
  for (const journal of journals) {
    journal.begin(nowMs);
    journal.verbatim(0, SET, 0, SET.length);
    journal.publish();
  }
}

const areSafe = (): boolean => journals.every((journal) => journal.durable() === journal.head());

/** Runs one group commit so that the sync duration is known. */
function measured(): void {
  append();
  expect(round.run(false, false)).toBe(true);
  append();
  syncs = 0;
}

test('a worker does not sync while the sync duration is unknown', () => {
  append();
  round.runIfFast();
  expect(syncs).toBe(0);
  expect(areSafe()).toBe(false);
});

test('a worker runs fast syncs itself, which makes all published records durable', () => {
  measured();
  round.runIfFast();
  expect(syncs).toBe(SHARDS);
  expect(areSafe()).toBe(true);
});

test('a worker does not run slow syncs until another thread measures them as fast again', () => {
  syncMs = 5;
  measured();
  round.runIfFast();
  expect(syncs).toBe(0);
  syncMs = 0.25;
  expect(round.run(false, false)).toBe(true);
  append();
  syncs = 0;
  round.runIfFast();
  expect(syncs).toBe(SHARDS);
});

test('a worker does not wait while another thread runs a group commit', () => {
  measured();
  Atomics.store(words, GLOBAL.round, 1);
  round.runIfFast();
  expect(syncs).toBe(0);
  expect(round.isRunning()).toBe(true);
  releaseWord(words, GLOBAL.round);
  round.runIfFast();
  expect(areSafe()).toBe(true);
});

test('waiting threads are woken once the next group commit can begin', () => {
  measured();
  control.register(3);
  control.register(40);
  round.runIfFast();
  expect(rung.sort(([a], [b]) => a - b)).toEqual([
    [3, true],
    [40, true],
  ]);
});

test('a failed sync on a worker stops all syncs, and wakes the journal thread', () => {
  measured();
  files.failSyncs = 1;
  Atomics.store(words, GLOBAL.bell, 0);
  round.runIfFast();
  expect(control.state).toBe(JOURNAL_STATE.syncFailed);
  expect(Atomics.load(words, GLOBAL.bell)).not.toBe(0);
  syncs = 0;
  round.runIfFast();
  expect(syncs).toBe(0);
  expect(areSafe()).toBe(false);
  expect(round.isRunning()).toBe(false);
});

test.each([
  { kind: 'a fast once-per-second round', due: true, ms: 100, wanted: 0 },
  { kind: 'a slow once-per-second round', due: true, ms: 600, wanted: 1 },
  { kind: 'a fast round that a client waits for', due: false, ms: 0.25, wanted: 1 },
])('$kind over several files sets the request for sync lanes to $wanted', ({ due, ms, wanted }) => {
  syncMs = ms;
  append();
  expect(round.run(due, false)).toBe(true);
  expect(syncs).toBe(SHARDS);
  expect(words[GLOBAL.lanesWanted]).toBe(wanted);
});
