/** The columns of the matrix: the ways in which a group changes its leader. */
import type { Repair } from '../fault-runs/switched-network.ts';
import type { BridgedGroup } from './bridged-group.ts';
import type { Client } from './client-list.ts';
import { ClientRun, type Outcome } from './client-run.ts';

/** The member to which all clients connect. */
export const HOME = 0;
/** The other members. The first one leads at the start of each scenario. */
export const OTHERS = [1, 2];

export interface Scenario {
  readonly name: string;
  /** True if the clients' own member stops. Their connections then close, and the outcome depends on their retries. */
  readonly disconnects?: boolean;
  /** `progress` waits until every client has completed further operations. */
  run(group: BridgedGroup, progress: () => Promise<unknown>): Promise<void>;
}

/** Applies `fault` to each of the other members while it leads. The clients must continue before the repair. */
function atEachLeader(fault: (group: BridgedGroup, leader: number) => Promise<Repair>): Scenario['run'] {
  return async (group, progress) => {
    for (const member of OTHERS) {
      await group.moveLeaderTo(member);
      await progress();
      const repair = await fault(group, member);
      await progress();
      await repair();
    }
  };
}

function restartHome(leader: number): Scenario['run'] {
  return async (group, progress) => {
    await group.moveLeaderTo(leader);
    await progress();
    const restart = await group.stop(HOME, 'SIGTERM');
    await restart();
  };
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'planned failover',
    async run(group, progress) {
      for (const member of [OTHERS[1], HOME, OTHERS[0]]) {
        await group.moveLeaderTo(member);
        await progress();
      }
    },
  },
  { name: 'rolling restart', run: atEachLeader((group, leader) => group.stop(leader, 'SIGTERM')) },
  { name: 'killed leader', run: atEachLeader((group, leader) => group.stop(leader, 'SIGKILL')) },
  { name: 'partitioned leader', run: atEachLeader((group, leader) => group.partition(leader)) },
  { name: 'own member restarts as follower', disconnects: true, run: restartHome(OTHERS[0]) },
  { name: 'own member restarts as leader', disconnects: true, run: restartHome(HOME) },
];

/** Runs new processes of all clients through the scenario, on an emptied group. Returns one outcome per client. */
export async function measure(group: BridgedGroup, scenario: Scenario, clients: readonly Client[]): Promise<Outcome[]> {
  await group.moveLeaderTo(OTHERS[0]);
  await group.ask(OTHERS[0], 'FLUSHALL');
  const runs = clients.map((client) => new ClientRun(client, group.network.addressOf(HOME)));
  const progress = () => Promise.all(runs.map((run) => run.untilProgress()));
  try {
    await progress();
    for (const run of runs) run.startMeasuring();
    await scenario.run(group, progress);
    await progress();
    return await Promise.all(runs.map((run) => run.finish((key) => group.ask(HOME, 'GET', key))));
  } finally {
    await Promise.all(runs.map((run) => run.kill()));
  }
}
