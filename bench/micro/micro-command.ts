/**
 * The cost of GET and SET without sockets: parse, gate, route, latch, table, reply, over 1 M random keys.
 *
 *   node bench/micro/micro-command.ts [keys] [rounds]
 */
import { favourInlining } from '../../src/env/compiler.ts';
import { COMMANDS } from '../../src/features/list.ts';
import { InProcess } from '../../test/unit/commands/in-process.ts';
import { frames, pipelineRunner } from './socketless-load.ts';

favourInlining();
const KEYS = Number(process.argv[2] ?? 1_000_000);
const ROUNDS = Number(process.argv[3] ?? 7);
const COMMANDS_PER_ROUND = 256 * 1024;

const server = new InProcess({ journalled: false, arenaBytes: 4 * 2 ** 30, shards: 1 });
const { session } = server.parts();
const run = pipelineRunner(server.parts());
let seed = 1;
const random = (): number => (seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0);

const median = (xs: number[]): number => xs.sort((a, b) => a - b)[xs.length >> 1];
for (let i = 0; i < KEYS; i += COMMANDS_PER_ROUND) {
  let next = i;
  run(frames(true, Math.min(COMMANDS_PER_ROUND, KEYS - i), () => next++));
}
const names = ['GET', 'SET'];
const results = new Map<string, number[]>();
for (let round = 0; round < ROUNDS; round++) {
  for (const name of names) {
    const buf = frames(name === 'SET', COMMANDS_PER_ROUND, () => random() % KEYS);
    results.set(name, [...(results.get(name) ?? []), run(buf)]);
  }
}
// Measure the cost of ACL key checks: a user with one key pattern, and a user for whom the last of four patterns
// matches.
const everybody = session.user;
const { users } = server.server;
users.set('one', ['~key:*', '+@all']);
users.set('four', ['~a:*', '~b:*', '~*:c', '~key:*', '-@all', '+@read']);
for (let round = 0; round < ROUNDS * 3; round++) {
  const buf = frames(false, COMMANDS_PER_ROUND, () => random() % KEYS);
  for (const [label, user] of [
    ['GET again', everybody],
    ['GET, one pattern', users.find('one')!],
    ['GET, 4 patterns', users.find('four')!],
  ] as const) {
    session.user = user;
    results.set(label, [...(results.get(label) ?? []), run(buf)]);
  }
}
session.user = everybody;
const local = frames(false, COMMANDS_PER_ROUND, () => random() % 1000);
results.set(
  'GET of 1000 keys',
  Array.from({ length: ROUNDS }, () => run(local)),
);
const ping = Buffer.from('*1\r\n$4\r\nPING\r\n'.repeat(COMMANDS_PER_ROUND));
results.set(
  'PING',
  Array.from({ length: ROUNDS }, () => run(ping)),
);

/**
 * Returns the CPU overhead of GET, in percent, after the command `on` compared with after the command `off`. It is the
 * median of many short paired runs.
 */
function sampleCost(on: string, off: string): string {
  const cpuMicros = (command: string, buf: Buffer): number => {
    const answer = server.run(...command.split(' '));
    if (!answer.startsWith('+')) throw new Error(`${command}: ${answer}`);
    server.server.hotKeys.refresh();
    server.run('PING');
    const before = process.cpuUsage();
    run(buf);
    const { user, system } = process.cpuUsage(before);
    return user + system;
  };
  const buf = frames(false, COMMANDS_PER_ROUND / 4, () => random() % KEYS);
  const ratios = Array.from({ length: ROUNDS * 30 }, () => cpuMicros(on, buf) / cpuMicros(off, buf));
  return `${((median(ratios) - 1) * 100).toFixed(2)} %`;
}
const SLOT_STATS = 'CONFIG SET cluster-slot-stats-enabled';
console.log(`cost of no change    ${sampleCost('PING', 'PING')}`);
console.log(`cost of SLOT-STATS   ${sampleCost(`${SLOT_STATS} yes`, `${SLOT_STATS} no`)}`);
for (const ratio of [1000, 10_000])
  console.log(
    `cost of HOTKEYS ${ratio} ${sampleCost(`HOTKEYS START METRICS 2 CPU NET SAMPLE ${ratio}`, 'HOTKEYS STOP')}`,
  );
for (const [label, ns] of results) console.log(`${label.padEnd(18)} ${median(ns).toFixed(0)} ns`);
console.log(`${COMMANDS.byId.length} rows, ${server.access.spaces[0].count(0)} keys`);
