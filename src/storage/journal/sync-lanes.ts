/**
 * Syncs several files in parallel. The thread that runs the group commit syncs one file itself and assigns the others
 * to *lanes*: dedicated threads that only call fsync. (The libuv thread pool is not used, because an fsync would queue
 * behind other work there.) Without lanes, the files are synced sequentially. The acceptor starts the lanes only when a
 * group commit requests them, because each lane takes about 8 MB and many servers never need one.
 *
 *   words of a lane   doorbell (16) │ task: 0 none, 1 + file descriptor │ result: 0 running, 1 done, < 0 errno
 *
 * Invariant 1: a lane has at most one task. The thread that holds GLOBAL.round assigns the next task only after it has
 *              read the result.
 * Invariant 2: `sync` returns only after all syncs that it started have finished, even if one of them failed.
 */
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { errnoOf, type Files } from '../../env/files.ts';
import { GLOBAL, type JournalMemory, LANE_WORDS } from './journal-memory.ts';

const TASK = 16;
const RESULT = 17;
const DONE = 1;
/** A sleeping lane reads GLOBAL.stop at this interval, even if it is not woken. */
const LANE_SLEEP_MS = 60_000;

/** The group commit's side of the lanes. `sync` blocks the calling thread. */
export class SyncLanes {
  private readonly i32: Int32Array;
  private readonly files: Files;
  private readonly bells: Doorbell[] = [];
  /** The error number of the last failed sync. */
  errno = 0;

  constructor(memory: JournalMemory, files: Files) {
    this.i32 = new Int32Array(memory.control);
    this.files = files;
    for (let lane = 0; lane < memory.lanes; lane++) this.bells.push(new Doorbell(this.i32, laneAt(lane)));
  }

  /**
   * Syncs all files. Returns -1 on success, or the index of a file whose sync failed, with its error number in `errno`.
   */
  sync(fds: readonly number[]): number {
    let failed = -1;
    for (let next = 0; next < fds.length;) {
      const first = next++;
      const left = fds.length - next;
      const assigned = left === 0 ? 0 : Math.min(Atomics.load(this.i32, GLOBAL.lanesRunning), left);
      for (let lane = 0; lane < assigned; lane++) this.assign(lane, fds[next + lane]);
      const own = syncOne(this.files, fds[first]);
      if (own < 0) failed = this.fail(first, own);
      for (let lane = 0; lane < assigned; lane++) {
        const result = this.await(lane);
        if (result < 0) failed = this.fail(next + lane, result);
      }
      if (failed >= 0) return failed;
      next += assigned;
    }
    return failed;
  }

  /** Asks the acceptor to start the lanes, unless they are running. */
  request(): void {
    if (Atomics.load(this.i32, GLOBAL.lanesRunning) < this.bells.length) Atomics.store(this.i32, GLOBAL.lanesWanted, 1);
  }

  /** Wakes the lanes, which exit if GLOBAL.stop says that the journal thread has finished. */
  wakeAll(): void {
    for (const bell of this.bells) bell.ring();
  }

  private fail(index: number, errno: number): number {
    this.errno = errno;
    return index;
  }

  private assign(lane: number, fd: number): void {
    const at = laneAt(lane);
    Atomics.store(this.i32, at + RESULT, 0);
    Atomics.store(this.i32, at + TASK, 1 + fd);
    this.bells[lane].ring();
  }

  private await(lane: number): number {
    const at = laneAt(lane) + RESULT;
    for (;;) {
      const result = Atomics.load(this.i32, at);
      if (result !== 0) return result;
      Atomics.wait(this.i32, at, 0);
    }
  }
}

function laneAt(lane: number): number {
  return GLOBAL.lanes + lane * LANE_WORDS;
}

/** Syncs one file. Returns DONE or an error number. */
function syncOne(files: Files, fd: number): number {
  try {
    files.syncData(fd);
    return DONE;
  } catch (error) {
    return errnoOf(error);
  }
}

/**
 * Returns true if a group commit has requested lanes, none are running and `mayStart` agrees. The caller must then
 * start all lanes, because tasks are assigned to them from now on.
 */
export function takeLaneRequest(memory: JournalMemory, mayStart = () => true): boolean {
  const i32 = new Int32Array(memory.control);
  if (Atomics.exchange(i32, GLOBAL.lanesWanted, 0) === 0) return false;
  if (Atomics.load(i32, GLOBAL.lanesRunning) !== 0 || !mayStart()) return false;
  // The lanes can be counted as running already, because a lane also executes a task that was assigned before its
  // thread started.
  return Atomics.exchange(i32, GLOBAL.lanesRunning, memory.lanes) === 0;
}

/** Runs the loop of a lane, on its own thread. Returns when the journal thread has finished. */
export function runLane(memory: JournalMemory, lane: number, files: Files): void {
  const i32 = new Int32Array(memory.control);
  const at = laneAt(lane);
  const bell = new Doorbell(i32, at);
  while (Atomics.load(i32, GLOBAL.stop) !== 2) {
    bell.waitSync(LANE_SLEEP_MS);
    const task = Atomics.exchange(i32, at + TASK, 0);
    if (task === 0) continue;
    Atomics.store(i32, at + RESULT, syncOne(files, task - 1));
    Atomics.notify(i32, at + RESULT);
  }
}
