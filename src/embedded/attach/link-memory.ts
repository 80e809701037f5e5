/** What a server and its attached threads share besides the data, and what they send each other to begin. */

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

/** Changes with any layout that an attached thread reads: a program may have two copies of the package. */
export { SKEIN_VERSION as LAYOUT_VERSION } from '../../config/version.ts';

/**
 * What `share()` returns. It has none of the data's memory, because programs keep it for longer than the server lives.
 */
export interface Share extends SharedServer {
  /** A name that no other server has. */
  readonly id: string;
  /** The thread in which the server runs. */
  readonly threadId: number;
  /** The words of CONTROL. */
  readonly control: SharedArrayBuffer;
}

/** The Int32 words that all attached threads of a server see. */
export const CONTROL = {
  /** It is 1 when the server has ended. */
  closed: 0,
  /** The id of the watcher's thread once it listens, else 0. */
  watcher: 1,
  /** Counts the changes of the two words above, and the watcher's answers. Threads that are attaching wait on it. */
  news: 2,
  /** The doorbell of the server for the rings of all attached threads. */
  doorbell: DOORBELL_WORDS,
} as const;

/** Returns zeroed memory for the CONTROL words and the server's doorbell, which all attached threads share. */
export function createControl(): SharedArrayBuffer {
  return new SharedArrayBuffer((CONTROL.doorbell + DOORBELL_WORDS) * 4);
}

/**
 * Tells all attached threads that the server has ended. Those that wait for a reply notice it within PROBE_MS
 * (server-link.ts).
 */
export function markClosed(control: Int32Array): void {
  Atomics.store(control, CONTROL.closed, 1);
  Atomics.add(control, CONTROL.news, 1);
  Atomics.notify(control, CONTROL.news);
}

/** The Int32 words of one attached thread. */
export const SLOT = {
  /** The doorbell on which a synchronous call waits. */
  callBell: 0,
  /** The doorbell of the thread's event loop. */
  loopBell: DOORBELL_WORDS,
  /** It is 1 from a local read until the server collects the counters and touches (read-reports.ts). */
  hasReport: 2 * DOORBELL_WORDS,
  /** The watcher sets it to 1 when the thread has died. */
  hasDied: 2 * DOORBELL_WORDS + 1,
  /** The server's doorbells for the transaction rings: that of its event loop, and the one for open transactions. */
  beginBell: 3 * DOORBELL_WORDS,
  transactionBell: 4 * DOORBELL_WORDS,
} as const;

/** The memory of one attached thread. The next thread gets it after this one's death. */
export interface SlotMemory {
  /** The number of its reader flag. */
  readonly reader: number;
  /** The words of SLOT. */
  readonly words: SharedArrayBuffer;
  /** The counters of its local reads, as Float64 indexed by COUNTER. */
  readonly counters: SharedArrayBuffer;
  readonly requests: SharedArrayBuffer;
  readonly replies: SharedArrayBuffer;
  /** The rings of `db.transaction()`. They are separate, because only they are read while a transaction is open. */
  readonly transactionRequests: SharedArrayBuffer;
  readonly transactionReplies: SharedArrayBuffer;
  readonly touches: SharedArrayBuffer;
  /** The number of its local reads as Float64 by command id, and the ring of their durations (attached-calls.ts). */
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

/** Returns what wakes the thread of a slot, whether it waits in a call or in its event loop. */
export function bellOf(slot: SlotMemory): { ring(): void } {
  return bothBells(slot, SLOT.callBell, SLOT.loopBell);
}

/** Returns what wakes the server for the transaction rings of a slot, inside or outside a transaction. */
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

/** Discards whatever a dead thread has left in its slot. */
export function resetSlot(slot: SlotMemory): void {
  const { requests, replies, transactionRequests, transactionReplies, touches, callReports } = slot;
  for (const memory of [slot.words, slot.counters, slot.callCounts]) new Uint8Array(memory).fill(0);
  for (const ring of [requests, replies, transactionRequests, transactionReplies, touches, callReports])
    resetRing(ring);
}

/** All that a thread needs to use a server. */
export interface Admission {
  /** See Share.id. */
  readonly serverId: string;
  readonly control: SharedArrayBuffer;
  readonly slot: SlotMemory;
  readonly shared: SharedMemory;
  readonly journal: JournalMemory;
  readonly settings: SettingsMemory;
  /** The control words of HOTKEYS and of the event log. They tell whether a tool needs to see every command. */
  readonly hotKeys: { readonly control: SharedArrayBuffer };
  readonly eventLog: { readonly control: SharedArrayBuffer };
  /** The server's clock. */
  readonly time: SharedArrayBuffer;
  /** It is null if the server was created without a master. */
  readonly replica: ReplicaMemory | null;
}

/** The answer to a thread that wants to attach: null if all slots are in use. */
export type Answer = Admission | null;

/** What the program of a server with `ownThread` gets to attach. `lifeline` closes when the server's thread ends. */
export interface ProgramAdmission {
  readonly share: Share;
  readonly admission: Admission;
  readonly lifeline: MessagePort;
}
