/**
 * Replaces each read of a threshold with its value, which rolldown does only for constants. V8 would load the table and
 * its field at each use, whereas a literal becomes an immediate operand. The tables themselves stay out of the bundles.
 */
import type { Plugin } from 'rolldown';
import { SHM_THRESHOLDS } from '../native-free-shm/thresholds.ts';
import { FEATURE_THRESHOLDS } from '../src/features/thresholds.ts';
import { THRESHOLDS } from '../src/thresholds.ts';

const TABLES: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  THRESHOLDS,
  FEATURE_THRESHOLDS,
  SHM_THRESHOLDS,
};
const IMPORT = /^import \{ \w+ \} from '.*\/thresholds\.ts';$/gm;
const USE = new RegExp(`\\b(${Object.keys(TABLES).join('|')})\\b(?:\\.(\\w+))?`, 'g');

/** Plugin that applies `withThresholdValues` to every module that imports a table. */
export const INLINE_THRESHOLDS: Plugin = {
  name: 'inline thresholds',
  transform: { filter: { code: "/thresholds.ts'" }, handler: (code, id) => withThresholdValues(id, code) },
};

/**
 * Returns the source `code` without the tables. Throws if it names a table without one of its fields, because that
 * name would be undefined in the bundle. An assignment to a threshold becomes a syntax error.
 */
export function withThresholdValues(path: string, code: string): string {
  return code.replace(IMPORT, '').replace(USE, (use, table: string, name = '') => {
    if (!Object.hasOwn(TABLES[table], name)) throw new Error(`${path}: ${use} is not the name of a threshold`);
    return String(TABLES[table][name]);
  });
}
