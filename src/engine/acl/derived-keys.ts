/**
 * Permissions for the keys that the server writes itself (src/storage/keyspace/own-keys.ts). Their names do not
 * indicate who may see their contents, so a key pattern that happens to match such a name must not grant access.
 *
 *   history of a key                 requires the same permissions as that key
 *   CLIENT ONCE reply, slot marker   can concern any key, so it requires access to all keys and all databases
 */

import { isMarkerKey, isSessionKey, keyOfHistory, mayBeHistoryKey } from '../../storage/keyspace/own-keys.ts';
import { KeyMatcher } from '../../storage/keyspace/patterns/key-matcher.ts';
import type { Selector } from './selector.ts';

/**
 * Checks keys against a selector, applying the special permissions for derived keys. The pattern of every history rule
 * must be registered with `addHistoryPattern`.
 */
export class DerivedKeys {
  /**
   * The patterns of all history rules since startup. Patterns of removed rules are retained, because their history
   * streams still exist.
   */
  readonly historyPatterns = new Map<string, KeyMatcher>();

  /** Registers the pattern of a history rule, which is the rule's first word, in latin1. */
  addHistoryPattern(pattern: string): void {
    this.historyPatterns.set(pattern, new KeyMatcher(pattern));
  }

  /**
   * Returns true if `selector` allows access to the key buf[start, end), which may be a derived or an ordinary key.
   * `use` is a KEY_USE bit mask.
   */
  allows(selector: Selector, buf: Buffer, start: number, end: number, use: number): boolean {
    if (isSessionKey(buf, start, end) || isMarkerKey(buf, start, end))
      return selector.allowsEveryKey(use) && selector.databases.isComplete;
    const source = mayBeHistoryKey(buf, start, end) ? this.sourceOf(buf.toString('latin1', start, end)) : null;
    if (source === null) return selector.allowsKey(buf, start, end, use);
    return this.allows(selector, source, 0, source.length, use);
  }

  /** Returns the source key of the history key `name`, or null if `name` is not a history key. */
  private sourceOf(name: string): Buffer | null {
    const text = keyOfHistory(name);
    if (text === null) return null;
    const key = Buffer.from(text, 'latin1');
    // Applications may have their own keys named like `{user}:history`, so this short form is treated as a history key
    // only if a history rule matches. Longer forms always are.
    if (name.length > `{${text}}:history`.length) return key;
    // ACL key patterns are independent of the database, so a history rule for one database is applied to all databases
    // here.
    for (const matcher of this.historyPatterns.values())
      if (matcher.matches(matcher.db, key, 0, key.length)) return key;
    return null;
  }
}
