/**
 * Clients of all surviving members see no error, and no lost or repeated write, while the leader changes.
 *
 *   npm run test:long -- raft-failovers        500 changes, and planted faults. Prints the pauses
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../../support/planted-server.ts';
import type { Options, ServerProcess, StartOptions } from '../../../support/server-process.ts';
import { TIMEOUT_MS } from '../../../support/wait-until.ts';
import { ClientGroup } from '../client-group.ts';
import { raftInfo } from '../raft-group.ts';
import { CheckedClients } from './checked-clients.ts';

const CYCLE = ['transfer', 'SIGKILL', 'transfer', 'SIGSTOP', 'transfer', 'SIGTERM', 'SIGKILL', 'SIGSTOP'] as const;
type Change = (typeof CYCLE)[number];

const CHANGES = Number(process.env['RAFT_CHANGES'] ?? CYCLE.length);
/** The election timeout is the default. The log is compacted many times during a long run. */
const OPTIONS: Options = {
  'raft-election-timeout': 600,
  'raft-wait': TIMEOUT_MS,
  'raft-snapshot-after': '256kb',
  'raft-log-keep': '4mb',
};
const WORKERS: Options = { workers: 2, 'min-workers': 2, shards: 16 };
const COUNTERS = ['raft_resent_requests', 'raft_recovered_replies', 'raft_unknown_outcomes'];

const group = new ClientGroup();
const clients = new Map<ServerProcess, CheckedClients>();
afterEach(async () => {
  for (const one of clients.values()) one.close();
  clients.clear();
  await group.removeAll();
});

/** One run, with its statistics. */
class Run {
  readonly pausesMs = new Map<Change, number[]>(CYCLE.map((change) => [change, []]));
  readonly totals = Object.fromEntries([...COUNTERS, 'rounds'].map((name) => [name, 0]));
  private connected = 0;
  private hasRegions = false;

  async run(changes: number, options: Options, start: Partial<StartOptions> = {}): Promise<this> {
    for (let i = 0; i < 3; i++) await group.add({ ...OPTIONS, ...options }, start);
    await group.untilVoters(3);
    const regions = String(options['raft-regions'] ?? 1);
    for (const node of group.nodes)
      await group.until('regions', async () => (await raftInfo(node))['raft_regions'] === regions);
    this.hasRegions = regions !== '1';
    for (const node of group.nodes) this.connect(node);
    for (let i = 0; i < changes; i++) {
      await untilProgress(group.nodes);
      await this.changeLeader(CYCLE[i % CYCLE.length], i);
    }
    await untilProgress(group.nodes);
    for (const node of group.nodes) await this.disconnect(node);
    return this;
  }

  private async changeLeader(change: Change, number: number): Promise<void> {
    const [leader, ...others] = await group.roles();
    const exits = change === 'SIGKILL' || change === 'SIGTERM';
    if (exits) await this.disconnect(leader);
    for (const one of clients.values()) one.longestMs = 0;
    if (change === 'transfer') await group.takeOver(others[number % 3 === 0 ? 0 : 1]);
    else leader.signal(change);
    await group.leader(others);
    const served = change === 'transfer' ? group.nodes : others;
    await untilProgress(served);
    this.pausesMs.get(change)!.push(Math.max(...served.map((node) => clients.get(node)!.longestMs)));
    if (change === 'SIGSTOP') leader.signal('SIGCONT');
    if (!exits) return;
    await leader.exit();
    this.connect(await group.restart(leader));
  }

  private connect(node: ServerProcess): void {
    const name = `client${this.connected++}`;
    clients.set(node, new CheckedClients(node.port, this.hasRegions ? `{${name}}` : `${name}:`));
  }

  private async disconnect(node: ServerProcess): Promise<void> {
    await clients.get(node)!.stop();
    for (const rounds of clients.get(node)!.rounds) this.totals['rounds'] += rounds;
    clients.delete(node);
    const info = await raftInfo(node);
    for (const name of COUNTERS) this.totals[name] += Number(info[name]);
  }
}

/** Waits until every workload at these members has completed two more rounds. Throws the failure of any client. */
async function untilProgress(nodes: readonly ServerProcess[]): Promise<void> {
  const rounds = (): number[] => nodes.flatMap((node) => clients.get(node)!.rounds);
  const failure = () => clients.values().find((one) => one.failure !== null)?.failure;
  const before = rounds();
  await group.until('progress', () => failure() !== undefined || rounds().every((n, i) => n >= before[i] + 2));
  if (failure() !== undefined) throw failure();
}

test.each<[string, number, Options]>([
  ['one worker', CHANGES, {}],
  ['two workers and 16 shards', Math.max(CHANGES / 20, CYCLE.length), WORKERS],
  ['regions', Math.max(CHANGES / 20, CYCLE.length), { ...WORKERS, 'raft-regions': 3 }],
])('with %s, clients notice none of %d changes', { timeout: CHANGES * TIMEOUT_MS }, async (_, changes, options) => {
  const { totals, pausesMs } = await new Run().run(changes, options);
  expect(totals['raft_resent_requests']).toBeGreaterThan(0);
  if (CHANGES === CYCLE.length) return;
  const lines = Array.from(pausesMs, ([change, all]) => {
    const sorted = all.map(Math.round).sort((a, b) => a - b);
    return `${all.length} × ${change}: median pause ${sorted[all.length >> 1]} ms, longest ${sorted.at(-1)} ms`;
  });
  console.log(lines.join('\n'), totals);
});

const FAULTS: [string, Plant][] = [
  [
    'a retry without deduplication',
    { file: 'src/features/raft/proxy/leader-requests.ts', text: 'ranNothing || queue.sent === 0', replacement: 'true' },
  ],
  [
    'a deposed leader that resends committed writes',
    { file: 'src/features/raft/failover/deposals.ts', text: 'position <= range.committedTo', replacement: 'false' },
  ],
];

test.each(process.env['RAFT_PLANTS'] === '1' ? FAULTS : [])(
  'the clients detect %s',
  { timeout: 100 * TIMEOUT_MS },
  async (_, plant) => {
    await expect(new Run().run(100, {}, planted([plant]))).rejects.toThrow('Expected values to be strictly');
  },
);
