/** Describes the workload that the load generator's clients produce. */
import { UsageError } from '../cli/option-values.ts';
import { IMITATIONS } from './imitations.ts';

/** The ways in which the keys of a client are spread over hash slots. */
export const SLOT_USES = {
  all: 'in all hash slots',
  client: 'in one hash slot per client',
  one: 'in one hash slot',
} as const;

export interface Workload {
  /** The weight of each command, by its name in lower case. */
  readonly mix: Readonly<Record<string, number>>;
  readonly valueBytes: number;
  readonly keys: number;
  /** `hotPercent` of the accesses go to `hotKeys` keys of each kind and hash tag. The others go to any key. */
  readonly hotKeys: number;
  readonly hotPercent: number;
  readonly clients: number;
  /** The number of commands that a client sends before it waits for their replies. */
  readonly pipeline: number;
  readonly slots: keyof typeof SLOT_USES;
}

/** The default workload, modelled on that of memtier_benchmark. */
export const DEFAULT_WORKLOAD: Workload = {
  mix: { get: 10, set: 1 },
  valueBytes: 256,
  keys: 100_000,
  hotKeys: 1,
  hotPercent: 0,
  clients: 50,
  pipeline: 1,
  slots: 'all',
};

export const MAX = {
  valueBytes: 16 << 20,
  keys: 100_000_000,
  hotKeys: 100_000_000,
  clients: 9000,
  pipeline: 10_000,
} as const;

/** Throws UsageError if the workload is invalid. It may come from a file, so its types are checked too. */
export function checkWorkload(workload: Workload): void {
  for (const [name, max] of Object.entries(MAX)) {
    const value = workload[name as keyof typeof MAX];
    if (!Number.isInteger(value) || value < 1 || value > max)
      throw new UsageError(`${name} must be a whole number from 1 to ${max}.`);
  }
  if (!Number.isInteger(workload.hotPercent) || workload.hotPercent < 0 || workload.hotPercent > 100)
    throw new UsageError('hotPercent must be a whole number from 0 to 100.');
  if (!Object.hasOwn(SLOT_USES, workload.slots)) throw new UsageError('slots must be all, client or one.');
  const mix = Object.entries(workload.mix ?? {});
  if (mix.length === 0) throw new UsageError('The mix must contain at least one command.');
  for (const [name, weight] of mix) {
    if (!IMITATIONS.has(name))
      throw new UsageError(`Cannot imitate '${name}'. Possible commands: ${[...IMITATIONS.keys()].join(', ')}.`);
    if (!Number.isFinite(weight) || weight <= 0) throw new UsageError(`The weight of ${name} must be above 0.`);
  }
}

/** Returns the sum, which is 0 for no numbers. */
export function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}

/** Returns the weights as shares, such as "GET 90.9 %, SET 9.1 %". */
export function sharesText(weights: Workload['mix'], total = sumOf(Object.values(weights))): string {
  return Object.entries(weights)
    .sort(([, a], [, b]) => b - a)
    .map(([name, weight]) => `${name.toUpperCase()} ${Number(((100 * weight) / total).toPrecision(3))} %`)
    .join(', ');
}

/** Describes a workload in one line, for the report. */
export function workloadText({
  mix,
  valueBytes,
  keys,
  hotKeys,
  hotPercent,
  clients,
  pipeline,
  slots,
}: Workload): string {
  const hot = hotPercent === 0 ? '' : `; ${hotPercent} % of the load on ${hotKeys} hot key${hotKeys === 1 ? '' : 's'}`;
  const senders = `${clients} client${clients === 1 ? '' : 's'}, ${pipeline === 1 ? 'no pipeline' : `pipelines of ${pipeline}`}`;
  return `${sharesText(mix)}; values of ${valueBytes} bytes; ${senders}; ${keys.toLocaleString('en')} keys ${SLOT_USES[slots]}${hot}`;
}
