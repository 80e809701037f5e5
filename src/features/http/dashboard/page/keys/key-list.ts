/**
 * The keys of a database in pages, found with SCAN. A search for rare names passes many keys, but in small steps: other
 * clients' commands run between them.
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
  /** The approximate number of keys that this search has passed. */
  readonly passed: number;
  readonly error: Error | null;
}

const NOTHING = { rows: [], page: 0, hasMore: false, isBusy: false, passed: 0, error: null };

/** Publishes pages of 100 keys in `state`, and errors, too. Each `find` replaces the search before it. */
export class KeyList {
  readonly state: Signal<KeyListState>;
  private readonly api: ServerApi;
  /** Names that SCAN has found, in this order. It can name a key twice. */
  private names = new Set<Bytes>();
  private cursor: Bytes | null = '0';
  /** Counts the searches: answers for earlier ones are too late. */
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
      // A whole name is found at once.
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

  /** Ends a search that takes too long. What it has found stays. */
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
    // One more name than is shown tells whether there is another page.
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
    // Keys that have gone since SCAN saw them are left out.
    const left = rows.filter(({ type }) => type !== 'none');
    const hasMore = this.names.size > start + PAGE_KEYS || (this.cursor !== null && names.length === PAGE_KEYS);
    this.change({ rows: left, page, hasMore });
  }
}

/** Returns the step of SCAN that passes about `count` keys from `cursor` on. */
export function scanCommand({ text, type }: KeyFilter, cursor: Bytes, count: number): Command {
  const command: (Bytes | number)[] = ['SCAN', cursor, 'COUNT', count];
  if (text !== '') command.push('MATCH', bytesOfText(isPattern(text) ? text : `*${text}*`));
  if (type !== '') command.push('TYPE', type);
  return command;
}

/** Returns a row, also if the replies are errors: a user can have the right to see names, but not these keys. */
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
