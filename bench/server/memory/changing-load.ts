/**
 * Half an hour of a changing load under `maxmemory 200mb`, with rewrites of the journal and a replica that syncs again and again. It draws
 * the master's resident size beside the rule of docs/guide/memory.md, into bench/results/memory-over-time.svg.
 *
 *   npm run bench -- memory-over-time [--minutes 30] [--node /path/of/another/node]
 */
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { RespClient } from '../../../test/support/resp-client.ts';
import { ServerGroup } from '../../../test/support/server-process.ts';
import { pauseFor } from '../../../test/support/wait-until.ts';
import { infoNumber } from '../../../test/support/worker-churn.ts';
import { peakResidentMb, residentMb } from '../../support/process-use.ts';
import { bundledSkein } from '../../support/run-options.ts';

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '30' }, node: { type: 'string' } } });
const SECONDS = Number(values.minutes) * 60;
const MB = 2 ** 20;
const MAXMEMORY_MB = 200;
const REPLICA_LIMIT_MB = 64;
/** Data; Node.js with one worker, large values, the journal and snapshots; snapshot-memory; the backlog and the replica's output. */
const RULE_MB = 1.4 * MAXMEMORY_MB + 180 + 50 + 2 * 25 + 0.3 * MAXMEMORY_MB + 1 + REPLICA_LIMIT_MB;
/** At this rate each phase replaces most of the data. */
const BYTES_PER_SECOND = 4 * MB;
const PHASE_SECONDS = 45;
const REWRITE_SECONDS = 70;
const SYNC_SECONDS = 110;

type Command = (string | number)[];

/** Each phase has the bytes of its values, and the command that writes number `n` of them. */
const PHASES: readonly [bytes: number, write: (n: number, value: string) => Command][] = [
  [1000, (n, value) => ['SET', `string:${n}`, value]],
  [8000, (n, value) => ['RPUSH', `list:${n >> 8}`, value]],
  [400, (n, value) => ['HSET', `hash:${n >> 5}`, n, value]],
  [200_000, (n, value) => ['SET', `large:${n}`, value]],
  [3400, (n, value) => ['SET', `brief:${n}`, value, 'EX', 1 + (n % 60)]],
  [600, (n, value) => ['ZADD', `ranks:${n >> 9}`, n, `${n}${value}`]],
  [2000, (n, value) => ['XADD', `stream:${n >> 9}`, '*', 'field', value]],
];

let written = 0;

async function writeForASecond(client: RespClient, second: number): Promise<void> {
  const [bytes, write] = PHASES[Math.floor(second / PHASE_SECONDS) % PHASES.length];
  const value = 'v'.repeat(bytes);
  const slices = 8;
  const length = Math.ceil(BYTES_PER_SECOND / slices / bytes);
  for (let slice = 0; slice < slices; slice++)
    await Promise.all([
      client.pipeline(Array.from({ length }, () => write(written++, value))),
      pauseFor(1000 / slices),
    ]);
}

function chart(title: string, resident: readonly number[], used: readonly number[]): string {
  const [left, top, width, height] = [50, 30, 720, 260];
  const maxMb = Math.ceil(Math.max(RULE_MB, ...resident) / 100) * 100;
  const y = (mb: number): string => (top + height * (1 - mb / maxMb)).toFixed(1);
  const line = (name: string, color: string, mbs: readonly number[]): string => {
    const points = mbs.map((mb, i) => `${(left + (width * i) / (mbs.length - 1)).toFixed(1)},${y(mb)}`);
    const label = `<text x="${left + width + 6}" y="${y(mbs[mbs.length - 1])}" fill="${color}">${name}</text>`;
    return `<polyline fill="none" stroke="${color}" points="${points.join(' ')}"/>${label}`;
  };
  const ticks = Array.from({ length: maxMb / 100 + 1 }, (_, i) => i * 100).map(
    (mb) => `<text x="8" y="${y(mb)}">${mb}</text><path d="M${left} ${y(mb)}h${width}" stroke="#ddd"/>`,
  );
  return [
    '<svg xmlns="http://www.w3.org/2000/svg" width="870" height="320" font-family="sans-serif" font-size="12">',
    `<rect width="870" height="320" fill="white"/><text x="${left}" y="16">${title}</text>`,
    ...ticks,
    `<text x="${left}" y="310">0</text><text x="${left + width - 40}" y="310">${values.minutes} min</text>`,
    line('the rule', '#c33', [RULE_MB, RULE_MB]),
    line('resident', '#26c', resident),
    line('used_memory', '#777', used),
    '</svg>\n',
  ].join('\n');
}

const command = { ...(await bundledSkein()), program: values.node ?? process.execPath };
const servers = new ServerGroup();
const options = {
  maxmemory: MAXMEMORY_MB * MB,
  'maxmemory-policy': 'allkeys-lru',
  'client-output-buffer-limit': ['replica', REPLICA_LIMIT_MB * MB, 0, 0],
  appendonly: 'yes',
};
const master = await servers.start({ command, options, skeinOptions: { workers: 1, shards: 8 }, startsOver: true });
const client = await master.connect();
const replica = await (await servers.start({ command })).connect();
const [resident, used]: number[][] = [[], []];
for (let second = 0; second < SECONDS; second++) {
  // Either command is refused while a load or another rewrite runs; the totals show how many have happened.
  if (second % REWRITE_SECONDS === REWRITE_SECONDS - 1) await client.call('BGREWRITEAOF');
  if (second % SYNC_SECONDS === 0)
    await replica.pipeline([
      ['REPLICAOF', 'NO', 'ONE'],
      ['REPLICAOF', '127.0.0.1', master.port],
    ]);
  await writeForASecond(client, second);
  resident.push(residentMb(master.pid));
  used.push((await infoNumber(client, 'used_memory')) / MB);
}
const [, version] = /node_version:(\S+)/.exec(String(await client.must('INFO', 'server')))!;
const counts = `${await infoNumber(client, 'aof_rewrites')} rewrites, ${await infoNumber(client, 'sync_full')} full syncs`;
const peakMb = peakResidentMb(master.pid);
const title = `MB under maxmemory ${MAXMEMORY_MB}mb on Node.js ${version}: ${counts}, peak ${peakMb.toFixed(0)}, rule ${RULE_MB.toFixed(0)}`;
writeFileSync(new URL('../../results/memory-over-time.svg', import.meta.url), chart(title, resident, used));
console.log(title);
await servers.removeAll();
process.exit(peakMb > RULE_MB ? 1 : 0);
