/** The settings of simulated servers. Limits are tiny, so that a few keys reach them. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { ENCODING_LIMITS } from '../../../e2e/fuzz/random-settings.ts';
import type { Feature, Settings } from '../plan.ts';

type Alternatives = Readonly<Record<string, readonly string[]>>;

/** The twin has these settings too, because they change the results of commands. */
export const COMMON_SETTINGS: Settings = {
  'enable-debug-command': 'yes',
  'proto-max-bulk-len': '1mb',
};

const ALWAYS_DRAWN: Alternatives = {
  shards: ['1', '2', '4', '4', '16'],
  workers: ['1', '2', '2', '4'],
  'connection-routing': ['slot', 'even'],
  appendonly: ['yes', 'yes', 'yes', 'yes', 'no'],
  appendfsync: ['always', 'always', 'everysec', 'everysec', 'no'],
  save: ['', '3600 1', '1 1'],
  hz: ['10', '10', '50'],
  'tcp-keepalive': ['1', '300', '300'],
  rdbcompression: ['yes', 'no'],
};

/** The settings of each feature. All can be changed with CONFIG SET. */
const FEATURE_SETTINGS = {
  'durability rules': {
    'durability-rule': [
      'cache:* none',
      'cache:* none db:1 always',
      'cache:* none plain:* always',
      'plain:* always',
      'db:1 none',
      'db:0 none',
      'plain:* everysec db:1 none',
      'cache:* everysec',
    ],
  },
  maxmemory: {
    maxmemory: ['200kb', '400kb', '1mb', '2mb'],
    'maxmemory-policy': ['noeviction', 'allkeys-random', 'allkeys-lru', 'volatile-lru', 'volatile-ttl'],
  },
  'memory rules': {
    'memory-rule': [
      'cache:* 2kb allkeys-random',
      'cache:* 20kb allkeys-lru',
      'db:1 4kb noeviction',
      'plain:* 2kb noeviction',
      'plain:* 20kb noeviction',
      'plain:* 4kb volatile-ttl',
    ],
  },
  histories: { 'history-rule': ['plain:* 1h', 'cache:* 1h', 'db:1 1h cache:* 1s'] },
  'keyspace events': { 'notify-keyspace-events': ['KEA', 'KEAmn'] },
  defragmentation: {
    'active-defrag-ignore-bytes': ['1'],
    'active-defrag-threshold-lower': ['0'],
    'active-defrag-max-scan-fields': ['2', '1000'],
  },
  'string compression': { 'string-compression': ['yes', 'yes', 'yes', 'no'] },
  'small encodings': ENCODING_LIMITS,
  'compressed lists': { 'list-compress-depth': ['1', '1', '1', '2', '0'], 'list-max-listpack-size': ['1', '2', '3'] },
  'automatic rewrites': { 'auto-aof-rewrite-min-size': ['1kb', '20kb'], 'auto-aof-rewrite-percentage': ['10', '100'] },
  'slow snapshots': { 'rdb-key-save-delay': ['200', '3000'], 'snapshot-memory': ['0', '0', '64kb'] },
  'tiny thresholds': {},
  'old counters': {},
  preemption: {},
  contention: {},
  overlap: { workers: ['2', '4'] },
} satisfies Record<string, Alternatives>;

export const SERVER_FEATURES = Object.keys(FEATURE_SETTINGS) as (keyof typeof FEATURE_SETTINGS)[];

/** These settings let the data rest, so that copies can be compared. */
export const QUIET_SETTINGS: Settings = { maxmemory: '0', 'memory-rule': '', 'history-rule': '' };

export function draw(choice: SeededChoice, alternatives: Alternatives): Settings {
  return Object.fromEntries(Object.entries(alternatives).map(([name, values]) => [name, choice.one(values)]));
}

export function drawServerSettings(choice: SeededChoice, features: readonly Feature[]): Settings {
  const ofFeatures = SERVER_FEATURES.filter((name) => features.includes(name)).map((name) => FEATURE_SETTINGS[name]);
  const fixed = { 'protected-mode': 'no', 'io-backend': 'node', maxclients: '200', ...COMMON_SETTINGS };
  // With the routing `slot`, one worker would serve all clients, because their load is light.
  const routing: Alternatives = features.includes('overlap') ? { 'connection-routing': ['even'] } : {};
  return Object.assign(
    fixed,
    ...[ALWAYS_DRAWN, routing, ...ofFeatures].map((alternatives) => draw(choice, alternatives)),
  );
}

/** Draws what an operator changes on a running server. */
export function drawChange(choice: SeededChoice, features: readonly Feature[]): Settings {
  const { appendfsync, workers, save, hz } = ALWAYS_DRAWN;
  const ofFeatures = SERVER_FEATURES.filter((name) => features.includes(name)).map((name) => FEATURE_SETTINGS[name]);
  const changes = [{ appendfsync }, { workers }, { save }, { hz }, ...ofFeatures, ...ofFeatures];
  const change = draw(choice, choice.one<Alternatives>(changes));
  const rule = Object.keys(change).find((name) => name.endsWith('-rule'));
  return rule !== undefined && choice.chance(0.3) ? { [rule]: '' } : change;
}
