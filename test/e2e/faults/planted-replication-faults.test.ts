/**
 * Checks that the fault runs of test/e2e/replication fail if acknowledged writes are lost, or if master and replica
 * differ.
 */
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { moreWrites, runFault } from '../replication/fault-run.ts';
import { HoldingRelay } from '../replication/holding-relay.ts';
import { ServerPair } from '../replication/server-pair.ts';
import type { UniqueWriter } from '../replication/unique-writer.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function startPair(plants: readonly Plant[]): Promise<ServerPair<HoldingRelay>> {
  const pair = new ServerPair(servers, await HoldingRelay.open(), [planted(plants), { command: STOCK }]);
  onTestFinished(() => pair.link.close());
  await pair.start();
  return pair;
}

describeWith(['redis-server'], 'the replication fault checks detect', () => {
  test('a WAIT that counts replicas which do not have the write', async () => {
    const pair = await startPair([
      { file: 'src/storage/backlog/replica-table.ts', text: '+ word] >= offset', replacement: '+ word] >= 0' },
    ]);
    const strike = async (_: unknown, writers: readonly UniqueWriter[]): Promise<void> => {
      pair.link.limit = 0;
      await moreWrites(writers, 16);
      await pair.promote();
      pair.link.heal();
      await pair.attach();
    };
    await expect(runFault(pair, { name: 'promotion', isDiskless: false, strike })).rejects.toThrow(
      'replicated writes are lost',
    );
  });

  test('a replica that differs in one byte', async () => {
    const pair = await startPair([]);
    const strike = async (): Promise<void> => {
      await pair.replica.set({ 'replica-read-only': 'no' });
      await pair.replica.admin.must('SETRANGE', 'ballast:7', 100, '!');
    };
    await expect(runFault(pair, { name: 'damage', isDiskless: false, strike }, 1000)).rejects.toThrow('equal digests');
  });
});
