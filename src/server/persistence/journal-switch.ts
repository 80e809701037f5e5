/**
 * Enables and disables the journal at run time (CONFIG SET appendonly). Enabling it writes the in-memory data as a new
 * data set while holding the latches of all shards. The new data set replaces the old one, which lacks the writes made
 * while the journal was disabled.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import { closeQuietly } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { type DataSetLocation, replaceDataSet } from '../../storage/files/data-set.ts';
import { recoverShards, startOf } from '../../storage/files/recovery.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import {
  type JournalMemory,
  JournalWords,
  openJournal,
  POLICY,
  type Policy,
  reopenJournals,
} from '../../storage/journal/journal-memory.ts';
import { journalPolicies } from '../../storage/journal/journal-policies.ts';
import { DURABILITY_RULES, rulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { underAllLatches, underAllLatchesSoon } from '../threads/all-latches.ts';
import { dumpKeyspace, dumpLibraries } from './keyspace-dump.ts';

export const CANNOT_WRITE = 'the AOF cannot be written';

/** Returns the policy of each shard according to the settings, as if `appendonly` were yes. */
export function wantedPolicies(settings: SettingsStore, shards: number): Policy[] {
  return journalPolicies({
    appendonly: true,
    appendfsync: enumWord('appendfsync', settings.number('appendfsync')),
    shardPolicies: settings.text('shard-appendfsync'),
    shards,
  });
}

/**
 * Applies the configured fsync policies to the shards whose journal is enabled. The caller must hold all latches. Call
 * it also after journals were opened, because a CONFIG SET on another thread may have found them closed.
 */
export function followPolicies(settings: SettingsStore, memory: JournalMemory): void {
  const control = new JournalControl(memory);
  for (const [shard, policy] of wantedPolicies(settings, memory.shards).entries())
    if (control.policy(shard) !== POLICY.none) control.setPolicy(shard, policy);
}

/**
 * Enables the journal with a new data set in `location`. Blocks the thread, and calls `libraries` under all latches.
 * Returns null on success, or an error message.
 */
export function turnJournalOn(
  host: Host,
  location: DataSetLocation,
  access: ShardAccess,
  memory: JournalMemory,
  policies: Policy[],
  libraries: () => string[],
): string | null {
  try {
    underAllLatches(access, () => {
      const rules = new DurabilityRules(rulesText(access.process, DURABILITY_RULES));
      writeAndOpen(host, location, access, memory, policies, rules, libraries());
    });
    return null;
  } catch (error) {
    return undo(access, memory, error);
  }
}

/**
 * Enables the journal for a reload. The acceptor's event loop keeps running while it waits for the latches. The data
 * set includes keys whose durability rule is `none`, but no function libraries, because a reload keeps those in memory.
 */
export async function turnJournalOnSoon(
  host: Host,
  location: DataSetLocation,
  access: ShardAccess,
  memory: JournalMemory,
  policies: Policy[],
): Promise<string | null> {
  try {
    await underAllLatchesSoon(access, () =>
      writeAndOpen(host, location, access, memory, policies, new DurabilityRules(''), []),
    );
    return null;
  } catch (error) {
    return undo(access, memory, error);
  }
}

function undo(access: ShardAccess, memory: JournalMemory, error: unknown): string {
  setAll(memory, POLICY.none);
  for (const latch of access.latches) if (latch.held()) latch.release();
  return (error as Error).message;
}

function writeAndOpen(
  host: Host,
  where: DataSetLocation,
  access: ShardAccess,
  memory: JournalMemory,
  policies: Policy[],
  rules: DurabilityRules,
  libraries: readonly string[],
): void {
  const location = { ...where, files: new DiskWaits(memory, host.realClock).measuredFiles('admin', host.files) };
  const journals = allJournals(host, memory);
  // The new files continue at the current positions instead of 0, because pending replies may be waiting for those
  // positions.
  const starts = journals.map((journal) => journal.head());
  const dataSet = replaceDataSet(
    location,
    memory,
    (shard, writer) => {
      if (shard === 0) dumpLibraries(libraries, writer);
      dumpKeyspace(access.spaces[shard], writer, rules);
    },
    starts,
  );
  const shards = recoverShards(location, dataSet, { loadTruncated: false, warn() {} });
  for (const shard of shards) openJournal(memory, shard.shard, startOf(shard, policies[shard.shard]));
}

function allJournals(host: Host, memory: JournalMemory): Journal[] {
  return Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, host.files));
}

function setAll(memory: JournalMemory, policy: Policy): void {
  const control = new JournalControl(memory);
  for (let shard = 0; shard < memory.shards; shard++) control.setPolicy(shard, policy);
}

/**
 * Disables the journal after writing and syncing all published records. On a disk error the files are closed as they
 * are, and the missing records exist only in memory; but if any shard or durability rule has the policy `always`, the
 * journal stays enabled. Returns null, or an error message if it stays enabled.
 */
export function turnJournalOff(host: Host, access: ShardAccess, memory: JournalMemory): string | null {
  let closed = false;
  underAllLatches(access, () => {
    closed = close(host, memory);
    if (closed || usesAlwaysPolicy(access, memory)) return;
    closeUnwritten(host, memory);
    closed = true;
  });
  return closed ? null : CANNOT_WRITE;
}

/** Disables the journal from the acceptor, even on a disk error. Use it only if the files are no longer needed. */
export async function turnJournalOffSoon(host: Host, access: ShardAccess, memory: JournalMemory): Promise<void> {
  await underAllLatchesSoon(access, () => {
    if (!close(host, memory)) closeUnwritten(host, memory);
  });
}

function close(host: Host, memory: JournalMemory): boolean {
  const control = new JournalControl(memory);
  return new DiskWaits(memory, host.realClock).measure('admin', () =>
    control.closeJournals(allJournals(host, memory), host.files),
  );
}

/** Returns true if any shard or rule has the policy `always`. */
export function usesAlwaysPolicy(access: ShardAccess, memory: JournalMemory): boolean {
  const control = new JournalControl(memory);
  for (let shard = 0; shard < memory.shards; shard++) if (control.policy(shard) === POLICY.always) return true;
  return new DurabilityRules(rulesText(access.process, DURABILITY_RULES)).hasAlways;
}

/** Closes the journal files and discards the unwritten records. The caller must hold all latches. */
export function closeUnwritten(host: Host, memory: JournalMemory): void {
  const words = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard));
  const fds = words.map(({ i32, fd }) => i32[fd]);
  const closed = { fd: -1, fileBytes: 0, salt: 0, policy: POLICY.none };
  const starts = words.map((one) => ({ ...closed, position: one.loadHead() }));
  reopenJournals(memory, starts);
  for (const fd of fds) if (fd >= 0) closeQuietly(host.files, fd);
  new JournalControl(memory).clearErrors();
}
