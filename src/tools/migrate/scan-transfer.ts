/**
 * Migrates the data with SCAN, DUMP and RESTORE, which cloud providers and Raft groups allow. This method cannot track
 * concurrent changes. It therefore copies all keys once, then compares all of them during the write pause and copies
 * the differing keys again.
 */
import type { KeyValues } from './key-values.ts';
import { counted, say } from './migrate-screen.ts';
import { completeAllRules } from './series-rules.ts';
import { compareState, copyState } from './state-transfer.ts';
import { refuseDifferences, type Transfer, watchEvictions } from './transfer.ts';

/** `prepare` makes the first copy while clients write; `complete` needs the source paused. */
export class ScanTransfer implements Transfer {
  readonly interim =
    'The target has an unverified copy, and does not receive further writes from the source. To finish, run the command again with --replace --hand-over.';
  private readonly values: KeyValues;
  private readonly replaces: boolean;

  /** With `replaces` it first deletes the data of the target. */
  constructor(values: KeyValues, replaces: boolean) {
    this.values = values;
    this.replaces = replaces;
  }

  async prepare(): Promise<void> {
    const { source, target } = this.values;
    // The target may still be paused from an earlier migration in which it was the source.
    await target.tryAsk('CLIENT', 'UNPAUSE');
    if (this.replaces) await target.ask('FLUSHALL', 'ASYNC');
    await copyState(this.values);
    let keys = 0;
    for await (const batch of source.scan('Copying')) {
      for (const part of await this.values.split(batch)) await this.values.copy(part);
      keys += batch.keys.length;
    }
    say(`Copied ${counted(keys, 'keys')}.`);
  }

  async complete(): Promise<void> {
    const { values } = this;
    const { source, target } = values;
    let [keys, renewed] = [0, 0];
    const refuseEvictions = await watchEvictions(target);
    await copyState(values);
    for await (const batch of target.scan('Looking for deleted keys')) {
      const deleted = await values.absentAtSource(batch);
      await target.askAll(deleted.map((key) => ['DEL', key]));
    }
    for await (const batch of source.scan('Comparing')) {
      for (const part of await values.split(batch)) {
        const stale = { db: part.db, keys: await values.differing(part, true) };
        if (stale.keys.length === 0) continue;
        await values.copy(stale);
        refuseDifferences([{ db: part.db, keys: await values.differing(stale) }]);
        renewed += stale.keys.length;
      }
      keys += batch.keys.length;
    }
    const rules = values.hasSeries ? await completeAllRules(values) : 0;
    if (rules > 0) say(`Compared ${counted(rules, 'compaction rules')}.`);
    await compareState(values);
    await refuseEvictions();
    say(
      `Compared ${counted(keys, 'keys')}, and copied ${renewed.toLocaleString('en-US')} of them again. All are equal.`,
    );
  }

  async release(): Promise<void> {}
}
