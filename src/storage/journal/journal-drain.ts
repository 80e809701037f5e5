/**
 * *Drains* a journal: writes the published records of a shard to its file. Any thread can do this, usually the worker
 * whose replies are waiting for the records (rule "written before the reply"). A shard without unwritten parts of
 * cross-shard transactions is written on its own, in parallel with other shards. Otherwise it is written by a joint
 * flush (joint-flush.ts).
 *
 * Invariant: everything before the written position survives a kill of the process, because it is in the page cache, as
 *            are all other parts of its transactions (rule "consistent cut").
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { Files } from '../../env/files.ts';
import { BatchWriter } from './batch-writer.ts';
import type { DiskWaits } from './disk-waits.ts';
import { type FlushRequester, JointFlush } from './joint-flush.ts';
import { GLOBAL, type JournalMemory, type JournalWords } from './journal-memory.ts';

/**
 * Drains one shard's journal; there is one instance per thread and shard. Writes block the thread. A failed write is
 * recorded in shared memory instead of being thrown.
 */
export class JournalDrain implements FlushRequester {
  readonly writer: BatchWriter;
  readonly files: Files;
  readonly waits: DiskWaits | null;
  busyLock: number;
  private readonly memory: JournalMemory;
  private readonly words: JournalWords;
  private readonly bell: Doorbell;

  constructor(memory: JournalMemory, words: JournalWords, files: Files, waits: DiskWaits | null) {
    this.writer = new BatchWriter(memory, words);
    this.files = files;
    this.waits = waits;
    this.busyLock = words.drain;
    this.memory = memory;
    this.words = words;
    this.bell = new Doorbell(words.i32, GLOBAL.bell);
  }

  /** See Journal.drain. With `retry` a failed write is tried again. */
  drain(retry = false): boolean {
    const { words, writer } = this;
    const { i32 } = words;
    if (writer.errno === 0 && Atomics.load(i32, words.headLow) === Atomics.load(i32, words.writtenLow)) return true;
    const head = words.loadHead();
    do {
      if (writer.errno !== 0 && !retry) return false;
      if (!(words.hasParts() ? JointFlush.of(this.memory).run(this, retry) : this.flushAlone())) return false;
    } while (words.loadPosition(words.written) < head);
    return true;
  }

  /**
   * Writes one batch for this shard alone, unless a part of a cross-shard transaction has been published in the
   * meantime. Returns false if the lock is busy or the write failed.
   */
  private flushAlone(): boolean {
    const { words, writer } = this;
    this.busyLock = words.drain;
    if (!writer.tryLock()) return false;
    // The head must be loaded before `firstPart` is checked, because a publisher stores them in the opposite order.
    writer.end = words.loadHead(writer.start);
    const isDone = words.hasParts() || this.writePublished();
    writer.unlock();
    return isDone;
  }

  private writePublished(): boolean {
    const { words, writer, waits } = this;
    if (writer.end === writer.start && writer.errno === 0) return true;
    waits?.beginWrite(words);
    const isWritten = writer.write(this.files, null);
    if (isWritten) writer.commit();
    waits?.endWrite(words);
    return isWritten;
  }

  /** See Journal.whenDrainFree. */
  whenFree(scheduler: Pick<Scheduler, 'waitAsync'>): Promise<unknown> | null {
    const { i32 } = this.words;
    if (Atomics.compareExchange(i32, this.busyLock, 1, 2) === 0) return null;
    return scheduler.waitAsync(i32, this.busyLock, 2);
  }

  /**
   * Wakes the durability provider's thread, which copies the records into a log entry. It replaces `drain` for journals
   * without files.
   */
  requestEntry(): true {
    this.bell.ring();
    return true;
  }

  /** See Journal.seal. */
  seal(safe: number): boolean {
    const { writer } = this;
    if (!writer.tryLock()) return false;
    const isWritten = writer.errno === 0 && writer.write(this.files, null, safe);
    if (isWritten) writer.commit();
    writer.unlock();
    return isWritten;
  }
}
