/** Lists the keys of a database in pages, with their types and times to live. */

import { type Signal, signal } from '@preact/signals';
import type { Bytes } from '../byte-string.ts';
import { PermittedApi } from '../permitted-api.ts';
import type { Answer, Command, ServerApi } from '../server-api.ts';
import { type KeyFilter, NameScan } from './name-scan.ts';

const PAGE_KEYS = 100;

export interface KeyRow {
  readonly name: Bytes;
  readonly type: string;
  /** The time to live in milliseconds, or -1. */
  readonly ttlMs: number;
}

export interface KeyListState {
  readonly filter: KeyFilter;
  readonly rows: readonly KeyRow[];
  /** The number of the page, from 0. */
  readonly page: number;
  readonly hasMore: boolean;
  readonly isBusy: boolean;
  /** The approximate number of keys that this search has scanned. */
  readonly passed: number;
  readonly error: Error | null;
}

const NOTHING = { rows: [], page: 0, hasMore: false, isBusy: false, passed: 0, error: null };

/** Publishes pages of 100 keys, or an error, in `state`. Each call cancels the previous call. */
export class KeyList {
  readonly state: Signal<KeyListState>;
  readonly api: PermittedApi;
  private scan: NameScan;
  /** Incremented for each call, so that late replies to an earlier call can be ignored. */
  private call = 0;

  constructor(server: ServerApi) {
    const filter = { db: 0, text: '', type: '' };
    this.api = new PermittedApi(server);
    this.state = signal<KeyListState>({ filter, ...NOTHING });
    this.scan = new NameScan(this.api, filter);
  }

  find(filter: KeyFilter): Promise<void> {
    this.state.value = { ...NOTHING, filter };
    return this.refresh();
  }

  /** Scans again from the start, because a cursor is not valid after a restart. Keeps the filter and the page. */
  refresh(): Promise<void> {
    this.scan = new NameScan(this.api, this.state.value.filter);
    return this.reloadPage();
  }

  /** Reads the keys of the current page again, and replaces those that no longer exist. */
  reloadPage(): Promise<void> {
    return this.turnTo(this.state.value.page);
  }

  /** Shows the page, or the last page if there are fewer. */
  async turnTo(page: number): Promise<void> {
    const call = ++this.call;
    this.change({ isBusy: true });
    try {
      await this.show(page, () => call === this.call);
    } catch (error) {
      if (call === this.call) this.change({ error: error as Error });
    }
    if (call === this.call) this.change({ isBusy: false });
  }

  /** Cancels the running search, and keeps the keys found so far. */
  stop(): void {
    this.call++;
    this.change({ isBusy: false });
  }

  private change(part: Partial<KeyListState>): void {
    this.state.value = { ...this.state.value, ...part };
  }

  private async show(page: number, isCurrent: () => boolean): Promise<void> {
    const { scan } = this;
    const start = page * PAGE_KEYS;
    // Fetch one more name than the page shows, to find out whether there is a next page.
    const needsNames = (): boolean => !scan.isDone && scan.names.size <= start + PAGE_KEYS;
    let shown = start;
    for (let isComplete = false; !isComplete && isCurrent();) {
      if (needsNames()) await scan.step(PAGE_KEYS);
      if (!isCurrent()) return;
      this.change({ passed: scan.passed });
      if (needsNames() && scan.names.size <= shown) continue;
      const lastPage = Math.max(0, Math.ceil(scan.names.size / PAGE_KEYS) - 1);
      isComplete = (await this.showNames(Math.min(page, lastPage), isCurrent)) && !needsNames();
      shown = Math.max(start, scan.names.size);
    }
  }

  /** Returns false if keys were deleted or have expired since SCAN returned them. It removes those from the scan. */
  private async showNames(page: number, isCurrent: () => boolean): Promise<boolean> {
    const { scan } = this;
    const start = page * PAGE_KEYS;
    const names = [...scan.names].slice(start, start + PAGE_KEYS);
    const commands = names.flatMap((name): Command[] => [
      ['TYPE', name],
      ['PTTL', name],
    ]);
    const answers = await this.api.runAll(commands, this.state.value.filter.db);
    const read = names.map((name, i) => rowOf(name, answers[i * 2], answers[i * 2 + 1]));
    const hasMore = scan.names.size > start + PAGE_KEYS || (!scan.isDone && names.length === PAGE_KEYS);
    for (const { name, type } of read) if (type === 'none') scan.names.delete(name);
    const rows = read.filter(({ type }) => type !== 'none');
    if (isCurrent()) this.change({ rows, page, hasMore, error: null });
    return rows.length === read.length;
  }
}

/** Returns a row even if the replies are errors, because a user may be allowed to read a key but not its metadata. */
function rowOf(name: Bytes, type: Answer, ttlMs: Answer): KeyRow {
  return {
    name,
    type: type instanceof Error ? '' : String(type),
    ttlMs: typeof ttlMs === 'number' ? ttlMs : -1,
  };
}
