/** Which keys have a history: the setting history-rule. Objects never change. */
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
  /** The unix ms when CONFIG SET added it, or 0 if the server started with it. */
  readonly sinceMs: number;
}

/** Puts the rules of the setting in force, under all latches. */
export function setHistoryRules(process: Int32Array, setting: string, nowMs: number): void {
  const old = new HistoryRules(rulesText(process, HISTORY_RULES)).rules;
  const rules = (setting.match(/[^ ]+ [^ ]+/g) ?? []).map(
    (text) => `${text} ${old.find((rule) => rule.text === text)?.sinceMs ?? nowMs}`,
  );
  setRulesText(process, HISTORY_RULES, rules.join(' '));
  if (rules.length > 0) Atomics.store(process, PROCESS.versioning, 1);
}

/** The parsed rules. If several match a key, the longest duration counts. */
export class HistoryRules {
  readonly rules: readonly Rule[];

  /** `text` has the pattern, duration and start time of each rule. */
  constructor(text: string) {
    this.rules = Array.from(text.matchAll(/([^ ]+) ([^ ]+) (\d+)/g), ([, pattern, duration, since]) => ({
      text: `${pattern} ${duration}`,
      keys: new KeyMatcher(pattern),
      keepMs: parseDuration(duration)!,
      sinceMs: Number(since),
    }));
  }

  /** Returns for how many ms earlier values of the key buf[start, end) are kept, or 0 if it has no history. */
  keepMs(db: number, buf: Buffer, start: number, end: number): number {
    let longest = 0;
    for (const { keys, keepMs } of this.rules)
      if (keepMs > longest && keys.matches(db, buf, start, end)) longest = keepMs;
    return longest === 0 || isHistoryKey(buf, start, end) || isSessionKey(buf, start, end) ? 0 : longest;
  }

  /** Tells whether the history of a key reaches back to `atMs`. `setBackToMs` is the shard's word of that name. */
  reaches(db: number, key: Buffer, atMs: number, nowMs: number, setBackToMs: number): boolean {
    return this.rules.some(({ keys, keepMs, sinceMs }) => {
      // A rule that seems to begin in the future was set before the clock went back.
      const beganMs = setBackToMs !== 0 && sinceMs > nowMs ? setBackToMs : Math.max(sinceMs, setBackToMs);
      return atMs >= beganMs && atMs >= nowMs - keepMs && keys.matches(db, key, 0, key.length);
    });
  }
}
