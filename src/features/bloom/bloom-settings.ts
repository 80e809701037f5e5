/** Bloom filter settings. The names are those of Redis 8; the aliases are Valkey's names. */
import { custom, integer, LONG_MAX, type NamesOf, size } from '../../config/setting.ts';
import { NumberCodec, Refusal, type SettingValue } from '../../config/settings-codec.ts';
import { RECORD_DEFAULTS } from './filter-options.ts';
import { MAX_EXPANSION } from './filter-shape.ts';

/** As in Redis, a higher `bf-error-rate` is clamped to this value. */
const MAX_ERROR_RATE = 0.25;

class ErrorRateCodec extends NumberCodec {
  readonly accepts = 'number between 0 and 1';
  parse([word]: string[]): number | Refusal {
    const rate = Number(word);
    return rate > 0 && rate < 1 ? Math.min(rate, MAX_ERROR_RATE) : new Refusal('argument must be in the range (0, 1)');
  }
  format(value: SettingValue): string {
    return String(value);
  }
}

export const BLOOM_SETTINGS = [
  custom(
    'bf-error-rate',
    new ErrorRateCodec(),
    String(RECORD_DEFAULTS.errorRate),
    'Default false positive rate of a new Bloom filter. More than 0.25 counts as 0.25.',
    { alias: 'bf.bloom-fp-rate', moduleArgument: 'ERROR_RATE', implemented: true },
  ),
  integer('bf-initial-size', RECORD_DEFAULTS.capacity, 1, 2 ** 30, 'Default capacity of a new Bloom filter.', {
    alias: 'bf.bloom-capacity',
    moduleArgument: 'INITIAL_SIZE',
    implemented: true,
  }),
  integer(
    'bf-expansion-factor',
    RECORD_DEFAULTS.expansion,
    0,
    MAX_EXPANSION,
    'Default EXPANSION of a new Bloom filter. 0 = NONSCALING.',
    { alias: 'bf.bloom-expansion', implemented: true },
  ),
  size(
    'bf.bloom-memory-usage-limit',
    '128mb',
    0,
    LONG_MAX,
    'Maximum size of a filter in Valkey. Skein allows 512 MiB.',
    { missingFeature: 'configurable size limit for Bloom filters (see memory-rule)' },
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof BLOOM_SETTINGS> {}
}
