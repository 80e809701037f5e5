/** docs/reference/info.md describes every INFO field that Redis lacks, and lists every `skein_…` metric. */
import { afterAll, expect, test } from 'vitest';
import { INFO_DESCRIPTIONS, infoReference } from '../../docs/.vitepress/info-reference.ts';
import { describeWith } from '../support/describe-with.ts';
import { SKEIN, STOCK } from '../support/server-command.ts';
import { freePort, ServerGroup, type StartOptions } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** The fields of loaded modules, of Redis 7.2 and later, and of Valkey, or the beginnings of their names. */
const OF_OTHER_SERVERS = `
  module availability_zone listener total_blocking_keys pubsub_clients watching_clients total_watched_keys paused_
  allocator_muzzy expired_subkeys evicted_scripts client_query_buffer_limit_ client_output_buffer_limit_
  acl_access_denied_ eventloop_ instantaneous_eventloop_`
  .trim()
  .split(/\s+/);

async function fieldsOf(start: StartOptions): Promise<string[]> {
  const client = await (await servers.start(start)).connect();
  const info = String(await client.must('INFO', 'everything')).replace(/^# (Command|Latency|Error)stats[^#]*/gm, '');
  // The names before `=` in a shard's line are described like fields.
  return info.match(/^\w+(?=:)|(?<=^shard\d+:(?:.*,)?)\w+(?==)/gm)!.map((name) => name.replace(/_human$/, ''));
}

describeWith([STOCK.program], 'the reference of INFO', () => {
  test('describes every field that Redis lacks', async () => {
    const master = { appendonly: 'yes' };
    const replica = { replicaof: `127.0.0.1 ${await freePort()}` };
    const redis: string[] = [];
    const skein = await fieldsOf({ command: SKEIN, skeinOptions: { raft: 'yes', 'raft-port': await freePort() } });
    for (const options of [master, replica]) {
      redis.push(...(await fieldsOf({ command: STOCK, options })));
      skein.push(...(await fieldsOf({ command: SKEIN, options })));
    }
    const names = Object.values(INFO_DESCRIPTIONS).flatMap(Object.keys);
    const described = new RegExp(`^(${names.join('|').replace(/<\w+>/g, '\\w+')})$`);
    const own = [...new Set(skein)].filter(
      (name) => !redis.includes(name) && !OF_OTHER_SERVERS.some((start) => name.startsWith(start)),
    );
    expect(own).toEqual(expect.arrayContaining(['raft_term', 'latch_utilization', 'aof_fsyncs']));
    expect(own.filter((name) => !described.test(name))).toEqual([]);
  });
});

test('the reference lists every metric of Skein', async () => {
  const port = await freePort();
  await servers.start({
    command: SKEIN,
    skeinOptions: { raft: 'yes', 'raft-port': await freePort(), 'http-port': port },
  });
  await waitUntil('readiness', async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).ok);
  const metrics = (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).match(/(?<=^# TYPE )skein_\w+/gm)!;
  expect(metrics).toContain('skein_raft_unknown_outcomes_total');
  const reference = infoReference();
  expect(metrics.filter((name) => !reference.includes(`\`${name}\``))).toEqual([]);
});
