/**
 * Collects the names that match a filter, using SCAN. A filter with few matches scans many keys, but in small steps, so
 * other clients' commands run in between.
 */
import { type Bytes, bytesOfText } from '../byte-string.ts';
import type { PermittedApi } from '../permitted-api.ts';
import { patternsOf } from './name-patterns.ts';

/** The number of keys that a step examines if few of them match, or if the user may read few of them. */
const SPARSE_STEP_KEYS = 5000;

export interface KeyFilter {
  readonly db: number;
  /** A part of the name, or a pattern (name-patterns.ts). */
  readonly text: string;
  /** The type to show, or '' for all. */
  readonly type: string;
}

/** One iteration over a database. It finds only names that the user may read. */
export class NameScan {
  /** The names in the order in which they were found. This is a set, because SCAN can return a key twice. */
  readonly names = new Set<Bytes>();
  /** The total length of the names that were found. */
  bytes = 0;
  /** The approximate number of keys that were examined. */
  passed = 0;
  isDone = false;
  private readonly api: PermittedApi;
  private readonly filter: KeyFilter;
  /** The current pattern, followed by those to try if it matches nothing. */
  private readonly patterns: string[];
  private cursor: Bytes = '0';
  private isLookupDue: boolean;
  private running: Promise<void> | null = null;

  constructor(api: PermittedApi, filter: KeyFilter) {
    this.api = api;
    this.filter = filter;
    this.patterns = filter.text === '' ? [] : patternsOf(filter.text);
    this.isLookupDue = filter.text !== '';
  }

  /** Examines about `count` more keys. A call during a step joins that step. A failed step can be repeated. */
  step(count: number): Promise<void> {
    this.running ??= (this.isLookupDue ? this.lookUp() : this.scan(count)).finally(() => {
      this.running = null;
    });
    return this.running;
  }

  /** Looks up the text as a whole name, so that an exact match appears first, and without scanning. */
  private async lookUp(): Promise<void> {
    const { db, text, type } = this.filter;
    const name = bytesOfText(text);
    const [isPermitted] = await this.api.mayRun([[['TYPE', name]]], db);
    const found = isPermitted ? await this.api.run(['TYPE', name], db) : 'none';
    if (type === '' ? found !== 'none' : found === type) this.add([name]);
    this.isLookupDue = false;
  }

  private async scan(denseCount: number): Promise<void> {
    const { db, text, type } = this.filter;
    const isSparse = text !== '' || type !== '' || this.names.size < this.passed / 2;
    const count = isSparse ? SPARSE_STEP_KEYS : denseCount;
    const command = ['SCAN', this.cursor, 'COUNT', count];
    if (text !== '') command.push('MATCH', bytesOfText(this.patterns[0]));
    if (type !== '') command.push('TYPE', type);
    const [cursor, names] = (await this.api.runRedacted(command, db)) as [Bytes, Bytes[]];
    this.add(names);
    this.passed += count;
    this.cursor = cursor;
    if (cursor !== '0') return;
    this.patterns.shift();
    this.isDone = this.bytes > 0 || this.patterns.length === 0;
  }

  private add(names: readonly Bytes[]): void {
    for (const name of names) {
      this.names.add(name);
      this.bytes += name.length;
    }
  }
}
