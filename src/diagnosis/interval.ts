/** Two samples of a server's cumulative statistics, and the differences between them. */
import type { HotKeysSession } from './hot-key-shares.ts';

export interface ServerSample {
  /** The fields of INFO: the default sections, `commandstats`, `shards` and `load`. */
  readonly info: ReadonlyMap<string, string>;
  /** The parsed reply of HOTKEYS GET. Null if there is no HOTKEYS session, or if the sampling tool did not read it. */
  readonly hotKeys: HotKeysSession | null;
  /** The number of connected clients, excluding the sampling tool's own connections. */
  readonly clients: number;
}

/** Returns an INFO field, or the subfield `part` in a value such as `calls=3,usec=9`. Returns '' if it is missing. */
function textOf({ info }: Pick<ServerSample, 'info'>, field: string, part?: string): string {
  const text = info.get(field) ?? '';
  return part === undefined ? text : (new RegExp(`(?:^|,)${part}=([^,]*)`).exec(text)?.[1] ?? '');
}

/** Returns the numeric value of an INFO field or of its subfield `part`, or 0 if it is missing. */
export function numberOf(sample: Pick<ServerSample, 'info'>, field: string, part?: string): number {
  return Number(textOf(sample, field, part)) || 0;
}

/** Reads INFO fields. `text` and `value` refer to the second sample. */
export class Interval {
  readonly before: ServerSample;
  readonly after: ServerSample;
  readonly micros: number;

  constructor(before: ServerSample, after: ServerSample) {
    this.before = before;
    this.after = after;
    this.micros = this.delta('process_uptime_usec');
  }

  text(field: string, part?: string): string {
    return textOf(this.after, field, part);
  }

  value(field: string, part?: string): number {
    return numberOf(this.after, field, part);
  }

  /** Returns the lower of the two readings, for a condition that must hold in both samples. */
  min(field: string, part?: string): number {
    return Math.min(this.value(field, part), numberOf(this.before, field, part));
  }

  delta(field: string, part?: string): number {
    return this.value(field, part) - numberOf(this.before, field, part);
  }

  /** Returns the increase per second. */
  rate(field: string): number {
    return (1e6 * this.delta(field)) / this.micros;
  }

  /** Returns the first capture group of `pattern` for each INFO field name that matches. */
  names(pattern: RegExp): string[] {
    return [...this.after.info.keys()].flatMap((field) => pattern.exec(field)?.[1] ?? []);
  }
}
