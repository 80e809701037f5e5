/**
 * `npm run bench -- joined-calls`: the time of one call at a time from a process with `background: true`, compared with
 * awaited ioredis calls to the same server and to the peers. It measures the built package.
 *
 *   --rounds 9    --turn-ms 300
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { bundleLibrary } from '../../../build/cached-build.ts';
import type * as Library from '../../../src/embedded/package-entry.ts';
import { median, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { stopBackgroundServer } from '../../../test/support/background-server.ts';
import { withServers } from '../../support/lineup.ts';
import { peers } from '../../support/peers.ts';
import { ResultPage } from '../../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';

const KEYS = 10_000;
const VALUE = 'v'.repeat(64);
const WARM_UP_TURNS = 4;
const GOAL = 0.7;

interface Store {
  get(key: string): unknown;
  set(key: string, value: string): unknown;
}

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '9' }, 'turn-ms': { type: 'string', default: '300' } },
});
const rounds = positiveNumber('rounds', values.rounds);
const turnMs = positiveNumber('turn-ms', values['turn-ms']);

/** Returns the µs per call. */
async function measure(store: Store, command: keyof Store): Promise<number> {
  const began = performance.now();
  let calls = 0;
  for (; performance.now() - began < turnMs; calls++) {
    const key = `key:${Math.floor(Math.random() * KEYS)}`;
    const reply = command === 'get' ? store.get(key) : store.set(key, VALUE);
    if ((reply instanceof Promise ? await reply : reply) === null) throw new Error(`${key} is missing`);
  }
  return (1000 * (performance.now() - began)) / calls;
}

/** Returns the µs per call of each round, for each store. */
async function compare(stores: readonly Store[], command: keyof Store): Promise<number[][]> {
  await runInterleaved(stores, WARM_UP_TURNS, (store) => measure(store, command));
  return runInterleaved(stores, rounds, (store) => measure(store, command));
}

const { createServer } = createRequire(import.meta.url)(await bundleLibrary()) as typeof Library;
const specs = peers().map(([name, command]) => ({ name, command }));
const dir = mkdtempSync(join(tmpdir(), 'skein-joined-'));
const page = new ResultPage('joined-calls', 'Calls of a joined process');
await withServers(specs, {}, async (others) => {
  await using server = await createServer({ dir, background: true });
  const clients = [new Redis(server.url), ...others.map(({ process }) => new Redis(process.port))];
  for (const client of clients) await client.mset(Array.from({ length: KEYS }, (_, i) => [`key:${i}`, VALUE]).flat());
  const stores: Record<string, Store> = { db: server.db, 'db.async': server.db.async, 'ioredis on url': clients[0] };
  for (const [i, { name }] of others.entries()) stores[`ioredis with ${name}`] = clients[i + 1];
  const gets = await compare(Object.values(stores), 'get');
  const sets = await compare(Object.values(stores), 'set');
  for (const client of clients) client.disconnect();
  const ratioTo = (rows: number[][]) =>
    median(gets[0].map((micros, i) => micros / Math.min(...rows.map((row) => row[i]))));
  const [ratio, toPeers] = [ratioTo([gets[2]]), ratioTo(gets.slice(3))];
  page.add(
    '',
    `One call at a time to a background server with \`everysec\`, with values of 64 bytes. Medians of ${rounds} alternating runs of ${turnMs} ms.`,
    '',
    tableHead(['caller', 'GET, µs', 'SET, µs']),
    ...Object.keys(stores).map((title, i) => tableLine([title, fixed(median(gets[i]), 1), fixed(median(sets[i]), 1)])),
    '',
    `\`db.get\` takes ${fixed(ratio)} of the time of ioredis on the same server (goal ≤ ${GOAL}: ${ratio <= GOAL ? 'met' : '**missed**'}), and ${fixed(toPeers)} of its time with the faster peer.`,
  );
}).finally(async () => {
  await stopBackgroundServer(dir);
  rmSync(dir, { recursive: true });
});
page.save();
