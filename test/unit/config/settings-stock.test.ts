/**
 * Compares the settings table and CONFIG GET/SET with redis-server 7.0, the oracle for names, defaults, formats and
 * errors.
 */

import { existsSync, readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import '../../../src/features/list.ts';
import { configGet, configSet } from '../../../src/config/settings-config.ts';
import { OWN_SETTINGS } from '../../../src/config/settings-own.ts';
import { loadSettings, SettingsError } from '../../../src/config/settings-parser.ts';
import { PEER_SETTINGS } from '../../../src/config/settings-peers.ts';
import { SettingsStore } from '../../../src/config/settings-store.ts';
import { SETTINGS, settingByName, settingNames } from '../../../src/config/settings-table.ts';
import { BLOOM_SETTINGS } from '../../../src/features/bloom/bloom-settings.ts';
import { CLUSTER_PORTS_SETTINGS } from '../../../src/features/cluster/cluster-settings.ts';
import { HTTP_SETTINGS } from '../../../src/features/http/http-settings.ts';
import { JSON_SETTINGS } from '../../../src/features/json/json-settings.ts';
import { RAFT_SETTINGS } from '../../../src/features/raft/raft-settings.ts';
import { OWN_REPLICATION_SETTINGS } from '../../../src/features/replication/replication-settings.ts';
import { SEARCH_SETTINGS } from '../../../src/features/search/search-settings.ts';
import { CUCKOO_SETTINGS } from '../../../src/features/sketches/cuckoo/cuckoo-settings.ts';
import { TIME_SERIES_SETTINGS } from '../../../src/features/time-series/series-settings.ts';
import { VECTOR_SETTINGS } from '../../../src/features/vectors/vectors-settings.ts';
import { globMatch } from '../../../src/storage/keyspace/patterns/glob.ts';
import { describeWith } from '../../support/describe-with.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { STOCK } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';

/**
 * Matches the values that Skein's error messages list in addition to Redis 7's: newer eviction policies, snapshot
 * loading modes and keyspace event classes.
 */
const NEWER_VALUES = /, safe, failover|(volatile|allkeys)-lrm, |, flushdb, flush-before-load|(?<=KEtmdn)oca/g;

const DEBIAN_CONF = '/etc/redis/redis.conf';
/** Redis's default, which ServerProcess would replace by 0. */
const STOCK_DELAY = { 'repl-diskless-sync-delay': 5 };

/** These settings come from Redis 7.2, Redis 8.6 and Valkey 9, and are unknown to Redis 7.0. */
const NEWER = [
  ...['slowlog-entry-max-argc', 'slowlog-entry-max-string-len'],
  ...settingNames().filter((name) => name.startsWith('commandlog-')),
  ...PEER_SETTINGS.map(({ name }) => name),
  ...['primaryauth', 'primaryuser', 'availability-zone', 'unixsocketgroup', 'tls-auth-clients-user'],
  ...['log-format', 'log-timestamp-format', 'hide-user-data-from-log', 'tls-auto-reload-interval'],
  'set-max-listpack-entries',
  'set-max-listpack-value',
  'locale-collate',
  'rdb-version-check',
  'cluster-announce-human-nodename',
  'cluster-ping-interval',
  'cluster-slot-migration-log-max-len',
  'stream-idmp-duration',
  'stream-idmp-maxsize',
];
const OWN: string[] = [
  ...OWN_SETTINGS,
  ...OWN_REPLICATION_SETTINGS,
  ...CLUSTER_PORTS_SETTINGS,
  ...HTTP_SETTINGS,
  ...VECTOR_SETTINGS,
  ...TIME_SERIES_SETTINGS,
  ...BLOOM_SETTINGS,
  ...CUCKOO_SETTINGS,
  ...JSON_SETTINGS,
  ...SEARCH_SETTINGS,
  ...RAFT_SETTINGS,
].flatMap(({ name, alias }) => (alias === undefined ? [name] : [name, alias]));
/** Skein defragments by default, and earlier than Redis would. */
const OTHER_DEFAULTS = ['activedefrag', 'active-defrag-ignore-bytes', 'active-defrag-threshold-upper'];
/** Redis 7.2 renamed these settings. Redis 7.0 knows them only by their aliases. */
const RENAMED = ['server-cpulist', 'bio-cpulist', 'aof-rewrite-cpulist', 'bgsave-cpulist'];

/**
 * These settings are never set on the oracle: they would change its address or directory, close the test's connection,
 * or depend on its build and privileges.
 */
const UNTOUCHED =
  /^(bind|port|dir|tls-.*|maxclients|requirepass|appendonly|activedefrag|oom-score-adj.*|loglevel|.*-delay|watchdog-period|proc-title-template|timeout|bind-source-addr)$/;

const VALUES = [
  ...[
    '',
    ' ',
    '0',
    '1',
    '-1',
    '-2',
    '5',
    '99',
    '100',
    '101',
    '255',
    '256',
    '1000',
    '1001',
    '65535',
    '65536',
    '07',
    '1.5',
  ],
  ...['2147483647', '2147483648', '-2147483648', '-2147483649', '4294967295', '4294967296'],
  ...[
    '9223372036854775807',
    '9223372036854775808',
    '-9223372036854775808',
    '18446744073709551615',
    '18446744073709551616',
  ],
  ...['1kb', '1K', '2mb', '3gB', '7g', '1tb', '10%', '-5%', '101%', '%', '+1', ' 1', '1 ', 'gb', '99999999999gb'],
  ...[
    'yes',
    'no',
    'YES',
    'nO',
    'maybe',
    'always',
    'EVERYSEC',
    'noeviction',
    'AllKeys-LRU',
    'local',
    'clients',
    'optional',
  ],
  ...[
    'save',
    'save now',
    'save nosave',
    'default',
    'default force',
    'save  now',
    'swapdb',
    'ip',
    'hostname',
    'ignore',
    'panic',
  ],
  ...[
    'KEA',
    'AKE',
    'An',
    'g$lshzxe',
    'tdnm',
    'xg$',
    'Q',
    '60 1',
    '60 1 300 10',
    '1 2 3',
    '0 5',
    '1 -1',
    '1 x',
    '60  1',
  ],
  ...['50 99', '50 99.999', '0', '100.1', '-1 5', 'nan', '1e1', '1e-7', '.5', '5.'],
  ...['normal 0 0 0', 'slave 1mb 1k 1 pubsub 0 0 0', 'replica 5 5 5', 'slave 1mb x 1', 'master 1 1 1', 'slave 1 1 -1'],
  ...[
    'slave 1 1',
    'pubsub 1gb 2 9999999999',
    'slave 1 1 4294967295',
    'PubSub 1 1 1',
    'a/b',
    'a\\b',
    'host.name-1',
    'host_name',
    'x'.repeat(300),
  ],
];

describeWith([STOCK.program], 'settings compared with Redis', () => {
  const servers = new ServerGroup();
  let client: RespClient;

  beforeAll(async () => {
    const options = { 'enable-protected-configs': 'yes' };
    client = await (await servers.start({ command: STOCK, options })).connect();
  });
  afterAll(() => servers.removeAll());

  const stockGet = async (...patterns: string[]): Promise<Map<string, string>> => {
    const texts = (await client.must('CONFIG', 'GET', ...patterns)) as string[];
    return new Map(Array.from({ length: texts.length / 2 }, (_, i) => [texts[2 * i], texts[2 * i + 1]]));
  };
  const skeinSet = (store: SettingsStore, pairs: [string, string][]): string | null =>
    configSet(store, pairs, {
      localClient: true,
      loading: false,
      directory: (_base, path) => path,
      apply: () => null,
      askAcceptor() {},
      areFilesChanging: () => false,
      warn() {},
    });
  const stockSet = async (pairs: [string, string][]): Promise<string | null> => {
    const reply = await client.call('CONFIG', 'SET', ...pairs.flat());
    return reply instanceof ReplyError ? reply.message : null;
  };

  test('every name of CONFIG GET * is in the table, with the same default', async () => {
    const fresh = await servers.start({ command: STOCK, options: STOCK_DELAY });
    const probe = await fresh.connect();
    const flat = (await probe.must('CONFIG', 'GET', '*')) as string[];
    const started = ['port', 'save', 'dir', 'unixsocket', 'bind', 'pidfile', 'logfile', 'daemonize'];
    const missing: string[] = [];
    for (let i = 0; i < flat.length; i += 2) {
      const name = flat[i];
      const row = settingByName(name);
      if (row === undefined) missing.push(name);
      else if (![...started, ...OTHER_DEFAULTS].includes(name))
        expect([name, row.codec.format(row.defaultValue)]).toEqual([name, flat[i + 1]]);
    }
    expect(missing).toEqual([]);
    const known = new Set(flat.filter((_, i) => i % 2 === 0));
    const more = settingNames().filter((name) => !known.has(name) && !settingByName(name)?.isHidden);
    expect(more.sort()).toEqual([...NEWER, ...OWN, ...RENAMED].filter((name) => !settingByName(name)?.isHidden).sort());
  });

  test('the same settings are hidden, and the same are immutable', async () => {
    for (const row of SETTINGS) {
      if (row.fileOnly) {
        expect([row.name, (await stockGet(row.name)).size]).toEqual([row.name, 0]);
        continue;
      }
      if ([...NEWER, ...OWN].includes(row.name) || ['close-on-replica-write', 'enable-debug-assert'].includes(row.name))
        continue;
      const name = RENAMED.includes(row.name) ? row.alias! : row.name;
      expect([name, (await stockGet(name)).size, (await stockGet(`${name}*`)).has(name)]).toEqual([
        name,
        1,
        !row.isHidden,
      ]);
      if (!row.atStart && UNTOUCHED.test(name)) continue;
      const value = (await stockGet(name)).get(name)!;
      const immutable = `ERR CONFIG SET failed (possibly related to argument '${name}') - can't set immutable config`;
      expect([name, (await stockSet([[name, value]])) === immutable]).toEqual([name, row.atStart === true]);
    }
  });

  test('CONFIG SET of any value gives the same reply and the same resulting value', async () => {
    const store = new SettingsStore(SettingsStore.create({ 'enable-protected-configs': 'yes', save: '' }));
    expect(skeinSet(store, [...(await stockGet(...OTHER_DEFAULTS))])).toBeNull();
    const rows = SETTINGS.filter(
      (row) =>
        ![...NEWER, ...OWN].includes(row.name) &&
        !row.isHidden &&
        !UNTOUCHED.test(row.name) &&
        // Unsupported settings are rejected: see settings-parser.test.ts.
        (row.missingFeature ?? row.missingExtra) === undefined,
    );
    const settable = rows
      .filter((row) => !row.atStart)
      .flatMap((row) => (row.alias && !NEWER.includes(row.alias) ? [row.name, row.alias] : [row.name]));
    const different: unknown[] = [];
    for (const name of settable) {
      for (const value of VALUES) {
        // Limits this small would disconnect the test's own client.
        if (name === 'maxmemory-clients' && /^\d+$|^(10|99)%$|b$/i.test(value)) continue;
        // Skein stores numbers as doubles, so above 2^53 it shows only a setting's own maximum exactly.
        if (/^(maxmemory|cluster-link-sendbuf-limit)$/.test(name) && value === '9223372036854775807') continue;
        // In Redis 8.8, every letter of these values is a valid event class, so they are no longer errors.
        if (name === 'notify-keyspace-events' && ['no', 'nan', 'local', 'hostname'].includes(value)) continue;
        const stock = await stockSet([[name, value]]);
        const skein = skeinSet(store, [[name, value]])?.replace(NEWER_VALUES, '') ?? null;
        const [theirs, mine] = [[...(await stockGet(name))], configGet(store, [name], globMatch)];
        if (stock !== skein || JSON.stringify(theirs) !== JSON.stringify(mine)) {
          different.push(JSON.stringify({ name, value, stock, skein, theirs, mine }));
          break;
        }
      }
    }
    expect(different).toEqual([]);
  });

  test('CONFIG SET of several settings reports the same error', async () => {
    const names = [
      'hz',
      'HZ',
      'maxmemory',
      'databases',
      'nonsense',
      'lfu-log-factor',
      'hash-max-ziplist-value',
      'hash-max-listpack-value',
      'rdbchecksum',
      'No Such\r\nName',
    ];
    const pair = fc.tuple(fc.constantFrom(...names), fc.constantFrom('1', '20', 'x', '-1', '')) as fc.Arbitrary<
      [string, string]
    >;
    await fc.assert(
      fc.property(fc.array(pair, { minLength: 1, maxLength: 4 }), async (pairs) => {
        const now = await stockGet('hz', 'maxmemory', 'lfu-log-factor', 'hash-max-listpack-value');
        const store = new SettingsStore(SettingsStore.create(now));
        expect(skeinSet(store, pairs)).toEqual(await stockSet(pairs));
        const [mine, theirs] = [configGet(store, [...now.keys()], globMatch), await stockGet(...now.keys())];
        expect(new Map(mine)).toEqual(theirs);
      }),
      { numRuns: 150 },
    );
  });

  test('CONFIG GET patterns match the same names', async () => {
    const store = new SettingsStore(SettingsStore.create(new Map()));
    const ours = new Set([...NEWER, ...OWN, ...RENAMED]);
    for (const pattern of [
      '*',
      'a*',
      '*-max-*',
      '[a-c]*l?',
      'PORT',
      '[^a-z]*',
      'hz',
      '*x*y*',
      '\\hz',
      '[h]z',
      'maxm*y',
      '',
      'key-load*',
      's[l-m]*\\-*',
    ]) {
      const mine = configGet(store, [pattern], globMatch).map(([name]) => name);
      const stock = [...(await stockGet(pattern)).keys()];
      expect([pattern, mine.filter((name) => !ours.has(name)).sort()]).toEqual([pattern, stock.sort()]);
    }
  });

  test.each([
    'port abc',
    'port',
    '\n\n# c\n  Nonsense   1',
    'port 1 2',
    'requirepass "a',
    'save 1',
    'save a b',
    'maxmemory 1x',
    'unixsocketperm 999',
    'loglevel',
    'appendfsync often',
    'client-output-buffer-limit normal 1 1',
    'notify-keyspace-events z!',
    'replicaof host',
    'replicaof host 70000',
    'dir /no/such/place',
    'appendfilename a/b',
    'appenddirname ""',
    'oom-score-adj-values 1 2',
    'latency-tracking-info-percentiles x',
    'rename-command a',
    'hz yes\nport x',
    'sentinel monitor x 1 2 3',
  ])('a file with %j is rejected with the same message', async (config) => {
    const server = servers.add(await ServerProcess.spawn({ command: STOCK, config }));
    expect((await server.exit()).code).toBe(1);
    const lines = server.log().split('\n');
    const report = lines.slice(
      lines.findIndex((line) => line.startsWith('Reading the configuration')),
      -1,
    );
    expect(report.length).toBe(3);
    expect(refusal(config).replace(NEWER_VALUES, '').split('\n').slice(2, 5)).toEqual(report);
  });

  test("Debian's redis.conf parses to the same values as in Redis", async ({ skip }) => {
    if (!existsSync(DEBIAN_CONF)) skip(`no ${DEBIAN_CONF}`);
    const config = readFileSync(DEBIAN_CONF, 'latin1').replace(
      /^(logfile|pidfile|dir|daemonize|bind|port) .*$/gm,
      '# $&',
    );
    const probe = await (await servers.start({ command: STOCK, config, options: STOCK_DELAY })).connect();
    const { values } = load(config);
    const flat = (await probe.must('CONFIG', 'GET', '*')) as string[];
    for (let i = 0; i < flat.length; i += 2) {
      const name = flat[i];
      const row = settingByName(name)!;
      // The oracle gets these on its command line.
      if (['port', 'save', 'dir', 'bind', 'appendonly'].includes(name) || OTHER_DEFAULTS.includes(name)) continue;
      expect([name, row.codec.format(values.get(row.name)!)]).toEqual([name, flat[i + 1]]);
    }
    expect(load(readFileSync(DEBIAN_CONF, 'latin1')).values.get('daemonize')).toBe(1);
  });
});

function load(text: string) {
  return loadSettings(['/s.conf'], {
    readFile: () => Buffer.from(text, 'latin1'),
    readStdin: () => Buffer.alloc(0),
    listFiles: () => [],
    directory: (path) => (existsSync(path) || path === '/var/lib/redis' ? path : null),
    cwd: '/work',
  });
}

function refusal(text: string): string {
  try {
    load(text);
  } catch (error) {
    if (error instanceof SettingsError) return error.message;
    throw error;
  }
  return 'accepted';
}
