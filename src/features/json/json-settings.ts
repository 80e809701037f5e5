/** The limits of Valkey's JSON module. Skein has fixed limits, so it accepts only the defaults. */
import { INT_MAX, integer, LONG_MAX, type NamesOf, size } from '../../config/setting.ts';

const FIXED = { missingFeature: 'configurable limits for JSON documents' };

export const JSON_SETTINGS = [
  size('json.max-document-size', '0', 0, LONG_MAX, 'Maximum size of a document in Valkey. 0 = no limit.', FIXED),
  integer('json.max-path-limit', 128, 0, INT_MAX, 'Maximum nesting depth of a document in Valkey.', FIXED),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof JSON_SETTINGS> {}
}
