/**
 * Rights on the keys that the server writes by itself (src/storage/keyspace/own-keys.ts). Their names say nothing about
 * who may see their content, so a pattern that happens to match a name must not grant access.
 *
 *   history of a key                    has the rights of that key
 *   reply of CLIENT ONCE, slot marker   can concern any key, so it needs a pattern for all keys, and all databases
 */

import { isMarkerKey, isSessionKey, keyOfHistory, mayBeHistoryKey } from '../../storage/keyspace/own-keys.ts';
import { KeyMatcher } from '../../storage/keyspace/patterns/key-matcher.ts';
import type { Selector } from './selector.ts';

/** Checks keys against a selector by these rules. It must be told the pattern of each history rule. */
export class DerivedKeys {
  /** The patterns of all history rules since the start. Those of removed rules stay, because their streams do. */
  readonly historyPatterns = new Map<string, KeyMatcher>();

  /** Registers the pattern of a history rule, which is the rule's first word, in latin1. */
  addHistoryPattern(pattern: string): void {
    this.historyPatterns.set(pattern, new KeyMatcher(pattern));
  }

  /** Decides whether `selector` allows the key buf[start, end), be it derived or not. `use` has the bits of KEY_USE. */
  allows(selector: Selector, buf: Buffer, start: number, end: number, use: number): boolean {
    if (isSessionKey(buf, start, end) || isMarkerKey(buf, start, end))
      return selector.allowsEveryKey(use) && selector.databases.isComplete;
    const source = mayBeHistoryKey(buf, start, end) ? this.sourceOf(buf.toString('latin1', start, end)) : null;
    if (source === null) return selector.allowsKey(buf, start, end, use);
    return this.allows(selector, source, 0, source.length, use);
  }

  /** Returns the key whose history has this name, or null. */
  private sourceOf(name: string): Buffer | null {
    const text = keyOfHistory(name);
    if (text === null) return null;
    const key = Buffer.from(text, 'latin1');
    // Applications have their own keys named `{user}:history`, so this short form counts only under a rule.
    if (name.length > `{${text}}:history`.length) return key;
    // Patterns of keys do not depend on the database, so a rule for one database counts in all.
    for (const matcher of this.historyPatterns.values())
      if (matcher.matches(matcher.db, key, 0, key.length)) return key;
    return null;
  }
}
