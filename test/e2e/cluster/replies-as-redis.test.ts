/**
 * Sends the same commands to a Skein cluster and to a Redis 7.2 cluster with the same layout. The reply bytes must be
 * equal.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { TestCluster } from './test-cluster.ts';

const REDIS = referenceServer('redis-7.2')!;
const [FIRST, SECOND, REPLICA] = [0, 1, 2];
const servers = new ServerGroup();
let clusters: TestCluster[];

/**
 * Each case names the node that gets its commands. `$0` is the id of the first node. In a script, `_` is a space and
 * `|` a newline. The first master has the keys b (slot 3300) and c, the second has a (slot 15495).
 */
const CASES: [title: string, node: number, commands: string][] = [
  [
    'redirects',
    FIRST,
    `GET a; GET b; MGET a b; MGET b c; MGET {a}1 {a}2; MSET {b}1 1 {b}2 2; DEL {b}1 {b}2; GET a b; WATCH a; WATCH b c;
    BLPOP a 0; XREAD STREAMS a 0; OBJECT ENCODING a; MEMORY USAGE a; ZUNIONSTORE b 1 c; SPUBLISH a m; SPUBLISH b m; SSUBSCRIBE a; SSUBSCRIBE b c;
    PUBLISH a m; ASKING; GET a; READONLY; GET a; READWRITE; SORT b STORE c`,
  ],
  [
    'commands rejected in cluster mode',
    FIRST,
    `SELECT 0; SELECT 1; MOVE b 1; SWAPDB 0 1; COPY b {b}1 DB 1; COPY b {b}1 DB 0; SORT b BY nosort;
    REPLICAOF NO ONE; REPLICAOF 127.0.0.1 1; FAILOVER; CONFIG SET cluster-enabled no; INFO cluster`,
  ],
  [
    'transactions',
    FIRST,
    `MULTI; GET a; EXEC; MULTI; GET b; GET c; EXEC; EXEC; MULTI; MGET b c; EXEC; MULTI; INCR b; DEL b; CLUSTER MYID; EXEC;
    WATCH c; MULTI; GET b; EXEC; MULTI; SELECT 1; EXEC`,
  ],
  [
    'scripts',
    FIRST,
    `EVAL return_1 1 a; EVAL return_1 2 b c; EVAL return_redis.pcall('get','a') 0; EVAL return_redis.pcall('get','c') 1 b;
    EVAL return_redis.pcall('mget','b','c') 0; EVAL #!lua|redis.call('get','b')_return_redis.pcall('get','c') 0;
    EVAL #!lua_flags=allow-cross-slot-keys|redis.call('get','b')_return_redis.pcall('get','c') 0; EVAL #!lua_flags=no-cluster|return_1 0;
    EVAL return_redis.pcall('cluster','keyslot','a') 0; EVAL return_redis.pcall('select',1) 0`,
  ],
  [
    'a replica',
    REPLICA,
    `GET b; SET b 1; READONLY; GET b; SET b 1; GET a; EVAL_RO return_1 1 b; EVAL return_1 1 b; EVAL #!lua|return_1 1 b; FLUSHALL;
    MULTI; GET b; EXEC; MULTI; SET b 1; EXEC; READWRITE; GET b; READONLY; RESET; GET b; CLUSTER SETSLOT 1 STABLE; CLUSTER FORGET $0; CLUSTER FAILOVER x`,
  ],
  [
    'a migrating slot',
    FIRST,
    `SET b 1; CLUSTER SETSLOT 3300 MIGRATING $1; GET b; GET {b}1; SET {b}1 1; MGET b {b}1; MGET {b}1 {b}2; MGET b b; SPUBLISH {b}1 m;
    MULTI; GET b; GET {b}1; EXEC; EVAL return_redis.pcall('get','{b}1') 1 b; CLUSTER SETSLOT 3300 NODE $1; CLUSTER COUNTKEYSINSLOT 3300;
    CLUSTER GETKEYSINSLOT 3300 5; CLUSTER GETKEYSINSLOT 3300 0; CLUSTER RESET; CLUSTER FLUSHSLOTS; DEL b; GET b; CLUSTER SETSLOT 3300 STABLE; GET b`,
  ],
  [
    'an importing slot',
    SECOND,
    `CLUSTER SETSLOT 3300 IMPORTING $0; GET b; ASKING; SET b 1; GET b; ASKING; PING; GET b; ASKING; MGET b {b}1; ASKING; MGET {b}1 {b}1;
    ASKING; MULTI; GET b; GET b; EXEC; GET b; RESTORE-ASKING b 0 x; ASKING; EVAL return_redis.pcall('get','b') 1 b; ASKING; DEL b; CLUSTER SETSLOT 3300 STABLE`,
  ],
  [
    'CLUSTER',
    FIRST,
    `MYID; MYID x; KEYSLOT {a}b; NOSUCH; ADDSLOTS 0; ADDSLOTS 16384; ADDSLOTS x; ADDSLOTS; DELSLOTS -1; DELSLOTS 1 1; ADDSLOTSRANGE 5 1;
    ADDSLOTSRANGE 1 2 3; DELSLOTSRANGE 1 5 5 6; SETSLOT 1 IMPORTING $1; SETSLOT 16000 MIGRATING $1; SETSLOT 1 MIGRATING x; SETSLOT 16000 IMPORTING x;
    SETSLOT 1 MIGRATING $2; SETSLOT 1 NODE x; SETSLOT 1 NODE $2; SETSLOT 1 NODE; SETSLOT 1 STABLE x; SETSLOT x STABLE; SETSLOT 1 x; SETSLOT 1 NODE $0;
    COUNTKEYSINSLOT 16384; COUNTKEYSINSLOT x; COUNTKEYSINSLOT 16000; GETKEYSINSLOT 1 -1; GETKEYSINSLOT 16384 1; FORGET $0; FORGET x; REPLICATE $0;
    REPLICATE $1; REPLICATE $2; REPLICATE x; REPLICAS $1; REPLICAS $2; SLAVES x; COUNT-FAILURE-REPORTS $1; COUNT-FAILURE-REPORTS x; FAILOVER; FAILOVER x;
    FAILOVER FORCE x; SET-CONFIG-EPOCH 9; SET-CONFIG-EPOCH -1; SET-CONFIG-EPOCH x; RESET x; RESET HARD x; MEET x 1; MEET 127.0.0.1 x; MEET 127.0.0.1 1 x;
    MEET 127.0.0.1 70000; MEET 127.0.0.1 1 2 3; SAVECONFIG; SLOTS`.replace(/^|;\s+/g, '$&CLUSTER '),
  ],
];

