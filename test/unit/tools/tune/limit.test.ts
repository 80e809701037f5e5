/** What limits a workload. Each row changes the figures of a measurement on two cores. */
import { expect, test } from 'vitest';
import { type Evidence, type Limit, limitOf, limitSentences } from '../../../../src/tools/tune/limit.ts';
import { serverEvidence } from '../../../../src/tools/tune/limit-evidence.ts';
import { infoFields } from '../../../../src/tools/tune/server-questions.ts';

/** Pipelines of writes to many keys keep both cores busy. */
const BUSY: Evidence = {
  workers: 2,
  shards: 2,
  fsync: 'everysec',
  clients: 50,
  pipeline: 64,
  writes: 1,
  generatorBusy: 0.25,
  serverCores: 1.4,
  idleCores: 0.35,
  syncing: 0.07,
  spinning: 0.03,
  parked: 0.05,
  commandsPerHold: 29,
  hottestShare: 0.55,
  hottestBusy: 0.25,
};
const HOT = { hottestShare: 1, hottestBusy: 0.6 };
const SPARE = { serverCores: 0.7, idleCores: 0.9 };
const LARGE = { workers: 8, shards: 8, serverCores: 7.5, idleCores: 6, hottestShare: 0.13 };

test.each<[string, Partial<Evidence>, Limit['name'], string]>([
  ['spread writes', {}, 'the cores', 'more cores'],
  ['single commands', { pipeline: 1, generatorBusy: 0.85 }, 'the cores', 'Send pipelines'],
  ['MSET in all shards', { parked: 0.27, hottestBusy: 0.73, serverCores: 1.8 }, 'the cores', 'more cores'],
  ['busy workers beside free cores', LARGE, 'the cores', 'as many workers'],
  ['a hot key that is only read', { ...HOT, writes: 0 }, 'the cores', 'more cores'],
  ['a hot key that is read, behind a slow thread', { ...HOT, writes: 0, parked: 0.5 }, 'the cores', 'more cores'],
  ['a hot key with few writes', { ...HOT, writes: 0.01 }, 'the cores', 'more cores'],
  ['a hot key whose commands take little of the time', { ...HOT, hottestBusy: 0.1 }, 'the cores', 'more cores'],
  ['a single shard without collisions', { ...HOT, shards: 1 }, 'the cores', 'more cores'],
  ['syncs beside busy workers', { ...LARGE, fsync: 'always', syncing: 0.95 }, 'the cores', 'more cores'],
  ['a machine that others fill', { serverCores: 0.3, idleCores: 0 }, 'the cores', 'other programs'],
  ['a hot key that is written', HOT, 'a hot shard', 'Spread the writes'],
  ['the same at one worker', { ...HOT, workers: 1, spinning: 0, parked: 0 }, 'a hot shard', 'Spread the writes'],
  ['few writes that stop many reads', { ...HOT, writes: 0.01, spinning: 0.2 }, 'a hot shard', 'Spread the writes'],
  ['commands that wait in all shards', { ...LARGE, parked: 0.6 }, 'a hot shard', 'more shards'],
  ['a single shard with collisions', { ...HOT, shards: 1, spinning: 0.3 }, 'a hot shard', 'more shards'],
  ['replies that wait for syncs', { fsync: 'always', syncing: 0.6, serverCores: 1 }, 'the disk', 'share a sync'],
  ['syncs that fall behind', { ...SPARE, syncing: 0.97 }, 'the disk', 'faster disk'],
  ['slow syncs in the background', { ...SPARE, syncing: 0.6 }, 'the clients', 'more connections'],
  ['a saturated generator', { generatorBusy: 0.97 }, 'the clients', '--load-threads'],
  ['the same beside syncs', { generatorBusy: 0.97, fsync: 'always', syncing: 0.9 }, 'the clients', '--load-threads'],
  ['one client without a pipeline', { ...SPARE, clients: 1, pipeline: 1 }, 'the clients', 'Use pipelines'],
  ['one client that keeps a worker busy', { clients: 1, workers: 1 }, 'the clients', 'more connections'],
])('%s', (_, changes, name, advice) => {
  expect(limitOf({ ...BUSY, ...changes })).toMatchObject({ name, advice: expect.stringContaining(advice) });
});

test('the report has the figures, without idle cores that the system does not count', () => {
  expect(limitSentences({ ...BUSY, ...HOT, idleCores: Number.POSITIVE_INFINITY }).join('\n')).toMatch(
    /^The limit is a hot shard\. .*100 % of the work.* 60 % .*1\.4 used by the server\. .*29\.0 commands per hold/s,
  );
});

test('the figures are those of the time between two readings', () => {
  const reading = (n: number) => ({
    ms: 2000 * n,
    info: infoFields(
      [
        `used_cpu_sys:${n}`,
        `used_cpu_user:${2 * n}`,
        `eventloop_duration_sum:${4e6 * n}`,
        `aof_fsync_usec:${5e5 * n}`,
        `latch_spin_usec:${4e5 * n}`,
        `latch_wait_usec:${4e6 * n}`,
        `latch_holds:${10 * n}`,
        `latch_commands:${80 * n}`,
        `shard0:keys=1,busy_usec=${9e6 + 4e5 * n},owner=0`,
        `shard1:keys=1,busy_usec=${12e5 * n},owner=1`,
      ].join('\r\n'),
    ),
  });
  expect(serverEvidence(reading(1), reading(2), 10)).toEqual({
    serverCores: 1.5,
    syncing: 0.25,
    spinning: 0.1,
    parked: 0.2,
    commandsPerHold: 8,
    hottestShare: 0.75,
    hottestBusy: 0.6,
  });
});
