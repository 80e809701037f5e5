/**
 * Changes the durability rules (rule "durability by key") at run time. While holding the latches of all shards, it
 * appends the records that the new rules require to the journals, and increments the rules' version so that every
 * thread reads them again.
 *
 * Invariant 1: the journal contains the value of every journalled key, and no value of any other key.
 */

import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import type { Host } from '../../env/host.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import { DURABILITY_RULES, rulesText, setRulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { underAllLatches } from '../threads/all-latches.ts';
import { CANNOT_WRITE } from './journal-switch.ts';
import { dumpChanged, type RecordSink } from './keyspace-dump.ts';

/** The shards and journals that the rules apply to. */
export interface RuleTargets {
  host: Host;
  access: Pick<ShardAccess, 'latches' | 'latchPriority' | 'scheduler' | 'spaces' | 'process' | 'headers'>;
  memory: JournalMemory;
}

/**
 * Applies a new `durability-rule` value. Returns null on success, or an error message, in which case the old rules stay
 * active.
 */
export function switchRules(targets: RuleTargets, text: string): string | null {
  const { access, memory } = targets;
  let errorText: string | null = null;
  underAllLatches(access, () => {
    const before = rulesText(access.process, DURABILITY_RULES);
    if (before === text) return;
    const after = new DurabilityRules(text);
    if (!journalChanges(targets, new DurabilityRules(before), after)) {
      errorText = CANNOT_WRITE;
      return;
    }
    setRulesText(access.process, DURABILITY_RULES, text);
    new JournalControl(memory).setRulesRequireSync(after.hasSyncingRule);
  });
  return errorText;
}

/** Journals the keys that the change of rules adds or removes (see dumpChanged). Returns false on a disk error. */
function journalChanges(
  { host, access, memory }: RuleTargets,
  before: DurabilityRules,
  after: DurabilityRules,
): boolean {
  if (!before.hasNone && !after.hasNone) return true;
  // With a durability provider the rules are set only once, before the regions are loaded, so there is nothing to
  // journal.
  if (memory.hasDurabilityProvider) return true;
  const control = new JournalControl(memory);
  const journals = Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, host.files));
  const files = new DiskWaits(memory, host.realClock).measuredFiles('admin', host.files);
  let records = 0;
  for (const journal of journals) {
    if (!journal.enabled) continue;
    const writer = new LiveSink(journal, control, host.realClock.monotonicMs());
    dumpChanged(access.spaces[journal.shard], writer, before, after);
    if (!writer.finish()) return false;
    records += writer.records;
  }
  return records === 0 || control.syncFiles(files);
}

/** Appends records to an open journal, and writes them to its file on this thread. The shard's latch must be held. */
class LiveSink implements RecordSink {
  readonly journal: Journal;
  records = 0;
  private readonly control: JournalControl;
  private readonly nowMs: number;
  private failed = false;

  constructor(journal: Journal, control: JournalControl, nowMs: number) {
    this.journal = journal;
    this.control = control;
    this.nowMs = nowMs;
    journal.begin(nowMs);
  }

  next(): void {
    this.records++;
    this.journal.publish();
    if (this.journal.backlogFull()) this.drain();
    this.journal.begin(this.nowMs);
  }

  private drain(): void {
    while (!this.failed && this.journal.undrained()) {
      if (this.journal.drain()) continue;
      if (this.control.state !== 0) this.failed = true;
      else this.control.nap();
    }
  }

  /** Writes the remaining records. Returns false on a disk error. */
  finish(): boolean {
    if (this.records > 0) this.drain();
    return !this.failed;
  }
}
