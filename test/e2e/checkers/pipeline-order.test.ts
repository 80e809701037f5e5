/** However a worker schedules pipelines, it must keep the order of each client (pipeline-order.ts). */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { firstViolation } from '../faults/first-violation.ts';
import { pipelineOrderRace } from './pipeline-order.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const spread = (workers: number) => ({ workers, shards: Math.max(workers, 4), 'connection-routing': 'even' });

test.each([1, 2, 8])('with %i workers, no reader sees a flag before its data', async (workers) => {
  const server = await servers.start({ command: SKEIN, skeinOptions: spread(workers) });
  expect(await pipelineOrderRace(server, 'race', 150)).toBe(null);
});

/**
 * Injected fault that reorders a pipeline by shard. It reorders only writes, whose replies are identical, so clients
 * can detect it only from the data.
 */
const SORTED_BY_SHARD: Plant = {
  file: 'src/engine/dispatch/pipeline-reader.ts',
  text: '    this.count = count;\n',
  replacement: `this.count = count;
    if (commands.slice(0, count).every((one) => one?.isWrite))
      args.splice(0, count, ...args.slice(0, count).sort((a, b) => a.keyShard - b.keyShard));`,
};

test('the checker detects a planted fault that reorders a pipeline by shard', async () => {
  const violation = await firstViolation({
    start: () => servers.start({ ...planted([SORTED_BY_SHARD]), skeinOptions: spread(2) }),
    hunt: (server, round) => pipelineOrderRace(server, `round ${round}`, 50),
    rounds: 50,
    roundMs: 20_000,
    expected: true,
  });
  expect(violation).toMatch(/^out of order/);
});
