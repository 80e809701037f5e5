/** The rules and modes under which the fuzzer runs a server. Each value is in the format of CONFIG SET. */
import { type SeededChoice, stratifiedChoice } from '../differential/seeded-choice.ts';
import { DATABASES } from './argument-values.ts';

export type Settings = Record<string, string>;
type Alternatives = Readonly<Record<string, readonly string[]>>;

/** No rule with `none` matches the sessions of CLIENT ONCE or the keys that mark the end of a round. */
const DURABILITY_RULES = [
  '',
  'cache:* none',
  'cache:* none',
  'cache:* none plain:* always',
  'db:1 none',
  'db:0 none',
  'plain:* everysec db:1 none',
  'cache:* none db:2 none',
  '*:history:* none',
  '*cache:* none',
];

export const AT_START: Alternatives = {
  shards: ['1', '2', '4', '16'],
  workers: ['1', '2', '4'],
  'connection-routing': ['slot', 'even'],
  'durability-rule': DURABILITY_RULES,
  // Each round overrides these limits on the primary, so they only reach the readers of records, which must ignore
  // them.
  maxmemory: ['0', '1'],
  'memory-rule': ['', '* 1 noeviction'],
};

/** The default of each limit, and a value at which a few elements change the encoding. */
export const ENCODING_LIMITS: Alternatives = {
  'hash-max-listpack-entries': ['128', '1'],
  'set-max-intset-entries': ['512', '1'],
  'set-max-listpack-entries': ['128', '1'],
  'zset-max-listpack-entries': ['128', '1'],
  'list-max-listpack-size': ['-2', '2'],
  'list-compress-depth': ['0', '1'],
  'stream-node-max-entries': ['100', '2'],
};

/** Only the primary gets these settings, because a record must not depend on the settings of its reader. */
const PER_ROUND: Alternatives = {
  'history-rule': ['', '', 'plain:* 1h', 'cache:* 1h', 'db:1 1h cache:* 1s'],
  'memory-rule': ['', '', '', 'cache:* 2kb allkeys-random', 'db:1 4kb noeviction', 'plain:* 4kb volatile-ttl'],
  maxmemory: ['0', '0', '0', '0', '0', '0', '0', '1', '300kb'],
  'maxmemory-policy': ['noeviction', 'allkeys-random', 'volatile-lru'],
  'notify-keyspace-events': ['', 'KEA'],
  'proto-max-bulk-len': ['1mb', '2mb'],
  ...ENCODING_LIMITS,
  'stream-node-max-bytes': ['4096', '40'],
};

/**
 * These are set at the end of a round. Otherwise eviction, and the histories of expiring keys, would change the data
 * during the comparison.
 */
export const END_OF_ROUND: Settings = { maxmemory: '0', 'memory-rule': '', 'history-rule': '' };

/** Draws settings that last for a whole run. Servers with different values of `role` get independent settings. */
export function drawSettings(seed: number, role: string, alternatives: Alternatives): Settings {
  return Object.fromEntries(
    Object.entries(alternatives).map(([name, values]) => [name, stratifiedChoice(seed, `${role} ${name}`, values)]),
  );
}

export function startSettings(seed: number, role: string): Settings {
  const fixed = { databases: String(DATABASES), 'enable-debug-command': 'yes', 'proto-max-bulk-len': '1mb', hz: '100' };
  return { ...fixed, ...drawSettings(seed, role, AT_START) };
}

export function roundSettings(choice: SeededChoice): Settings {
  return Object.fromEntries(Object.entries(PER_ROUND).map(([name, values]) => [name, choice.one(values)]));
}

export function drawDurabilityRule(choice: SeededChoice): string {
  return choice.one(DURABILITY_RULES);
}

/** Converts settings to command-line options, where each word of a value is a separate argument. */
export function asOptions(settings: Settings): Record<string, string[]> {
  const given = Object.entries(settings).filter(([, value]) => value !== '');
  return Object.fromEntries(given.map(([name, value]) => [name, value.split(' ')]));
}
