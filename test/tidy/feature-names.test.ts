/**
 * Checks that the core's code names no feature, except as listed in REMAINING. The `max` counts in that list may only
 * be lowered. Comments may name features.
 */
import { basename } from 'node:path';
import { expect, test } from 'vitest';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import { projectSources } from './house-rules.ts';
import { LAYERS } from './layers.ts';
import { type Source, withoutComments } from './parsed-source.ts';

/**
 * "Search" and "JSON" alone are ordinary words, so those two features are detected by their command prefixes and by the
 * phrase "search index".
 */
const FEATURE_NAME =
  /(?<!\bd)raft|cluster|http|migrat|replica|bloom|vector.?set|search.?index|\b(FT|BF)\.|JSON\.[GS]ET/gi;

interface Remaining {
  readonly why: string;
  /** Matches the allowed phrases that contain a feature name. */
  readonly text: RegExp;
  /** Matches the base names of the files in which the phrases are allowed. If absent, all files qualify. */
  readonly files?: RegExp;
  /** The maximum number of feature name occurrences that this entry may cover. */
  readonly max: number;
}

/** The allowed mentions. Each occurrence of a feature name counts towards the first entry that matches it. */
const REMAINING: readonly Remaining[] = [
  {
    why: 'Settings of Redis 8 and Valkey 9 that nothing reads. They only let the files of those servers start Skein.',
    text: /cluster|migrat|replica|vector set/gi,
    files: /^settings-peers/,
    max: 34,
  },
  {
    why: "Redis's names of two settings that the core reads: for the links to other nodes, and for the dispatcher's samples.",
    text: /tls-cluster|cluster-slot-stats-enabled/g,
    max: 6,
  },
  {
    why: 'Replies, fields of INFO, flags of scripts and records in files, which Redis has fixed.',
    text: /(in|non-) ?cluster mode(?=['|]| when)|on cluster,|no.cluster|'cluster(['|.]|_conn)|mem_cluster_links|\|migration'|migrate_cached/gi,
    max: 21,
  },
  {
    why: 'Texts for operators, which name the setting or the tool that they need.',
    text: /cluster-(ports|enabled)|skein migrate|'migrate', 'export'|migrate and export/g,
    files: /^(settings-own|settings-parser|tcp-listeners|redis-records)\./,
    max: 7,
  },
  {
    why: 'Descriptions of settings, which name the commands that report them.',
    text: /CLUSTER SLOT/g,
    max: 2,
  },
  {
    why: 'A field that only cluster mode sets, in the topology, which the core owns.',
    text: /migrating:/g,
    files: /^topology\./,
    max: 1,
  },
  {
    why: "Redis's error codes, which INFO always counts.",
    text: /CLUSTERDOWN|NOREPLICAS/g,
    files: /^error-stats\./,
    max: 2,
  },
  {
    why: 'Like Redis, the core turns away HTTP requests on its own port, whether there is an HTTP port or not.',
    text: /http/gi,
    files: /^(http-request|command|gate)\./,
    max: 10,
  },
  {
    why: 'All shares of the heap are in one table, so that their sum can be seen.',
    text: /http/gi,
    files: /^heap-budget\./,
    max: 2,
  },
  {
    why: 'Keys that move are locked in their shards, and slots that move hold the stream. Each command must respect that.',
    text: /MIGRATE|'migrate'|migrated|migration/g,
    max: 7,
  },
  {
    why: 'The stream of changes and the role of a replica are in the core: they decide about expiry, the gate and each record.',
    text: /replica/gi,
    max: 270,
  },
];

const countNames = (text: string): number => text.match(FEATURE_NAME)?.length ?? 0;

/**
 * Returns how many names each entry of REMAINING covers, and the names that none covers, with the words around them.
 */
function findNames(sources: readonly Source[]): { counts: number[]; unlisted: string[] } {
  const counts = REMAINING.map(() => 0);
  const unlisted = sources.flatMap((source) => {
    const { path } = source;
    let rest = withoutComments(source);
    for (const [i, entry] of REMAINING.entries()) {
      if (entry.files?.test(basename(path)) === false) continue;
      const before = countNames(rest);
      rest = rest.replace(entry.text, '…');
      counts[i] += before - countNames(rest);
    }
    return [...rest.matchAll(FEATURE_NAME)].map(
      ({ index }) => `${path}: ${rest.slice(Math.max(index - 30, 0), index + 30)}`,
    );
  });
  return { counts, unlisted };
}

/** The diagnosis is a client of the whole server: it reads the INFO fields of features, and imports none of them. */
const coreEnd = LAYERS.indexOf('src/diagnosis');
const isCore = ({ path }: Source): boolean =>
  LAYERS.slice(0, coreEnd).some((layer) => `${path}/`.startsWith(`${layer}/`));
const inCore = findNames(projectSources(PROJECT_DIRECTORY).filter(isCore));

test('the core sources mention features only in the listed ways', () => {
  expect(inCore.unlisted).toEqual([]);
});

test.each(REMAINING.map((entry, i) => ({ ...entry, count: inCore.counts[i] })))('$why', ({ count, max }) => {
  expect(count, 'nothing of this is left: remove the entry').toBeGreaterThan(0);
  expect(count).toBeLessThanOrEqual(max);
});

test.each([
  ["settings.flag('raft')", 1],
  ['const feedsRaftLog = true; // in a cluster', 1],
  ["settings.flag('cluster-enabled') && settings.flag('http-tls')", 2],
  ['const draft = 1; /** For Raft. */', 0],
])('in the source text %j, the check finds %i unlisted feature names', (text, count) => {
  expect(findNames([{ path: 'src/server/main/a.ts', text }]).unlisted).toHaveLength(count);
});
