/**
 * What the check for a redirect adds to a pipelined GET. Whole servers differ by more than that from run to run. So both kinds of server
 * run in this thread without sockets, and take turns every few milliseconds.
 */
import { favourInlining } from '../../src/env/compiler.ts';
import type { SlotNode } from '../../src/features/cluster/redirects/slot-table.ts';
import { SLOTS } from '../../src/storage/keyspace/slot.ts';
import { median } from '../../src/tools/tune/rounds.ts';
import { WorkerRig } from '../../test/unit/engine/dispatch/worker-rig.ts';
import { percentile } from '../support/reply-times.ts';
import { tableHead, tableLine } from '../support/run-options.ts';
import { frames, pipelineRunner } from './socketless-load.ts';

const KEYS = 200_000;
const PAIRS = 1000;
const COMMANDS_PER_TURN = 16_384;
const ONLY_NODE: SlotNode = {
  id: '1',
  ip: '',
  hostname: '',
  port: 0,
  tlsPort: 0,
  master: null,
  slots: [[0, SLOTS - 1]],
};

function filledServer(isCluster: boolean): (commands: Buffer) => number {
  const rig = new WorkerRig({ shards: 4, isCluster });
  rig.slotTable?.publish({ isUp: true, nodes: [ONLY_NODE], migrating: [], importing: [] });
  const [worker] = rig.workers;
  const client = worker.connect();
  const run = pipelineRunner({ ...worker, session: client.session });
  let next = 0;
  run(frames(true, KEYS, () => next++));
  worker.reply.rewind(0);
  if (worker.send(client, 'DBSIZE') !== `:${KEYS}\r\n`) throw new Error('the server has refused keys');
  return run;
}

/** A table of nanoseconds per GET. */
export function redirectCheckTable(): string {
  favourInlining();
  const servers = [filledServer(false), filledServer(true)];
  const times: number[][] = [[], []];
  for (let pair = 0; pair < PAIRS; pair++) {
    const commands = frames(false, COMMANDS_PER_TURN, () => Math.floor(Math.random() * KEYS));
    for (const at of pair % 2 === 0 ? [0, 1] : [1, 0]) times[at].push(servers[at](commands));
  }
  const [single, node] = times;
  const ratios = node.map((ns, pair) => ns / single[pair]);
  const quartiles = [0.25, 0.75].map((share) => percentile(ratios, share).toFixed(2)).join(' – ');
  return [
    tableHead(['single server, ns', 'node, ns', `node ÷ single: median (quartiles) of ${PAIRS} pairs`]),
    tableLine([median(single).toFixed(0), median(node).toFixed(0), `${median(ratios).toFixed(3)} (${quartiles})`]),
  ].join('\n');
}
