/** One reading of the server's statistics: the INFO fields, and the counters of each worker and shard. */
import type { Totals } from '../load-sample.ts';
import { textOfBytes } from './byte-string.ts';
import type { ServerApi } from './server-api.ts';

export interface ShardStats {
  readonly keys: number;
  readonly bytes: number;
  /** The number of waits for the shard's latch since the server started. */
  readonly latchWaits: number;
  /** The total execution time of the shard's commands. This is an estimate, because not all commands are timed. */
  readonly busyMicros: number;
  /** The estimated total time for which commands have held the shard's latch exclusively. */
  readonly heldMicros: number;
  readonly journalHead: number;
  readonly journalWritten: number;
  readonly journalDurable: number;
  /** The fsync policy: always, everysec, no, or none without a journal. */
  readonly fsync: string;
  /** The number of syncs since the server started, and their total duration. */
  readonly syncs: number;
  readonly syncMs: number;
}

export interface WorkerStats {
  /** The total time for which the worker's event loop was not idle. */
  readonly busyMs: number;
  readonly clients: number;
}

export interface Stats extends Totals {
  readonly runId: string;
  /** The part of INFO commandstats that the dashboard has caused. */
  readonly ownCommands: Readonly<Record<string, readonly [calls: number, errors: number] | undefined>>;
  readonly shards: readonly ShardStats[];
  readonly workers: readonly WorkerStats[];
}

export interface ServerSnapshot extends Stats {
  readonly info: InfoFields;
}

/** The fields of an INFO reply, ignoring sections. A missing field reads as '' or 0. */
export class InfoFields {
  readonly fields: ReadonlyMap<string, string>;

  constructor(text: string) {
    const lines = text.split('\r\n').filter((line) => line.includes(':') && !line.startsWith('#'));
    this.fields = new Map(lines.map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 1)]));
  }

  text(name: string): string {
    return this.fields.get(name) ?? '';
  }

  number(name: string): number {
    return Number.parseFloat(this.text(name)) || 0;
  }

  /**
   * Parses the fields that start with `prefix`, such as `cmdstat_get:calls=3,usec=12`. Each name is returned without
   * the prefix.
   */
  groups(prefix: string): [name: string, values: Readonly<Record<string, number>>][] {
    return this.texts(prefix).map(([name, value]) => [name, numbersOf(value)]);
  }

  /** Returns the number of keys by database. Other fields also start with `db`, such as `db0_distrib_strings_sizes`. */
  keyCounts(): Map<number, number> {
    const databases = this.groups('db').filter(([name]) => /^\d+$/.test(name));
    return new Map(databases.map(([db, { keys }]) => [Number(db), keys]));
  }

  texts(prefix: string): [name: string, value: string][] {
    const found = [...this.fields].filter(([name]) => name.startsWith(prefix));
    return found.map(([name, value]) => [name.slice(prefix.length), value]);
  }
}

/** Parses a string such as `a=1,b=2` into an object. */
export function textsOf(text: string, separator = ','): Record<string, string> {
  const pairs = text.split(separator).filter((pair) => pair.includes('='));
  return Object.fromEntries(pairs.map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)]));
}

function numbersOf(text: string): Record<string, number> {
  return Object.fromEntries(Object.entries(textsOf(text)).map(([name, value]) => [name, Number(value)]));
}

/** Fetches `/figures`, which runs no command on the server. Rejects with the errors of ServerApi. */
export async function takeSnapshot(api: ServerApi): Promise<ServerSnapshot> {
  const stats = (await api.stats()) as Stats & { info: string };
  return { ...stats, info: new InfoFields(textOfBytes(stats.info) ?? stats.info) };
}
