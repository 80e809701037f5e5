/**
 * Counts the latch acquisitions, atomic writes and write system calls per operation. Unlike timings, these counts apply
 * to other machines, except where contention changes them.
 *
 *   npm run bench -- counts [--operations 16000] [--shards 2,16] [--workers 1,2,8] [--commit <commit>]
 */
import { parseArgs } from 'node:util';
import { askInfo, withLink } from '../../../src/tools/tune/server-questions.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { waitUntil } from '../../../test/support/wait-until.ts';
import { chooseServers, defaultStart, LINEUP_OPTIONS, SETTINGS_NOTE } from '../../support/lineup.ts';
import { writeCalls } from '../../support/process-use.ts';
import { ResultPage } from '../../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';
import { sendAll } from '../../support/server-data.ts';
import { operationSource, parseTemplate } from '../sweep/load-template.ts';

const CLIENTS = 8;
const PIPELINE = 32;
const KEYS = 1000;
const LOADS = {
  SET: 'SET k:# value',
  GET: 'GET k:#',
  'MSET of 5': 'MSET k:# a k:# b k:# c k:# d k:# e',
  'MULTI of 3': 'MULTI ; SET k:# a ; HSET h:# f a ; INCR n:# ; EXEC',
};

const { values } = parseArgs({ options: { ...LINEUP_OPTIONS, operations: { type: 'string', default: '16000' } } });
const perClient = Math.ceil(positiveNumber('operations', values.operations) / CLIENTS);

/**
 * Returns four totals: `latch_holds` (acquisitions of a set of latches), acquisitions of individual latches, atomic
 * writes, and write calls.
 */
async function readTotals(server: ServerProcess): Promise<number[]> {
  const reports = () => [...server.log().matchAll(/atomic writes (\d+) (\d+)\n/g)];
  const before = reports().length;
  server.signal('SIGWINCH');
  await waitUntil('the counts', () => reports().length > before);
  const [, atomicWrites, latches] = reports()[before];
  const info = await withLink(server, (link) => askInfo(link, 'stats'));
  return [info.get('latch_holds'), latches, atomicWrites, writeCalls(server.pid)].map(Number);
}

async function measure(server: ServerProcess, template: string): Promise<string> {
  const commands = Array.from({ length: CLIENTS }, (_, client) =>
    Array.from({ length: perClient }, operationSource(template, KEYS, client, CLIENTS)).flat(),
  );
  const run = () => Promise.all(commands.map((own) => sendAll(server, own, PIPELINE * parseTemplate(template).length)));
  // Discard the first run, because code that V8 has not optimized yet holds latches much longer.
  await run();
  const before = await readTotals(server);
  await run();
  return (await readTotals(server)).map((total, i) => fixed((total - before[i]) / (perClient * CLIENTS))).join(', ');
}

const page = new ResultPage('counts', 'Latches, atomic writes and system calls');
page.add(
  '',
  `${SETTINGS_NOTE} ${CLIENTS} clients, spread evenly over the workers, send pipelines of ${PIPELINE} operations.`,
  'Each cell shows four counts per operation: latch acquisitions (one can cover several shards), individual latches taken, atomic writes, and write calls outside io_uring. One run each.',
  '',
  tableHead(['', 'workers', ...Object.keys(LOADS)]),
);
const nodeOptions = ['--import', import.meta.resolve('./count-atomics.ts')];
for (const { name, command, skeinOptions } of await chooseServers(values)) {
  if (command.kind !== 'skein') continue;
  for (const workers of (values.workers ?? '1,2,8').split(',')) {
    const spec = { command, skeinOptions: { ...skeinOptions, workers, 'connection-routing': 'even' } };
    const server = await ServerProcess.start({ ...defaultStart(spec), nodeOptions });
    try {
      const cells: string[] = [];
      for (const template of Object.values(LOADS)) cells.push(await measure(server, template));
      page.add(tableLine([name, workers, ...cells]));
    } finally {
      await server.remove();
    }
  }
}
page.save();
