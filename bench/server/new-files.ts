/**
 * Measures how long a GET waits while a server writes all its data to new files, for each operation that does so.
 *
 *   npm run bench -- new-files [--keys 5000000] [--rounds 3] [--only <operations>] [--servers <servers>]
 *     [--shards 2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';
import { planted } from '../../test/support/planted-server.ts';
import type { RespClient } from '../../test/support/resp-client.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../../test/support/server-process.ts';
import { chooseServers, defaultStart, LINEUP_OPTIONS, SETTINGS_NOTE, type ServerSpec } from '../support/lineup.ts';
import { ResultPage } from '../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../support/run-options.ts';
import { KEY_DIGITS, VALUE_BYTES } from './latency/open-loop.ts';
import { awaitSnapshots, createKeys, pollUntil } from './latency/server-events.ts';

const GOAL_MS = 50;
const PROBE_INTERVAL_MS = 2;
const FAULT_FILE = 'fail-next-sync';
/** Lets one fsync fail after FAULT_FILE has been created in the server's directory. */
const FAILING_SYNC = {
  file: 'src/env/files.ts',
  text: 'fs.fdatasyncSync(fd);',
  replacement: `if (fs.existsSync('${FAULT_FILE}')) { fs.rmSync('${FAULT_FILE}'); fd = 2 ** 30; } fs.fdatasyncSync(fd);`,
};

interface Context {
  /** The server that has the keys, and an empty one. */
  readonly server: ServerProcess;
  readonly client: RespClient;
  readonly other: RespClient;
}

interface Operation {
  /** The value of `appendonly` at the start. */
  readonly appendonly?: 'no';
  readonly isOnlyInSkein?: boolean;
  /** True if the GETs go to the empty server. */
  readonly readsOther?: boolean;
  readonly needsFault?: boolean;
  run(context: Context, round: number): Promise<unknown>;
}

const awaitInfo = (client: RespClient, field: string): Promise<void> =>
  pollUntil(field, async () => String(await client.must('INFO')).includes(field));

/** Runs a command, and waits for the rewrite that it has started. */
async function rewriteBy(client: RespClient, ...command: string[]): Promise<void> {
  await client.must(...command);
  await awaitSnapshots(client);
}

const OPERATIONS: Record<string, Operation> = {
  'nothing, for 3 s': { run: () => sleep(3000) },
  rewrite: { run: ({ client }) => rewriteBy(client, 'BGREWRITEAOF') },
  'change of `durability-rule`': {
    isOnlyInSkein: true,
    run: ({ client }, round) => client.must('CONFIG', 'SET', 'durability-rule', `cache:${round}:* none`),
  },
  'rewrite with the AOF off': { appendonly: 'no', run: ({ client }) => rewriteBy(client, 'BGREWRITEAOF') },
  'turning the AOF on': {
    appendonly: 'no',
    run: ({ client }) => rewriteBy(client, 'CONFIG', 'SET', 'appendonly', 'yes'),
  },
  'full sync, at the replica': {
    readsOther: true,
    async run({ server, other }) {
      await other.must('REPLICAOF', '127.0.0.1', server.port);
      await awaitInfo(other, 'master_link_status:up');
      await other.must('REPLICAOF', 'NO', 'ONE');
    },
  },
  'renewal after a failed fsync': {
    needsFault: true,
    async run({ server, client }) {
      const path = join(server.directory, FAULT_FILE);
      writeFileSync(path, '');
      await client.must('INCR', 'counter');
      await pollUntil('the failed fsync', async () => !existsSync(path));
      await awaitInfo(client, 'aof_last_write_status:ok');
    },
  },
};

/** Sends one GET at a time until `operation` has ended. A LOADING error counts as a reply. */
async function measure(reader: RespClient, operation: Promise<unknown>): Promise<{ seconds: number; waitMs: number }> {
  const beganMs = performance.now();
  const result = { seconds: -1, waitMs: 0 };
  const ended = operation.finally(() => (result.seconds = (performance.now() - beganMs) / 1000));
  for (let n = 0; result.seconds < 0; n++) {
    const sentMs = performance.now();
    await reader.call('GET', `k:${String((n * 7919) % keys).padStart(KEY_DIGITS, '0')}`);
    result.waitMs = Math.max(result.waitMs, performance.now() - sentMs);
    await sleep(PROBE_INTERVAL_MS);
  }
  await ended;
  return result;
}

async function addRows(
  spec: ServerSpec,
  operations: readonly [string, Operation][],
  change: Partial<StartOptions> = {},
): Promise<void> {
  if (operations.length === 0) return;
  const group = new ServerGroup();
  const start = { ...defaultStart(spec, { 'repl-diskless-sync-delay': 0 }), ...change };
  try {
    const [server, empty] = [await group.start(start), await group.start(start)];
    const context = { server, client: await server.connect(), other: await empty.connect() };
    await createKeys({ ...context, keys });
    for (const [title, { appendonly = 'yes', readsOther, run }] of operations) {
      const reader = await (readsOther ? empty : server).connect();
      const runs = [];
      for (let round = 0; round < rounds; round++) {
        await rewriteBy(context.client, 'CONFIG', 'SET', 'appendonly', appendonly);
        runs.push(await measure(reader, run(context, round)));
      }
      const waits = runs.map(({ waitMs }) => waitMs);
      const isMissed = spec.name.startsWith('Skein') && Math.max(...waits) > GOAL_MS;
      const figures = [median(runs.map(({ seconds }) => seconds)), median(waits), Math.max(...waits)];
      page.add(tableLine([title, spec.name, ...figures.map((one) => fixed(one, 1)), isMissed ? '**missed**' : '']));
    }
  } finally {
    await group.removeAll();
  }
}

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    keys: { type: 'string', default: '5000000' },
    rounds: { type: 'string', default: '3' },
    only: { type: 'string', default: '' },
    servers: { type: 'string', default: '' },
  },
});
const keys = positiveNumber('keys', values.keys);
const rounds = positiveNumber('rounds', values.rounds);
const chosen = Object.entries(OPERATIONS).filter(([title]) => title.match(values.only));
const page = new ResultPage('new-files', 'Reads while all data is written to new files');
page.add(
  '',
  SETTINGS_NOTE,
  `They have ${keys.toLocaleString('en')} keys with values of ${VALUE_BYTES} bytes. A client sends a GET every ${PROBE_INTERVAL_MS} ms, and records its longest wait.`,
  `The figures are medians of ${rounds} rounds, except for the worst round. The renewal runs from the sources, with a planted fault.`,
  '',
  tableHead(['operation', 'server', 'seconds', 'longest wait in ms', 'in the worst round', `goal of ${GOAL_MS} ms`]),
);
for (const spec of (await chooseServers(values)).filter(({ name }) => name.match(values.servers))) {
  const applies = ({ isOnlyInSkein, needsFault }: Operation): boolean =>
    !needsFault && !(isOnlyInSkein && spec.command.kind === 'stock');
  await addRows(
    spec,
    chosen.filter(([, operation]) => applies(operation)),
  );
  const withFault = chosen.filter(([, { needsFault }]) => needsFault && spec.name.startsWith('Skein'));
  await addRows(spec, withFault, planted([FAILING_SYNC]));
}
page.save();