/** Returns the reply, with ids and ports replaced by the numbers of their nodes. */
async function ask({ nodes }: TestCluster, client: RespClient, line: string): Promise<string> {
  const [name, ...args] = line.replace(/\$(\d)/, (_, i) => nodes[i].id).split(' ');
  const reply = await client.callRaw([name, ...args.map((arg) => arg.replaceAll('_', ' ').replaceAll('|', '\n'))]);
  return nodes.reduce(
    (text, { id, port }, i) =>
      text.replaceAll(id, `id${i}`).replace(new RegExp(`(127.0.0.1\\s*:)${port}`, 'g'), `$1port${i}`),
    reply.toString('latin1'),
  );
}

describe.runIf(REDIS)('replies match Redis 7.2', () => {
  beforeAll(async () => {
    const starts = [SKEIN, REDIS].map((one) => TestCluster.start(servers, { masters: [one, one], replicas: [one] }));
    clusters = await Promise.all(starts);
    for (const cluster of clusters) {
      const { nodes } = cluster;
      // CLUSTER SLOTS hides a replica whose offset is 0.
      await nodes[FIRST].must('FLUSHALL');
      await cluster.until('the replica shows', async () =>
        String(await nodes[FIRST].must('CLUSTER', 'SLOTS')).includes(nodes[REPLICA].id),
      );
    }
  });
  afterAll(() => servers.removeAll());

  test.each(CASES)('%s', async (_, node, commands) => {
    for (const resp of [2, 3] as const) {
      const transcripts = clusters.map(async (cluster) => {
        const client = await cluster.nodes[node].server.connect(resp);
        const lines: string[] = [];
        for (const line of commands.split(/;\s+/))
          lines.push(`${line} → ${JSON.stringify(await ask(cluster, client, line))}`);
        return lines;
      });
      const [ours, theirs] = await Promise.all(transcripts);
      expect(ours).toEqual(theirs);
    }
  });

  test.each([
    ['INFO', /cluster_stats_messages_\w+_\w+:\d+\r\n|\d+/g],
    ['NODES', /@\d+| \d+ \d+ \d+ |^\$\d+/g],
    ['SHARDS', /(?<=(port|offset)\r\n):\d+/g],
  ])('CLUSTER %s, apart from counters and the order of lines', async (name, changing) => {
    const replies = await Promise.all(clusters.map((one) => ask(one, one.nodes[FIRST].client, `CLUSTER ${name}`)));
    const [ours, theirs] = replies.map((text) => text.replace(changing, '').split('\n').sort());
    expect(ours).toEqual(theirs);
  });
});
