/**
 * Simulates a process crash or a power loss at a random system call of a store. The store must reopen with the state
 * from before the interrupted step, the state after it, or a log between the two. `npm run test:long -- raft-store`
 * runs the test for longer.
 */
import assert from 'node:assert';
import * as fc from 'fast-check';
import { test } from 'vitest';
import { readWhole } from '../../../../src/env/files.ts';
import type { LogEntry } from '../../../../src/features/raft/core/raft-types.ts';
import { restoreLog } from '../../../../src/features/raft/driver/restore-log.ts';
import type { FileStore } from '../../../../src/features/raft/store/file-store.ts';
import { adopt, append, DIRECTORY, dataEntry, entriesOf, newFiles, openStore } from './store-samples.ts';

const RUNS = Number(process.env['STORE_RUNS'] ?? 80);
const STEPS = 60;

interface State {
  readonly term: number;
  readonly snapshot: number;
  /** The log entries after the snapshot. */
  readonly entries: readonly LogEntry[];
}

/** The expected state after a step, and the function that performs the step. */
type Step = [State, () => void];

class Run {
  private readonly files = newFiles();
  private store = openStore(this.files);
  private state: State = { term: 0, snapshot: 0, entries: [] };
  /** Log entries up to here are never dropped. */
  private committed = 0;
  private lastTerm = 0;
  /** The states of the forked regions, starting with region 1. */
  private readonly forks: State[] = [];
  private seed: number;

  constructor(seed: number) {
    this.seed = seed;
  }

  private below(limit: number): number {
    this.seed = (Math.imul(this.seed, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * limit);
  }

  private stateOf(store: FileStore): State {
    restoreLog(store, () => {});
    const snapshot = store.snapshot?.head.index ?? 0;
    if (store.snapshot) assert.equal(String(readWhole(this.files, store.snapshot.path)), `data at ${snapshot}`);
    return { term: store.vote.term, snapshot, entries: entriesOf(store, snapshot + 1) };
  }

  private nextStep(): Step {
    const { store, state, files } = this;
    const term = ++this.lastTerm;
    const min = Math.max(this.committed, state.snapshot);
    const index = min + this.below(store.lastIndex - min + 1);
    const upToIndex = state.entries.slice(0, index - state.snapshot);
    const added = Array.from({ length: 1 + this.below(4) }, (_, i) =>
      dataEntry(store.lastIndex + 1 + i, term, this.below(3) * 21),
    );
    const installed = index + 1 + this.below(3);
    const appends: Step = [{ ...state, entries: [...state.entries, ...added] }, () => append(store, ...added)];
    const steps: Step[] = [
      ...[appends, appends, appends, appends, appends],
      [appends[0], () => this.appendOnFullDisk(added)],
      [state, () => store.seal()],
      [{ ...state, term }, () => store.saveVote({ term, votedFor: 1 })],
      [{ ...state, entries: upToIndex }, () => store.dropAfter(index)],
      [state, () => store.compact(state.snapshot, this.below(3) * 100)],
      [{ ...state, snapshot: installed, entries: [] }, () => this.install(installed, term)],
      [state, () => this.fork(index, { ...state, term: 0, entries: upToIndex })],
    ];
    const rest = state.entries.slice(upToIndex.length);
    if (upToIndex.length > 0)
      steps.push([
        { ...state, snapshot: index, entries: rest },
        () => adopt(files, store, index, upToIndex.at(-1)!.term),
      ]);
    return steps[this.below(steps.length)];
  }

  private appendOnFullDisk(entries: LogEntry[]): void {
    this.files.sectorsLeft = this.below(6);
    this.store.append(entries, (error) => {
      this.files.sectorsLeft = Number.POSITIVE_INFINITY;
      if (error !== null) throw error;
    });
  }

  private install(index: number, term: number): void {
    adopt(this.files, this.store, index, term);
    this.store.resetLog(index);
  }

  private fork(index: number, state: State): void {
    this.committed = index;
    this.store.fork(this.forks.push(state), index);
  }

  step(): void {
    const { files, forks } = this;
    const [next, run] = this.nextStep();
    const crashes = this.below(3) === 0;
    const forksBefore = forks.length;
    if (crashes) files.callsLeft = this.below(this.below(2) === 0 ? 4 : 16);
    try {
      run();
      this.state = next;
    } catch (error) {
      if (files.callsLeft >= 0 && (error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    }
    if (!crashes) return;
    const wasInterrupted = files.callsLeft < 0;
    this.restart(wasInterrupted ? next : this.state);
    if (wasInterrupted && forks.length > forksBefore && !files.exists(`${DIRECTORY}/region-${forks.length}`))
      forks.pop();
  }

  private restart(next: State): void {
    const { files, state } = this;
    files.callsLeft = Number.POSITIVE_INFINITY;
    const odds = this.below(6);
    // With odds of 5, only the process crashes. Its unsynced changes remain, and a later power loss may still drop
    // them.
    if (odds < 5) files.losePower(() => this.below(5) < odds);
    this.store = openStore(files);
    const found = this.stateOf(this.store);
    const [shorter, longer = shorter] = [state, next]
      .filter(({ snapshot }) => snapshot === found.snapshot)
      .sort((a, b) => a.entries.length - b.entries.length);
    // Two torn writes can combine into a vote between the two terms, which no other node has seen.
    assert(state.term <= found.term && found.term <= next.term, 'the vote is lost');
    assert(shorter !== undefined, 'the snapshot is lost');
    assert.deepEqual(found.entries, longer.entries.slice(0, Math.max(found.entries.length, shorter.entries.length)));
    this.state = found;
  }

  finish(): void {
    this.restart(this.state);
    for (const [i, state] of this.forks.entries()) assert.deepEqual(this.stateOf(openStore(this.files, i + 1)), state);
  }
}

test('a store keeps acknowledged writes, and never restores dropped entries', async () => {
  const property = fc.property(fc.noShrink(fc.noBias(fc.nat())), (seed) => {
    const run = new Run(seed);
    for (let i = 0; i < STEPS; i++) run.step();
    run.finish();
  });
  await fc.assert(property, { numRuns: RUNS });
});
