/**
 * Measures how fast a replica applies a backlog, with one worker and with two. The master is a script that sends
 * prepared bytes, so it takes almost no CPU time.
 *
 *   npm run bench -- replica [--rounds 9] [--commit <commit>]
 */
import { parseArgs } from 'node:util';
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import { type ScriptedLink, ScriptedMaster, snapshotOf } from '../../test/e2e/replication/scripted-master.ts';
import { type Command, frame } from '../../test/support/resp-client.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { serverOfTree, unpackCommit } from '../support/earlier-commit.ts';
import { cpuMs } from '../support/process-use.ts';
import { bundledSkein, fixed, positiveNumber, print, tableHead, tableLine } from '../support/run-options.ts';

const KEYS = 100_000;
const WARM_UP_ROUNDS = 3;
const VALUE = 'v'.repeat(32);
const key = (n: number): string => `key:${(Math.imul(n, 0x9e3779b1) >>> 0) % KEYS}`;

/** The number of operations in a round, and the commands of one. */
const LOADS: Record<string, [count: number, commands: (n: number) => Command[]]> = {
  SET: [400_000, (n) => [['SET', key(n), VALUE]]],
  'ZINCRBY in 100 sets': [100_000, (n) => [['ZINCRBY', `set:${n % 100}`, 1 + (n % 997), key(n)]]],
  'MULTI with 2 SETs': [40_000, (n) => [['MULTI'], ['SET', key(n), VALUE], ['SET', key(n + 1), VALUE], ['EXEC']]],
};

interface Replica {
  readonly name: string;
  readonly pid: number;
  readonly link: ScriptedLink;
}

async function measure({ pid, link }: Replica, backlog: Buffer): Promise<{ ms: number; cpuMs: number }> {
  const [beganMs, cpuBefore] = [performance.now(), cpuMs(pid)];
  link.offset += backlog.length;
  link.socket.write(backlog);
  await link.apply();
  return { ms: performance.now() - beganMs, cpuMs: cpuMs(pid) - cpuBefore };
}

const { values } = parseArgs({ options: { rounds: { type: 'string', default: '9' }, commit: { type: 'string' } } });
const trees = new Map([['this tree', await bundledSkein()]]);
if (values.commit !== undefined) trees.set(values.commit, serverOfTree(unpackCommit(values.commit)));
const servers = new ServerGroup();
const master = await new ScriptedMaster().listen();
try {
  const replicas: Replica[] = [];
  for (const [tree, command] of trees)
    for (const workers of [1, 2]) {
      const options = { workers, 'min-workers': workers, shards: 2, replicaof: master.address };
      const { pid } = await servers.start({ command, options });
      const link = await (await master.next()).fullSync(snapshotOf({}));
      replicas.push({ name: `${tree}, workers ${workers}`, pid, link });
    }
  print(tableHead(['load', 'replica', 'thousand operations/s', 'µs of CPU each']));
  for (const [load, [count, commands]] of Object.entries(LOADS)) {
    const backlog = Buffer.concat(Array.from({ length: count }, (_, n) => commands(n).map(frame)).flat());
    const once = (replica: Replica) => measure(replica, backlog);
    await runInterleaved(replicas, WARM_UP_ROUNDS, once);
    const results = (await runInterleaved(replicas, positiveNumber('rounds', values.rounds), once)).map(mediansOf);
    for (const [i, { ms, cpuMs }] of results.entries())
      print(tableLine([load, replicas[i].name, fixed(count / ms, 0), fixed((1000 * cpuMs) / count)]));
  }
} finally {
  await servers.removeAll();
  master.close();
}
