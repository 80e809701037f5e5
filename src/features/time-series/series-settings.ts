/** The defaults for new time series. The names are those of Redis 8. */
import { choice, custom, integer, type NamesOf, text } from '../../config/setting.ts';
import { NumberCodec, Refusal, type SettingValue } from '../../config/settings-codec.ts';
import { MAX_CHUNK_SIZE, MIN_CHUNK_SIZE, POLICIES } from './series-root.ts';

class DifferenceCodec extends NumberCodec {
  readonly accepts = 'number from 0';
  parse([word]: string[]): number | Refusal {
    return word.trim() !== '' && Number(word) >= 0 ? Number(word) : new Refusal('argument must be 0 or more');
  }
  format(value: SettingValue): string {
    return String(value);
  }
}

const MAX_MS = Number.MAX_SAFE_INTEGER;
const forArgument = (moduleArgument: string) => ({ moduleArgument, implemented: true });

export const TIME_SERIES_SETTINGS = [
  integer(
    'ts-retention-policy',
    0,
    0,
    MAX_MS,
    'Default RETENTION of a new time series, in ms. 0 = keep all samples.',
    forArgument('RETENTION_POLICY'),
  ),
  choice(
    'ts-duplicate-policy',
    POLICIES,
    'block',
    'Default DUPLICATE_POLICY of a new time series.',
    forArgument('DUPLICATE_POLICY'),
  ),
  choice(
    'ts-encoding',
    ['compressed', 'uncompressed'],
    'compressed',
    'Default ENCODING of a new time series.',
    forArgument('ENCODING'),
  ),
  integer(
    'ts-chunk-size-bytes',
    4096,
    MIN_CHUNK_SIZE,
    MAX_CHUNK_SIZE,
    'Default CHUNK_SIZE of a new time series. It is rounded down to a multiple of 8.',
    forArgument('CHUNK_SIZE_BYTES'),
  ),
  integer(
    'ts-ignore-max-time-diff',
    0,
    0,
    MAX_MS,
    'Default of the first argument of IGNORE for a new time series, in ms.',
    forArgument('IGNORE_MAX_TIME_DIFF'),
  ),
  custom(
    'ts-ignore-max-val-diff',
    new DifferenceCodec(),
    '0',
    'Default of the second argument of IGNORE for a new time series.',
    forArgument('IGNORE_MAX_VAL_DIFF'),
  ),
  text('ts-compaction-policy', '', 'Compaction rules that Redis adds to each new time series.', {
    mayBeEmpty: true,
    moduleArgument: 'COMPACTION_POLICY',
    missingFeature: 'default compaction rules (use TS.CREATERULE)',
  }),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof TIME_SERIES_SETTINGS> {}
}
