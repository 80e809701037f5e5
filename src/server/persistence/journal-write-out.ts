/**
 * Writes pending journal records to the files when no other thread will do so: at process exit, and before a reload.
 */
import type { Host } from '../../env/host.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';

const MAX_WAIT_MS = 1000;

/**
 * Writes all published records to the files, without fsync. Blocks the thread, and gives up after a second if another
 * thread is in the middle of a write or died during one. Returns false if some records could not be written.
 */
export function writeOutJournals(
  { files, realClock }: Pick<Host, 'files' | 'realClock'>,
  memory: JournalMemory,
): boolean {
  const control = new JournalControl(memory);
  const journals = Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, files));
  const endMs = realClock.uptimeMs() + MAX_WAIT_MS;
  // Every journal is tried, even after one has failed.
  const drain = (): boolean => journals.filter((journal) => journal.enabled && !journal.drainToFile()).length === 0;
  return control.drainBlocking(drain, () => realClock.uptimeMs() <= endMs);
}
