/**
 * Lists the keys of a database in pages, using SCAN. A filter with few matches scans many keys, but in small steps, so
 * other clients' commands run in between.
 */

import { type Signal, signal } from '@preact/signals';
import { type Bytes, bytesOfText } from '../byte-string.ts';
import type { Command, Reply, ServerApi } from '../server-api.ts';

const PAGE_KEYS = 100;
const KEYS_PER_STEP = 5000;

export interface KeyRow {
  readonly name: Bytes;
  readonly type: string;
  /** The time to live in milliseconds, or -1. */
  readonly ttlMs: number;
}

export interface KeyFilter {
  readonly db: number;
  /** A part of the name, or a pattern as in KEYS. */
  readonly text: string;
  /** The type to show, or '' for all. */
  readonly type: string;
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

/** Publishes pages of 100 keys, or an error, in `state`. Each `find` cancels the previous search. */
export class KeyList {
  readonly state: Signal<KeyListState>;
  private readonly api: ServerApi;
  /** The names that SCAN has returned, in order. This is a set, because SCAN can return a key twice. */
  private names = new Set<Bytes>();
  private cursor: Bytes | null = '0';
  /** Incremented for each search, so that late replies to an earlier search can be ignored. */
  private search = 0;

  constructor(api: ServerApi) {
    this.api = api;
    this.state = signal<KeyListState>({ filter: { db: 0, text: '', type: '' }, ...NOTHING });
  }

  async find(filter: KeyFilter): Promise<void> {
    this.search++;
    this.names = new Set();
    this.cursor = '0';
    this.state.value = { ...NOTHING, filter };
    await this.guard(async () => {
      const { db, text } = filter;
      // Look up the filter text as an exact key name first, so that an exact match appears without scanning.
      if (text !== '' && !isPattern(text)) {
        const name = bytesOfText(text);
        const found = await this.api.run(['TYPE', name], db);
        if (filter.type === '' ? found !== 'none' : found === filter.type) this.names.add(name);
      }
      await this.show(0);
    });
  }

  async turnTo(page: number): Promise<void> {
    await this.guard(() => this.show(page));
  }

  /** Cancels the running search, and keeps the keys found so far. */
  stop(): void {
    this.search++;
    this.change({ isBusy: false });
  }

  private change(part: Partial<KeyListState>): void {
    this.state.value = { ...this.state.value, ...part };
  }

  private async guard(work: () => Promise<void>): Promise<void> {
    const search = this.search;
    this.change({ isBusy: true, error: null });
    try {
      await work();
    } catch (error) {
      if (search === this.search) this.change({ error: error as Error });
    }
    if (search === this.search) this.change({ isBusy: false });
  }

  private async show(page: number): Promise<void> {
    const { search } = this;
    const end = (page + 1) * PAGE_KEYS;
    // Fetch one more name than the page shows, to find out whether there is a next page.
    while (this.cursor !== null && this.names.size <= end) {
      const known = this.names.size;
      await this.step();
      if (search !== this.search) return;
      if (this.names.size > known && this.names.size <= end) await this.showNames(page);
    }
    await this.showNames(page);
  }

  private async step(): Promise<void> {
    const { search } = this;
    const { db, text, type } = this.state.value.filter;
    const isFiltered = text !== '' || type !== '';
    const count = isFiltered ? KEYS_PER_STEP : PAGE_KEYS;
    const command = scanCommand(this.state.value.filter, this.cursor ?? '0', count);
    const [cursor, names] = (await this.api.run(command, db)) as [Bytes, Bytes[]];
    if (search !== this.search) return;
    this.cursor = cursor === '0' ? null : cursor;
    for (const name of names) this.names.add(name);
    this.change({ passed: this.state.value.passed + count });
  }

  private async showNames(page: number): Promise<void> {
    const { search } = this;
    const start = page * PAGE_KEYS;
    const names = [...this.names].slice(start, start + PAGE_KEYS);
    const commands = names.flatMap((name): Command[] => [
      ['TYPE', name],
      ['PTTL', name],
    ]);
    const answers = await this.api.runAll(commands, this.state.value.filter.db);
    if (search !== this.search) return;
    const rows = names.map((name, i) => rowOf(name, answers[i * 2], answers[i * 2 + 1]));
    // Omit keys that were deleted or have expired since SCAN returned them.
    const left = rows.filter(({ type }) => type !== 'none');
    const hasMore = this.names.size > start + PAGE_KEYS || (this.cursor !== null && names.length === PAGE_KEYS);
    this.change({ rows: left, page, hasMore });
  }
}

/** Returns the SCAN command that examines about `count` keys, starting at `cursor`. */
export function scanCommand({ text, type }: KeyFilter, cursor: Bytes, count: number): Command {
  const command: (Bytes | number)[] = ['SCAN', cursor, 'COUNT', count];
  if (text !== '') command.push('MATCH', bytesOfText(isPattern(text) ? text : `*${text}*`));
  if (type !== '') command.push('TYPE', type);
  return command;
}

/** Returns a row even if the replies are errors, because a user may be allowed to list keys but not to access them. */
function rowOf(name: Bytes, type: Reply | Error, ttlMs: Reply | Error): KeyRow {
  return {
    name,
    type: type instanceof Error ? '' : String(type),
    ttlMs: typeof ttlMs === 'number' ? ttlMs : -1,
  };
}

function isPattern(text: string): boolean {
  return /[*?[\]\\]/.test(text);
}
