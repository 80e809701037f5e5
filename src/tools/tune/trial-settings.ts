/** The settings that the tuner varies. */

/** The policies, from the safest to the weakest: the values of appendfsync, and `off` for no append-only file. */
export const DURABILITIES = {
  always: 'loses no acknowledged write',
  everysec: 'a power failure loses about a second of writes',
  no: 'a power failure loses what the kernel has not written, often 30 seconds',
  off: 'any crash loses all writes since the last snapshot',
} as const;

export type Durability = keyof typeof DURABILITIES;

export interface TrialSettings {
  readonly workers: number;
  readonly shards: number;
  readonly 'connection-routing': string;
  readonly 'cross-shard': string;
  readonly fsync: Durability;
}

/** The settings that the tuner may recommend. Durability is not among them. */
export const TUNED = ['workers', 'shards', 'connection-routing', 'cross-shard'] as const;
export type TunedName = (typeof TUNED)[number];

/** The values to try for each setting. The first value of each list is the baseline. */
export type Choices = { readonly [Name in TunedName]: readonly TrialSettings[Name][] };

export const MAX_WORKERS = 60;
export const MAX_SHARDS = 256;

/** Returns the values to try by default. The server's defaults come first. */
export function defaultChoices(cores: number): Choices {
  const counts = (max: number, all: number[]) => [...new Set(all.map((n) => Math.min(max, Math.ceil(n))))];
  return {
    workers: counts(MAX_WORKERS, [cores, cores * 0.75, cores / 2, cores / 4, 1]),
    shards: counts(MAX_SHARDS, [cores, 1, cores * 4]),
    'connection-routing': ['slot', 'even'],
    'cross-shard': ['auto', 'ring'],
  };
}

/** Returns the first choice of each tuned setting, with this durability. */
export function baselineOf(choices: Choices, fsync: Durability): TrialSettings {
  return { ...Object.fromEntries(TUNED.map((name) => [name, choices[name][0]])), fsync } as TrialSettings;
}

/** Returns the configuration lines for a durability policy; `off` disables the AOF. */
export function durabilityLines(fsync: Durability): string[] {
  return fsync === 'off' ? ['appendonly no'] : ['appendonly yes', `appendfsync ${fsync}`];
}
