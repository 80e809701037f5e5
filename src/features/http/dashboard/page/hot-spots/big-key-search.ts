/**
 * Finds the keys that use the most memory, with SCAN and MEMORY USAGE. After each step it pauses for as long as the
 * step took, so it occupies the server at most half of the time.
 */

import { signal } from '@preact/signals';
import type { Bytes } from '../byte-string.ts';
import { PermittedApi } from '../permitted-api.ts';
import { CommandError, type ServerApi } from '../server-api.ts';

const SHOWN = 20;
const KEYS_PER_REQUEST = 500;

export interface BigKey {
  readonly db: number;
  readonly name: Bytes;
  readonly bytes: number;
  readonly type: string;
}

export interface BigKeysState {
  readonly status: 'never' | 'running' | 'stopped' | 'done';
  /** The keys found so far, largest first. */
  readonly found: readonly BigKey[];
  readonly seen: number;
  /** The number of all keys, including those that the user may not read, or 0 if the user may not know it. */
  readonly total: number;
  readonly error: Error | null;
}

/** Searches the keys that the user may read in all databases, and publishes the 20 largest, or an error, in `state`. */
export class BigKeySearch {
  readonly state = signal<BigKeysState>({ status: 'never', found: [], seen: 0, total: 0, error: null });
  private readonly api: PermittedApi;

  constructor(server: ServerApi) {
    this.api = new PermittedApi(server);
  }

  stop(): void {
    if (this.state.value.status === 'running') this.change({ status: 'stopped' });
  }

  async run(): Promise<void> {
    try {
      const databases = await this.api.databases();
      const total = [...databases.values()].reduce((sum: number, keys) => sum + (keys ?? 0), 0);
      this.state.value = { status: 'running', found: [], seen: 0, total, error: null };
      for (const [db] of databases) await this.searchDatabase(db);
      if (this.isRunning()) this.change({ status: 'done' });
    } catch (error) {
      this.change({ status: 'stopped', error: error as Error });
    }
  }

  private isRunning(): boolean {
    return this.state.value.status === 'running';
  }

  private change(part: Partial<BigKeysState>): void {
    this.state.value = { ...this.state.value, ...part };
  }

  private async searchDatabase(db: number): Promise<void> {
    let cursor: Bytes = '0';
    do {
      const began = performance.now();
      const scan = ['SCAN', cursor, 'COUNT', KEYS_PER_REQUEST];
      const [next, names] = (await this.api.runRedacted(scan, db)) as [Bytes, Bytes[]];
      cursor = next;
      const sizes = await this.api.runAll(
        names.map((name) => ['MEMORY', 'USAGE', name]),
        db,
      );
      const failure = sizes.find((size) => size instanceof CommandError && !size.isForbidden);
      if (failure !== undefined) throw failure;
      // A key has no size if it has expired since the scan, or if a selector lets the user read it but not measure it.
      const measured = names.flatMap((name, i) => {
        const bytes = sizes[i];
        return typeof bytes === 'number' ? { db, name, bytes, type: '' } : [];
      });
      await this.merge(db, measured);
      const tookMs = performance.now() - began;
      await new Promise((resolve) => setTimeout(resolve, tookMs));
    } while (cursor !== '0' && this.isRunning());
  }

  private async merge(db: number, keys: readonly BigKey[]): Promise<void> {
    const { found, seen } = this.state.value;
    const known = new Set(found.filter((key) => key.db === db).map(({ name }) => name));
    const added = keys.filter(({ name }) => !known.has(name));
    const largest = [...found, ...added].sort((a, b) => b.bytes - a.bytes).slice(0, SHOWN);
    const untyped = largest.filter(({ type }) => type === '');
    const types = await this.api.runAll(
      untyped.map(({ name }) => ['TYPE', name]),
      db,
    );
    const typed = new Map(
      untyped.map((key, i) => [key, { ...key, type: types[i] instanceof Error ? 'unknown' : String(types[i]) }]),
    );
    this.change({ found: largest.map((key) => typed.get(key) ?? key), seen: seen + keys.length });
  }
}
