/** The control memory shared by a server and its attached threads, and the messages of the attach handshake. */

import type { MessagePort } from 'node:worker_threads';
import { DOORBELL_WORDS, Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { createRingMemory, resetRing } from '../../../native-free-shm/sync/ring.ts';
import type { SettingsMemory } from '../../config/settings-store.ts';
import { COMMAND_CAPACITY } from '../../engine/stats/command-stats.ts';
import { COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';
import type { SharedServer } from '../program-api.ts';
import type { ReplicaMemory } from '../replica/link-view.ts';

/**
 * Identifies the memory layout that attached threads read. It is checked because an application may load two versions
 * of the package.
 */
export { SKEIN_VERSION as LAYOUT_VERSION } from '../../config/version.ts';

/**
 * The result of `share()`. It does not reference the data's memory, because applications often retain it after the
 * server has closed.
 */
export interface Share extends SharedServer {
  /** A random id that identifies the server. */
  readonly id: string;
  /** The thread in which the server runs. */
  readonly threadId: number;
  /** The Int32 words indexed by CONTROL. */
  readonly control: SharedArrayBuffer;
}

/** Indexes of the Int32 words that are shared by a server and all its attached threads. */
export const CONTROL = {
  /** 1 once the server has stopped. */
  closed: 0,
  /** The thread id of the watcher once it is listening, and 0 before. */
  watcher: 1,
  /**
   * Incremented when `closed` or `watcher` changes, and when the watcher responds. Attaching threads wait on it with
   * Atomics.wait.
   */
  news: 2,
  /** The doorbell of the server for the rings of all attached threads. */
  doorbell: DOORBELL_WORDS,
} as const;

/** Returns zeroed memory for the CONTROL words and the server's doorbell, which all attached threads share. */
export function createControl(): SharedArrayBuffer {
  return new SharedArrayBuffer((CONTROL.doorbell + DOORBELL_WORDS) * 4);
}

/**
 * Signals to all attached threads that the server has stopped. A thread that is blocked on a reply detects this within
 * PROBE_MS (server-link.ts).
 */
export function markClosed(control: Int32Array): void {
  Atomics.store(control, CONTROL.closed, 1);
  Atomics.add(control, CONTROL.news, 1);
  Atomics.notify(control, CONTROL.news);
}

/** Indexes of the Int32 words of one attached thread's slot. */
export const SLOT = {
  /** The doorbell on which a synchronous call waits. */
  callBell: 0,
  /** The doorbell of the thread's event loop. */
  loopBell: DOORBELL_WORDS,
  /** Set to 1 by a local read, and cleared when the server collects the counters and key accesses (read-reports.ts). */
  hasReport: 2 * DOORBELL_WORDS,
  /** Set to 1 by the watcher when the thread has terminated. */
  hasDied: 2 * DOORBELL_WORDS + 1,
  /**
   * The server's doorbells for the transaction rings. Its event loop listens on `beginBell`; during an open transaction
   * it blocks on `transactionBell`.
   */
  beginBell: 3 * DOORBELL_WORDS,
  transactionBell: 4 * DOORBELL_WORDS,
} as const;

/** The shared memory of one attached thread. After that thread terminates, the slot is reused for another thread. */
export interface SlotMemory {
  /** The index of the thread's reader flag. */
  readonly reader: number;
  /** The Int32 words indexed by SLOT. */
  readonly words: SharedArrayBuffer;
  /** The counters of the thread's local reads, as Float64 values indexed by COUNTER. */
  readonly counters: SharedArrayBuffer;
  readonly requests: SharedArrayBuffer;
  readonly replies: SharedArrayBuffer;
  /**
   * The rings for `db.transaction()`. They are separate from the other rings, because the server reads only these while
   * a transaction is open.
   */
  readonly transactionRequests: SharedArrayBuffer;
  readonly transactionReplies: SharedArrayBuffer;
  readonly touches: SharedArrayBuffer;
  /**
   * The number of local reads per command id (Float64), and the ring that carries their durations (attached-calls.ts).
   */
  readonly callCounts: SharedArrayBuffer;
  readonly callReports: SharedArrayBuffer;
}

const RING_BYTES = 128 * 1024;
const REPORT_RING_BYTES = 64 * 1024;

/** Returns the doorbells, counters and rings of one attached thread. `reader` is the number of its reader flag. */
export function createSlot(reader: number): SlotMemory {
  return {
    reader,
    words: new SharedArrayBuffer(5 * DOORBELL_WORDS * 4),
    counters: new SharedArrayBuffer(COUNTER_NAMES.length * 8),
    requests: createRingMemory(RING_BYTES),
    replies: createRingMemory(RING_BYTES),
    transactionRequests: createRingMemory(RING_BYTES),
    transactionReplies: createRingMemory(RING_BYTES),
    touches: createRingMemory(REPORT_RING_BYTES),
    callCounts: new SharedArrayBuffer(COMMAND_CAPACITY * 8),
    callReports: createRingMemory(REPORT_RING_BYTES),
  };
}

/** Returns a doorbell that wakes the slot's thread, whether it is blocked in a call or idle in its event loop. */
export function bellOf(slot: SlotMemory): { ring(): void } {
  return bothBells(slot, SLOT.callBell, SLOT.loopBell);
}

/** Returns a doorbell that wakes the server for the slot's transaction rings, inside or outside a transaction. */
export function transactionBellOf(slot: SlotMemory): { ring(): void } {
  return bothBells(slot, SLOT.transactionBell, SLOT.beginBell);
}

function bothBells(slot: SlotMemory, firstWord: number, secondWord: number): { ring(): void } {
  const words = new Int32Array(slot.words);
  const first = new Doorbell(words, firstWord);
  const second = new Doorbell(words, secondWord);
  return {
    ring() {
      first.ring();
      second.ring();
    },
  };
}

/** Clears the words, counters and rings of a terminated thread's slot, so that the slot can be reused. */
export function resetSlot(slot: SlotMemory): void {
  const { requests, replies, transactionRequests, transactionReplies, touches, callReports } = slot;
  for (const memory of [slot.words, slot.counters, slot.callCounts]) new Uint8Array(memory).fill(0);
  for (const ring of [requests, replies, transactionRequests, transactionReplies, touches, callReports])
    resetRing(ring);
}

/** The shared memory that an admitted thread needs to access a server. */
export interface Admission {
  /** See Share.id. */
  readonly serverId: string;
  readonly control: SharedArrayBuffer;
  readonly slot: SlotMemory;
  readonly shared: SharedMemory;
  readonly journal: JournalMemory;
  readonly settings: SettingsMemory;
  /**
   * The control words of HOTKEYS and of the event log. They indicate whether HOTKEYS or MONITOR must observe every
   * command.
   */
  readonly hotKeys: { readonly control: SharedArrayBuffer };
  readonly eventLog: { readonly control: SharedArrayBuffer };
  /** The memory of the server's SharedClock. */
  readonly time: SharedArrayBuffer;
  /** Null if the server was created without `replicaof`. */
  readonly replica: ReplicaMemory | null;
}

/** The response to an attach request: null if all slots are in use. */
export type Answer = Admission | null;

/**
 * The admission for the parent of the server's thread, as with `ownThread`. `lifeline` closes when the server's thread
 * exits.
 */
export interface ProgramAdmission {
  readonly share: Share;
  readonly admission: Admission;
  readonly lifeline: MessagePort;
}
