/**
 * Makes the files follow the settings `appendonly` and `durability-rule` (rule "durability by key"). CONFIG SET replies
 * when that is done, and other clients are served meanwhile.
 *
 * Invariant 1: the files contain the value of every journalled key, and no value of any other key.
 * Invariant 2: after a request, the settings that it names show what is in effect.
 */

import type { SettingValue } from '../../config/settings-codec.ts';
import { configSetError, type FilesRequest } from '../../config/settings-config.ts';
import type { SettingName } from '../../config/settings-table.ts';
import { DurabilityRules } from '../../engine/api/rules/durability-rules.ts';
import { NO_JOURNAL, THREADS_SHARE_FILES } from '../../env/runtime.ts';
import { isSystemError } from '../../env/thrown.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { hasNoDirectory, NEEDS_DIRECTORY } from './data-directory.ts';
import { CANNOT_WRITE, type DataFiles, type DataFilesDeps, POLL_MS } from './data-files.ts';
import { claimsOf } from './directory-claim.ts';
import { trackRewrite } from './journal-rewrite.ts';
import { NewDataSet } from './new-data-set.ts';

/** Applies the requests of CONFIG SET one after another, on the acceptor. */
export class JournalSwitch {
  private readonly files: DataFiles;
  private readonly deps: DataFilesDeps;
  private readonly startJournalThread: () => void;
  private queue: Promise<unknown> = Promise.resolve();

  /** `startJournalThread` throws a system error if there is no memory for the thread. */
  constructor(files: DataFiles, startJournalThread: () => void) {
    this.files = files;
    this.deps = files.deps;
    this.startJournalThread = startJournalThread;
  }

  /** Resolves with the RESP reply of CONFIG SET. */
  request(request: FilesRequest): Promise<string> {
    const reply = this.queue.then(() => this.answer(request));
    this.queue = reply;
    return reply;
  }

  /**
   * Activates the configured rules after the load. If the files have keys that these rules do not journal, they are
   * replaced, because a later start would otherwise restore stale values.
   */
  async applyAtStart(): Promise<void> {
    const { files } = this;
    const { access, settings, memory, log } = this.deps;
    const text = settings.text('durability-rule');
    const rules = new DurabilityRules(text);
    let isStale = false;
    await underAllLatchesSoon(access, () => {
      files.setRules(text);
      const hasFiles = files.isOn && !memory.hasDurabilityProvider;
      isStale = hasFiles && rules.hasNone && access.spaces.some((ks) => hasUnjournalledKey(ks, rules));
    });
    if (!isStale) return;
    const dataSet = new NewDataSet(files, { isWanted: () => true });
    const errorText = await files.run('starting', () => dataSet.replace());
    if (errorText === null) return;
    // A full disk must not prevent the server from serving reads.
    log.line('warning', `The AOF cannot be adapted to the durability rules: ${errorText}`);
    files.abandonFiles(dataSet.errno);
  }

  private async answer({ name, appendonly, rules }: FilesRequest): Promise<string> {
    const { files } = this;
    const errorText = await this.apply(appendonly ?? files.isOn, rules ?? files.rules);
    const inEffect = new Map<SettingName, SettingValue>();
    if (appendonly !== undefined) inEffect.set('appendonly', Number(files.isOn));
    if (rules !== undefined) inEffect.set('durability-rule', files.rules);
    this.deps.settings.change(() => inEffect);
    return errorText === null ? '+OK\r\n' : `-${configSetError(name, errorText).replace(/[\r\n]/g, ' ')}\r\n`;
  }

  /** Returns null on success, or an error message. */
  private async apply(appendonly: boolean, rules: string): Promise<string | null> {
    const { files } = this;
    const needsNewFiles = appendonly && (!files.isOn || journalledKeys(rules) !== journalledKeys(files.rules));
    let errorText: string | null = null;
    if (needsNewFiles) errorText = await files.run('switching', () => this.writeFiles(rules));
    else if (files.isOn && !appendonly) errorText = await files.run('switching', () => this.turnOff());
    if (errorText === null && rules !== files.rules)
      await underAllLatchesSoon(this.deps.access, () => files.setRules(rules));
    return errorText;
  }

  private async writeFiles(rules: string): Promise<string | null> {
    const { files } = this;
    const { access } = this.deps;
    const refusal = files.isOn ? (files.control.state === 0 ? null : CANNOT_WRITE) : this.prepareJournals();
    if (refusal !== null) return refusal;
    const oldRules = files.rules;
    const dataSet = new NewDataSet(files, { rules, isWanted: () => !files.isShuttingDown });
    const errorText = await trackRewrite(this.deps, () => dataSet.replace());
    if (errorText === null) return null;
    if (dataSet.isInEffect) return `the new rules apply, but ${CANNOT_WRITE}: ${errorText}`;
    await underAllLatchesSoon(access, () => files.setRules(oldRules));
    return `${CANNOT_WRITE}: ${errorText}`;
  }

  /** Claims the directory and starts the journal thread. Returns null on success, or an error message. */
  private prepareJournals(): string | null {
    const { host, settings } = this.deps;
    if (!THREADS_SHARE_FILES) return NO_JOURNAL;
    if (hasNoDirectory(settings)) return NEEDS_DIRECTORY;
    try {
      this.startJournalThread();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      return 'the system has no memory for the AOF writer thread';
    }
    return claimsOf(host).attempt('journal', this.files.location.parent, settings.path('appenddirname'));
  }

  /**
   * Disables the journals after writing and syncing all published records. On a disk error the files are closed as they
   * are, and the missing records exist only in memory; but if any shard or durability rule has the policy `always`, the
   * journals stay enabled. Returns null, or an error message if they stay enabled.
   */
  private async turnOff(): Promise<string | null> {
    const { host, access, memory } = this.deps;
    const { control, journals } = this.files;
    const waits = new DiskWaits(memory, host.realClock);
    await waits.measureAsync('admin', this.syncJournals());
    await underAllLatchesSoon(access, () => {
      const isClosed = waits.measure('admin', () => control.closeJournals(journals, host.files));
      if (!isClosed && !this.files.syncsAlways) control.discardJournals(host.files);
    });
    return this.files.isOn ? CANNOT_WRITE : null;
  }

  /** Has the journal thread sync the current records, so that little is left to sync under the latches. */
  private async syncJournals(): Promise<void> {
    const { control, journals } = this.files;
    const heads = journals.map((journal) => journal.head());
    for (const shard of journals.keys()) control.requestSyncOf(shard);
    control.requestSync();
    while (control.state === 0 && journals.some((journal, shard) => journal.durable() < heads[shard]))
      await this.deps.host.pause(POLL_MS);
  }
}

/**
 * Returns the part of a `durability-rule` value that decides which keys are journalled: the patterns up to the last
 * `none`, without the fsync policies.
 */
function journalledKeys(text: string): string {
  const words = text.split(' ').map((word, i) => (i % 2 === 1 && word !== 'none' ? '' : word));
  const last = words.findLastIndex((word, i) => i % 2 === 1 && word === 'none');
  return words.slice(0, last + 1).join(' ');
}

function hasUnjournalledKey(ks: Keyspace, rules: DurabilityRules): boolean {
  let isFound = false;
  for (let db = 0; db < ks.databases && !isFound; db++)
    ks.forEach(db, (h) => {
      ks.key(h);
      isFound ||= rules.isNone(db, ks.kBuf, ks.kStart, ks.kEnd);
    });
  return isFound;
}
