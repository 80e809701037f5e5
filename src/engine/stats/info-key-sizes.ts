/**
 * The lines of INFO keysizes, in Redis 8's format: `db0_distrib_lists_items:1=7,4=2,1K=1`. Each label is the lower
 * bound of its size class.
 */

import { SIZE_CLASSES, SIZED_TYPES } from '../../storage/keyspace/key-sizes.ts';
import type { InfoFields } from './info-fields.ts';
import type { InfoSpace } from './info-source.ts';

/** The field name suffixes, indexed by type number. */
const NAMES = ['strings_sizes', 'lists_items', 'sets_items', 'zsets_items', 'hashes_items'];
const UNITS = ['', 'K', 'M', 'G'];

const totals = new Float64Array(SIZED_TYPES * SIZE_CLASSES);

const LABELS = Array.from({ length: SIZE_CLASSES }, (_, sizeClass) => {
  const power = sizeClass - 1;
  return sizeClass === 0 ? '0' : `${2 ** (power % 10)}${UNITS[Math.floor(power / 10)]}`;
});

/** Adds a line for each database and type that has keys in one of these shards. */
export function addKeySizes(spaces: readonly InfoSpace[], databases: number, fields: InfoFields): void {
  for (let db = 0; db < databases; db++) {
    if (!spaces.some((ks) => ks.root(db) !== 0)) continue;
    totals.fill(0);
    for (const ks of spaces) if (ks.root(db) !== 0) ks.sizes.addTo(totals, db);
    for (const [type, name] of NAMES.entries()) {
      const classes: string[] = [];
      for (let sizeClass = 0; sizeClass < SIZE_CLASSES; sizeClass++) {
        const keys = totals[type * SIZE_CLASSES + sizeClass];
        if (keys !== 0) classes.push(`${LABELS[sizeClass]}=${keys}`);
      }
      if (classes.length > 0) fields.add(`db${db}_distrib_${name}`, classes.join(','));
    }
  }
}
