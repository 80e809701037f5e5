/** The history-rule setting, which selects the keys that have a history. Instances are immutable. */
import { parseDuration } from '../../../config/settings-codec-rules.ts';
import { isHistoryKey, isSessionKey } from '../../../storage/keyspace/own-keys.ts';
import { KeyMatcher } from '../../../storage/keyspace/patterns/key-matcher.ts';
import { HISTORY_RULES, rulesText, setRulesText } from '../../../storage/shard/rules-text.ts';
import { PROCESS } from '../../../storage/shard/shared-memory.ts';

interface Rule {
  /** Pattern and duration, as in the setting. */
  readonly text: string;
  readonly keys: KeyMatcher;
  readonly keepMs: number;
  /** The time at which CONFIG SET added the rule, in Unix ms, or 0 if it was configured at startup. */
  readonly sinceMs: number;
}

/**
 * Applies a new history-rule value. Unchanged rules keep their start time, and new rules start at `nowMs`. The caller
 * must hold all shard latches.
 */
export function setHistoryRules(process: Int32Array, setting: string, nowMs: number): void {
  const old = new HistoryRules(rulesText(process, HISTORY_RULES)).rules;
  const rules = (setting.match(/[^ ]+ [^ ]+/g) ?? []).map(
    (text) => `${text} ${old.find((rule) => rule.text === text)?.sinceMs ?? nowMs}`,
  );
  setRulesText(process, HISTORY_RULES, rules.join(' '));
  if (rules.length > 0) Atomics.store(process, PROCESS.versioning, 1);
}

/** The parsed history rules. If several rules match a key, the longest duration applies. */
export class HistoryRules {
  readonly rules: readonly Rule[];

  /** `text` contains the pattern, duration and start time of each rule, separated by spaces. */
  constructor(text: string) {
    this.rules = Array.from(text.matchAll(/([^ ]+) ([^ ]+) (\d+)/g), ([, pattern, duration, since]) => ({
      text: `${pattern} ${duration}`,
      keys: new KeyMatcher(pattern),
      keepMs: parseDuration(duration)!,
      sinceMs: Number(since),
    }));
  }

  /**
   * Returns the retention time in ms for previous values of the key buf[start, end), or 0 if the key has no history.
   */
  keepMs(db: number, buf: Buffer, start: number, end: number): number {
    let longest = 0;
    for (const { keys, keepMs } of this.rules)
      if (keepMs > longest && keys.matches(db, buf, start, end)) longest = keepMs;
    return longest === 0 || isHistoryKey(buf, start, end) || isSessionKey(buf, start, end) ? 0 : longest;
  }

  /**
   * Returns true if the history of a key extends back to `atMs`. `setBackToMs` is the shard's SHARD_F64.setBackToMs.
   */
  reaches(db: number, key: Buffer, atMs: number, nowMs: number, setBackToMs: number): boolean {
    return this.rules.some(({ keys, keepMs, sinceMs }) => {
      // A rule whose start time is in the future was set before the clock was set back, so treat it as starting at
      // `setBackToMs`.
      const beganMs = setBackToMs !== 0 && sinceMs > nowMs ? setBackToMs : Math.max(sinceMs, setBackToMs);
      return atMs >= beganMs && atMs >= nowMs - keepMs && keys.matches(db, key, 0, key.length);
    });
  }
}
