/**
 * Changes the durability rules (rule "durability by key") at run time. While holding the latches of all shards, it
 * appends the records that the new rules require to the journals, and increments the rules' version so that every
 * thread reads them again.
 *
 * Invariant 1: the journal contains the value of every journalled key, and no value of any other key.
 * Invariant 2: a published record cannot be withdrawn, so no journalled key is deleted until the change is certain.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import type { Host } from '../../env/host.ts';
import { isAllocationFailure } from '../../env/thrown.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { DURABILITY_RULES, rulesText, setRulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { LOADING_BITS, PROCESS } from '../../storage/shard/shared-memory.ts';
import { underAllLatches } from '../threads/all-latches.ts';
import { CANNOT_WRITE } from './journal-switch.ts';
import { dumpDeletion, dumpEntry, type RecordSink } from './keyspace-dump.ts';

/** More than the bytes of a record other than its key and its value. */
const RECORD_OVERHEAD_BYTES = 256;
const IS_LOADING = 'the server is loading the dataset';
const NO_MEMORY = 'there is not enough memory to write a value to the AOF';

/** The shards and journals that the rules apply to. */
export interface RuleTargets {
  host: Host;
  access: Pick<ShardAccess, 'latches' | 'latchPriority' | 'scheduler' | 'spaces' | 'process' | 'headers'>;
  memory: JournalMemory;
}

/**
 * Applies a new `durability-rule` value. Returns null on success, or an error message, in which case the old rules stay
 * active. It fails during a load, whose partial values must not be journalled, unless the caller passes `hasLoaded`.
 */
export function switchRules(targets: RuleTargets, text: string, hasLoaded = false): string | null {
  const { access, memory } = targets;
  let errorText: string | null = null;
  underAllLatches(access, () => {
    const before = rulesText(access.process, DURABILITY_RULES);
    if (before === text) return;
    const after = new DurabilityRules(text);
    const isLoading = !hasLoaded && (access.process[PROCESS.state] & LOADING_BITS) !== 0;
    errorText = isLoading ? IS_LOADING : journalChanges(targets, new DurabilityRules(before), after);
    if (errorText !== null) return;
    setRulesText(access.process, DURABILITY_RULES, text);
    new JournalControl(memory).setRulesRequireSync(after.hasSyncingRule);
  });
  return errorText;
}

/**
 * Journals the value of each key that only the new rules journal. Then journals a DEL for each key that only the old
 * rules journal, because a restart would otherwise restore its stale value. Returns null, or an error message.
 */
function journalChanges(
  { host, access, memory }: RuleTargets,
  before: DurabilityRules,
  after: DurabilityRules,
): string | null {
  if (!before.hasNone && !after.hasNone) return null;
  // With Raft the rules are set only once, before the regions are loaded, so there is nothing to journal.
  if (memory.hasDurabilityProvider) return null;
  const control = new JournalControl(memory);
  const files = new DiskWaits(memory, host.realClock).measuredFiles('admin', host.files);
  const sinks = Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, host.files))
    .filter(({ enabled }) => enabled)
    .map((journal) => new LiveSink(access.spaces[journal.shard], journal, control, host.realClock.monotonicMs()));
  if (sinks.length > 0 && control.state !== 0) return CANNOT_WRITE;
  const persist = (): boolean =>
    sinks.every((sink) => sink.finish()) && (sinks.every(({ records }) => records === 0) || control.syncFiles(files));
  const errorText = addValues(sinks, before, after) ?? (persist() ? null : CANNOT_WRITE);
  // A change that has failed deletes the values that it has added. Each of them has at least one record.
  for (const sink of sinks)
    if (errorText === null) deleteValues(sink, before, after, Number.POSITIVE_INFINITY);
    else deleteValues(sink, after, before, sink.records);
  // After a disk error the deletions stay in the journal until the disk recovers, like the records of any write.
  persist();
  return errorText;
}

/** Journals the values of the keys that only `after` journals. Returns null, or the error that has stopped it. */
function addValues(sinks: readonly LiveSink[], before: DurabilityRules, after: DurabilityRules): string | null {
  try {
    for (const sink of sinks) {
      sink.begin();
      forEachOnlyIn(sink.ks, after, before, (db, h) => {
        if (!sink.hasFailed) dumpEntry(sink.ks, db, h, sink);
      });
      if (sink.hasFailed) return CANNOT_WRITE;
    }
    return null;
  } catch (error) {
    if (!isAllocationFailure(error)) throw error;
    return NO_MEMORY;
  }
}

/** Journals a DEL for the first `count` keys that `from` journals and `to` does not. */
function deleteValues(sink: LiveSink, from: DurabilityRules, to: DurabilityRules, count: number): void {
  sink.begin();
  forEachOnlyIn(sink.ks, from, to, (db, h) => {
    if (sink.records < count) dumpDeletion(sink.ks, db, h, sink);
  });
}

/** Visits the keys that `rules` journal and `others` do not. The order is the same while the shard does not change. */
function forEachOnlyIn(
  ks: Keyspace,
  rules: DurabilityRules,
  others: DurabilityRules,
  visit: (db: number, h: Handle) => void,
): void {
  if (!others.hasNone) return;
  for (let db = 0; db < ks.databases; db++)
    ks.forEach(db, (h) => {
      ks.key(h);
      if (others.isNone(db, ks.kBuf, ks.kStart, ks.kEnd) && !rules.isNone(db, ks.kBuf, ks.kStart, ks.kEnd))
        visit(db, h);
    });
}

/** Appends records to an open journal, and writes them to its file on this thread. The shard's latch must be held. */
class LiveSink implements RecordSink {
  readonly ks: Keyspace;
  readonly journal: Journal;
  /** The number of records since `begin`. */
  records = 0;
  /** True after a disk error. Further records stay in memory. */
  hasFailed = false;
  private readonly control: JournalControl;
  private readonly nowMs: number;

  constructor(ks: Keyspace, journal: Journal, control: JournalControl, nowMs: number) {
    this.ks = ks;
    this.journal = journal;
    this.control = control;
    this.nowMs = nowMs;
  }

  /** Starts a series of records, and discards a record that has not been published. */
  begin(): void {
    this.records = 0;
    this.journal.begin(this.nowMs);
  }

  reserve(bytes: number): void {
    const reserve = (): boolean => this.journal.reserve(bytes + RECORD_OVERHEAD_BYTES);
    if (reserve()) return;
    this.drain();
    if (!reserve()) throw new RangeError('Journal block allocation failed');
  }

  next(): void {
    this.records++;
    this.journal.publish();
    if (this.journal.holdsBlocks) this.journal.releaseHeld();
    if (this.journal.backlogFull()) this.drain();
    this.journal.begin(this.nowMs);
  }

  private drain(): void {
    this.hasFailed ||= !this.control.drainBlocking(() => this.journal.drain());
  }

  /** Writes the remaining records. Returns false on a disk error. */
  finish(): boolean {
    if (this.records > 0) this.drain();
    return !this.hasFailed;
  }
}
