/** The names under which the page shows data types. */

/** The name for each reply of TYPE. The types that are modules in Redis reply with nine-character identifiers. */
export const TYPE_NAMES: ReadonlyMap<string, string> = new Map([
  ['string', 'string'],
  ['list', 'list'],
  ['hash', 'hash'],
  ['set', 'set'],
  ['zset', 'zset'],
  ['stream', 'stream'],
  ['array', 'array'],
  ['ReJSON-RL', 'JSON'],
  ['TSDB-TYPE', 'time series'],
  ['vectorset', 'vector set'],
  ['trietype0', 'suggestions'],
  ['MBbloom--', 'Bloom filter'],
  ['MBbloomCF', 'cuckoo filter'],
  ['CMSk-TYPE', 'count-min'],
  ['TopK-TYPE', 'top-k'],
  ['TDIS-TYPE', 't-digest'],
]);

/** Returns the readable name for a reply of TYPE, or the reply itself if it is unknown. */
export function typeName(type: string): string {
  return TYPE_NAMES.get(type) ?? type;
}
