import { once } from 'node:events';
import { MessageChannel } from 'node:worker_threads';
import { expect, onTestFinished, test } from 'vitest';
import { processHost } from '../../../../src/env/process-host.ts';
import { DataLink } from '../../../../src/features/raft/data/data-link.ts';
import { NO_STATUS } from '../../../../src/features/raft/driver/status-publisher.ts';
import { MODE, STATUS } from '../../../../src/features/raft/raft-memory.ts';
import { ALL, DataRig } from './data-rig.ts';

test('after a split, the freshness of STALE reads does not advance until the workers know the new region', async () => {
  const data = new DataRig(MODE.following);
  const [acceptor, worker] = [new MessageChannel(), new MessageChannel()];
  const ports = { acceptor: acceptor.port2, worker: worker.port2 };
  const link = new DataLink(
    processHost,
    { shared: data.rig.shared, journal: data.memory, features: { raft: data.rig.raftMemory! } },
    ports,
  );
  onTestFinished(() => link.close());
  const answerOrder = async (): Promise<void> => {
    const [{ id }] = await once(acceptor.port1, 'message');
    acceptor.port1.postMessage({ id });
    await once(ports.acceptor, 'message');
  };
  const old = link.open(0, ALL);
  const shownAfter = (freshAtMs: number): number => {
    old.publish({ ...NO_STATUS, freshAtMs });
    return data.raft.regions[0].status[STATUS.freshAtMs];
  };
  await answerOrder();
  expect(shownAfter(100)).toBe(100);

  link.open(1, { first: 1, end: 2 });
  old.narrow({ first: 0, end: 1 });
  expect(shownAfter(200)).toBe(100);
  expect(shownAfter(50)).toBe(50);

  await answerOrder();
  expect(shownAfter(300)).toBe(300);
});
