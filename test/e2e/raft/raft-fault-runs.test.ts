/**
 * Two short fault runs (test/e2e/raft/fault-runs), and planted faults that such runs must detect. A slow machine only
 * makes a run longer, because a run needs a number of operations, not a rate.
 *
 *   npm run test:long -- raft-plants        all planted faults
 */
import { beforeAll, describe, expect, test } from 'vitest';
import { PLANTED_CODE_CACHE, type Plant } from '../../support/planted-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN_FROM_SOURCE } from '../../support/server-command.ts';
import { canRunFaults, type RunResult, runInNamespace } from './fault-runs/run-in-namespace.ts';
import { planOf, type RunPlan } from './fault-runs/run-plan.ts';
import { operatorPlanOf, runOperatorPlan } from './operator-runs/operator-plan.ts';
import { ask, RaftGroup } from './raft-group.ts';

const SEED = seedOf('RAFT_FAULT_SEED');
const MAX_ATTEMPTS = 8;
const VIOLATION = /not linearizable|not strictly serializable|has lost|too often|two replies|misses|NOSESSION/;

type PlantedFault = [name: string, kinds: string[], ...Plant[]];

const QUICK: PlantedFault[] = [
  [
    'a reply before the commit',
    ['isolation'],
    {
      file: 'src/features/raft/entry-cutter.ts',
      text: 'words.storeWritten(start + length);',
      replacement: 'words.storeWritten(start + length); words.storeDurable(start + length);',
    },
  ],
  [
    'a follower that ignores its age',
    ['isolation'],
    { file: 'src/features/raft/follower-reads.ts', text: '<= choice.staleMs', replacement: '<= Infinity' },
  ],
  [
    'a retry that runs again',
    ['hand-over'],
    {
      file: 'src/engine/dispatch/modes/once-record.ts',
      text: 'number > Number(head[1])',
      replacement: 'number >= Number(head[1])',
    },
  ],
];

const SLOW: PlantedFault[] = [
  [
    'a log without syncs',
    ['power failure everywhere'],
    {
      file: 'src/features/raft/store/segment-log.ts',
      text: 'disk.sync(fd,',
      // The first log entries are still synced, because they list the members.
      replacement: '(next > 8 ? { sync: (...args) => args[2](null) } : disk).sync(fd,',
    },
  ],
  [
    'a read without proof',
    ['SIGSTOP', 'isolation'],
    { file: 'src/features/raft/data/quorum-waits.ts', text: 'return all;', replacement: 'return positions;' },
  ],
  [
    'a write that a follower passes on twice',
    ['reset connections', 'kill -9'],
    { file: 'src/features/raft/proxy/leader-requests.ts', text: 'ranNothing || queue.sent === 0', replacement: 'true' },
  ],
  [
    'a follower that ignores the token',
    ['isolation'],
    { file: 'src/features/raft/follower-reads.ts', text: '>= indexIn(choice.afterToken, number)', replacement: '>= 0' },
  ],
];

/**
 * Checks that the operator fault runs can fail. Each row contains the expected failure, the kind of fault, and the
 * planted bugs that must cause the failure.
 */
const OPERATOR_CHECKS: [name: string, failure: RegExp, kind: string, ...Plant[]][] = [
  ['lost writes', VIOLATION, 'stale disks everywhere'],
  [
    'a first member that founds again',
    /there are two groups/,
    'wiped first disk',
    {
      file: 'src/features/raft/founding.ts',
      text: 'const isComplete =',
      replacement: `if (this.entry === 0 && members.length > 0)
        return { kind: 'found', members: { nodes: [{ id: this.own.node, ...this.own.address, isVoter: true }] } };
        const isComplete =`,
    },
  ],
  [
    'a wiped member that stays beside its old self',
    /three voters, and no other member/,
    'wiped disk',
    { file: 'src/features/raft/replacement.ts', text: 'const own =', replacement: 'others = []; const own =' },
  ],
];

const smallPlan = (seed: number): RunPlan => ({ ...planOf(seed, 10), members: 3, machines: 4, electionMs: 600 });
const reportOf = (result: RunResult): string => ('failure' in result ? `${result.failure}\n${result.logs}` : '');

/**
 * Fills the compile cache. Only a server that exits cleanly saves its compiled code, and the runs kill their servers.
 */
async function compileSources(): Promise<void> {
  const start = { command: SKEIN_FROM_SOURCE, env: { NODE_COMPILE_CACHE: PLANTED_CODE_CACHE } };
  const node = await new RaftGroup().add({}, start);
  await ask(node, 'EVAL', 'return 1', 0);
  await node.stop();
}

describe.skipIf(!(await canRunFaults()))('fault runs', { timeout: 900_000 }, () => {
  beforeAll(compileSources);

  test.each([SEED])('seed %i violates no guarantee', async (seed) => {
    const replay = `RAFT_FAULT_SEED=${SEED} npx vitest run test/e2e/raft/raft-fault-runs -t 'seed ${seed}'`;
    expect(reportOf(await runInNamespace(smallPlan(seed))), replay).toBe('');
  });

  const faults = process.env['RAFT_PLANTS'] === '1' ? [...QUICK, ...SLOW] : QUICK.slice(0, 1);
  test.each(faults)('the runs detect %s', async (_, kinds, ...plants) => {
    const changes = { kinds, plants, seconds: 0, machines: 3, regions: 1, settings: { workers: 1, shards: 2 } };
    let report = '';
    for (let attempt = 1; attempt <= MAX_ATTEMPTS && !VIOLATION.test(report); attempt++) {
      const result = await runInNamespace({ ...smallPlan(SEED + attempt), ...changes, faults: 2 * attempt });
      if ('failure' in result) report += `${result.failure}\n`;
    }
    expect(report).toMatch(VIOLATION);
  });

  test('a group recovers without intervention after the disk of its first member is wiped', async () => {
    expect(reportOf(await runOperatorPlan(operatorPlanOf(SEED, 1, ['wiped first disk'])))).toBe('');
  });

  for (const [name, failure, kind, ...plants] of process.env['RAFT_PLANTS'] === '1' ? OPERATOR_CHECKS : [])
    test(`the runs with an operator's faults detect ${name}`, async () => {
      const result = await runOperatorPlan({ ...operatorPlanOf(SEED, 1, [kind]), plants, nodeOptions: [] });
      expect('failure' in result ? result.failure : 'passed').toMatch(failure);
    });
});
