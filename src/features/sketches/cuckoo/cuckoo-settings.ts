/** Cuckoo filter settings, with the names and defaults of Redis 8. */
import { integer, type NamesOf } from '../../../config/setting.ts';
import { MAX } from './cuckoo-filter.ts';

/** The defaults of the settings. A record that omits a parameter means this value, whatever the settings are. */
export const RECORD_DEFAULTS = { capacity: 1024, bucketSize: 2, iterations: 20, expansion: 1 };
export type CuckooParameters = typeof RECORD_DEFAULTS;

const { capacity, bucketSize, iterations, expansion } = RECORD_DEFAULTS;
const IMPLEMENTED = { implemented: true } as const;

export const CUCKOO_SETTINGS = [
  integer('cf-initial-size', capacity, 2, MAX.capacity, 'Default capacity of a new cuckoo filter.', IMPLEMENTED),
  integer('cf-bucket-size', bucketSize, 1, MAX.bucketSize, 'Default BUCKETSIZE of a new cuckoo filter.', IMPLEMENTED),
  integer('cf-max-iterations', iterations, 1, MAX.iterations, 'Default MAXITERATIONS of a new filter.', IMPLEMENTED),
  integer('cf-expansion-factor', expansion, 0, MAX.expansion, 'Default EXPANSION of a new filter.', IMPLEMENTED),
  integer('cf-max-expansions', 32, 1, MAX.filters + 1, 'A cuckoo filter with this many sub-filters accepts no items.', {
    ...IMPLEMENTED,
    moduleArgument: 'CF_MAX_EXPANSIONS',
  }),
] as const;

declare module '../../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof CUCKOO_SETTINGS> {}
}
