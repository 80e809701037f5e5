/**
 * Measures how long other clients wait while clients disconnect that leave a lot to clean up: the longest round trip of a SET, on one
 * connection of each worker, and the longest time that a worker's thread ran between two turns of its event loop (event-loop-watch.ts). On
 * a busy machine only the second figure is reliable. The delay of this process's own timer is shown, too.
 *
 *   npx node bench/server/leaving-clients.ts [--clients 11] [--things 100000] [--only blpop,watch] [--server redis-server]
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Command, frame, type RespClient } from '../../test/support/resp-client.ts';
import { SKEIN, STOCK } from '../../test/support/server-command.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { type LoopPause, REPORT_MS } from '../support/event-loop-watch.ts';

const CHUNK = 10_000;
/** SETs continue for this time after the end, to include later clean-up and the last report. */
const AFTER_MS = 2 * REPORT_MS + 500;

interface Case {
  /** What each client does before it leaves. */
  prepare(client: RespClient, things: number, who: number): Promise<unknown>;
  /** How it leaves. By default it closes its connection. */
  leave?(client: RespClient, things: number): unknown;
}

const names = (things: number, who: number, from = 0) =>
  Array.from({ length: things }, (_, i) => `thing:${who}:${from + i}`);

async function inChunks(client: RespClient, things: number, who: number, command: string): Promise<void> {
  for (let from = 0; from < things; from += CHUNK) {
    const some = names(Math.min(CHUNK, things - from), who, from);
    client.send(frame([command, ...some]));
    const replies = command.endsWith('SUBSCRIBE') ? some.length : 1;
    for (let i = 0; i < replies; i++) await client.nextReply();
  }
}

async function pipelined(client: RespClient, things: number, command: (i: number) => Command): Promise<void> {
  for (let from = 0; from < things; from += CHUNK)
    await client.pipeline(Array.from({ length: Math.min(CHUNK, things - from) }, (_, i) => command(from + i)));
}

// all wait for the same keys, because the interest table has room for a million waiters but not for a million keys
const blocks: Case['prepare'] = async (client, things) => {
  client.send(frame(['BLPOP', ...names(things, 0), 0]));
};
const queues: Case['prepare'] = async (client, things, who) => {
  await client.must('MULTI');
  await pipelined(client, things * 10, (i) => ['SET', `queued:${who}:${i}`, i]);
};

const CASES: Record<string, Case> = {
  blpop: { prepare: blocks },
  flushall: {
    prepare: blocks,
    leave: async () => {},
  },
  watch: { prepare: (client, things, who) => inChunks(client, things, who, 'WATCH') },
  unwatch: {
    prepare: (client, things, who) => inChunks(client, things, who, 'WATCH'),
    leave: (client) => client.must('UNWATCH'),
  },
  exec: {
    prepare: (client, things, who) => inChunks(client, things, who, 'WATCH'),
    leave: (client) => client.pipeline([['MULTI'], ['EXEC']]),
  },
  subscribe: { prepare: (client, things, who) => inChunks(client, things, who, 'SUBSCRIBE') },
  psubscribe: { prepare: (client, things, who) => inChunks(client, things, who, 'PSUBSCRIBE') },
  unsubscribe: {
    prepare: (client, things, who) => inChunks(client, things, who, 'SUBSCRIBE'),
    leave: (client) => client.send(frame(['UNSUBSCRIBE'])),
  },
  multi: { prepare: queues },
  discard: { prepare: queues, leave: (client) => client.must('DISCARD') },
  tracking: {
    prepare: async (client, things, who) => {
      await client.must('HELLO', 3);
      await client.must('CLIENT', 'TRACKING', 'ON');
      await inChunks(client, things * 10, who, 'MGET');
    },
  },
  prefixes: {
    prepare: async (client, things, who) => {
      await client.must('HELLO', 3);
      const prefixes = names(things, who).flatMap((name) => ['PREFIX', `${name}:`]);
      await client.callRaw(['CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes]);
    },
  },
};

interface Probe {
  maxMs: number;
  lateMs: number;
  stop(): Promise<void>;
}

/** Sends SETs on these connections, one after the other, until stopped. */
function probe(clients: readonly RespClient[]): Probe {
  const result = { maxMs: 0, lateMs: 0, stop: async () => {} };
  let going = true;
  let tickedAt = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    result.lateMs = Math.max(result.lateMs, now - tickedAt - 1);
    tickedAt = now;
  }, 1);
  const loops = clients.map(async (client, i) => {
    for (let n = 0; going; n++) {
      const sentAt = performance.now();
      await client.must('SET', `probe:${i}:${n % 100}`, n);
      result.maxMs = Math.max(result.maxMs, performance.now() - sentAt);
    }
  });
  result.stop = async () => {
    going = false;
    clearInterval(timer);
    await Promise.all(loops);
  };
  return result;
}

async function measure(name: string, options: { server: string; clients: number; things: number }): Promise<void> {
  const command = options.server === 'skein' ? SKEIN : STOCK;
  const directory = mkdtempSync(join(tmpdir(), 'leaving-'));
  const pauses = join(directory, 'pauses');
  const server = await ServerProcess.start({
    command,
    env: { EVENT_LOOP_WATCH: pauses },
    nodeOptions: ['--import', join(import.meta.dirname, '../support/event-loop-watch.ts')],
    options: { appendonly: 'no', save: '', 'client-query-buffer-limit': '2gb' },
    skeinOptions: { workers: 2, shards: 2 },
  });
  const { prepare, leave } = CASES[name];
  const others = [await server.connect(), await server.connect()];
  const leavers = await Promise.all(Array.from({ length: options.clients }, () => server.connect()));
  const began = performance.now();
  for (const [who, client] of leavers.entries()) await prepare(client, options.things, who);
  if (name === 'blpop' || name === 'flushall')
    while (!String(await others[0].call('INFO', 'clients')).includes(`blocked_clients:${options.clients}`));
  const preparedMs = performance.now() - began;
  const probed = probe(others);
  await new Promise((resolve) => setTimeout(resolve, 100));
  const before = probed.maxMs;
  writeFileSync(pauses, '');
  const leftAt = performance.now();
  if (name === 'flushall') await (await server.connect()).must('FLUSHALL');
  await Promise.all(leavers.map((client) => (leave === undefined ? client.close() : leave(client, options.things))));
  const leftMs = performance.now() - leftAt;
  await new Promise((resolve) => setTimeout(resolve, AFTER_MS));
  await probed.stop();
  const lines = readFileSync(pauses, 'utf8').split('\n').filter(Boolean);
  const longestRun = Math.max(0, ...lines.map((line) => (JSON.parse(line) as LoopPause).longestRunMs));
  rmSync(directory, { recursive: true });
  const ms = (value: number) => value.toFixed(1).padStart(9);
  console.log(
    `${name.padEnd(12)} prepared in ${ms(preparedMs)} ms | left in ${ms(leftMs)} | longest SET before ${ms(before)}, while they leave ${ms(probed.maxMs)} | longest turn ${ms(longestRun)} | own timer late ${ms(probed.lateMs)}`,
  );
  await server.kill();
}

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    clients: { ...text, default: '11' },
    things: { ...text, default: '100000' },
    only: { ...text, default: Object.keys(CASES).join(',') },
    server: { ...text, default: 'skein' },
  },
});
for (const name of values.only.split(','))
  await measure(name, { server: values.server, clients: Number(values.clients), things: Number(values.things) });
process.exit(0);
