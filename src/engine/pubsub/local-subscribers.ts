/** A worker's subscribers, by name and by pattern. */
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';
import type { Listener } from './push-listener.ts';

interface PatternListeners {
  readonly bytes: Buffer;
  readonly listeners: Set<Listener>;
}

/** Subscribers of one name. */
export interface ListenersOfName {
  readonly all: Set<Listener>;
  /**
   * The log position of the most recent subscription. Records at or after this position are delivered to all listeners.
   */
  newest: number;
}

/** Subscribers of channels, or of shard channels. */
export class NamedListeners {
  private readonly byName = new Map<string, ListenersOfName>();

  /** Adds a subscriber. `since` is the log position where the subscription begins. */
  add(name: string, listener: Listener, since: number): void {
    const known = this.byName.get(name);
    if (known === undefined) {
      this.byName.set(name, { all: new Set([listener]), newest: since });
      return;
    }
    known.all.add(listener);
    known.newest = since;
  }

  remove(name: string, listener: Listener): void {
    const known = this.byName.get(name);
    known?.all.delete(listener);
    if (known?.all.size === 0) this.byName.delete(name);
  }

  get isEmpty(): boolean {
    return this.byName.size === 0;
  }

  names(): string[] {
    return [...this.byName.keys()];
  }

  of(name: string): ListenersOfName | null {
    return this.byName.get(name) ?? null;
  }
}

/** Subscribers by pattern, in the order in which the patterns were first subscribed to. */
export class PatternTable {
  private readonly byText = new Map<string, PatternListeners>();

  add(text: string, listener: Listener): void {
    const known = this.byText.get(text);
    if (known === undefined)
      this.byText.set(text, { bytes: Buffer.from(text, 'latin1'), listeners: new Set([listener]) });
    else known.listeners.add(listener);
  }

  remove(text: string, listener: Listener): void {
    const known = this.byText.get(text);
    known?.listeners.delete(listener);
    if (known?.listeners.size === 0) this.byText.delete(text);
  }

  get isEmpty(): boolean {
    return this.byText.size === 0;
  }

  of(text: string): { readonly all: ReadonlySet<Listener> } | null {
    const known = this.byText.get(text);
    return known === undefined ? null : { all: known.listeners };
  }

  /** Calls `visit` for each pattern that matches buf[start, end). */
  forMatching(
    buf: Buffer,
    start: number,
    end: number,
    visit: (text: string, bytes: Buffer, listeners: ReadonlySet<Listener>) => void,
  ): void {
    for (const [text, { bytes, listeners }] of this.byText) {
      if (globMatch(bytes, 0, bytes.length, buf, start, end, false)) visit(text, bytes, listeners);
    }
  }
}
