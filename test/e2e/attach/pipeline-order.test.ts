/** An attached thread reads without a latch, and must still see pipelines in their order (pipeline-order.ts). */
import { afterAll, afterEach, test } from 'vitest';
import type { Db } from '../../../src/embedded/db/db-api.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { observationsOf } from '../checkers/order-readers.ts';
import { type Chain, expectOrder, type Reader } from '../checkers/pipeline-order.ts';
import { endThreads, removeThreadFile, TestThread } from './test-thread.ts';

const CHANGES = 400;

afterEach(endThreads);
afterAll(removeThreadFile);

/** Reads each chain repeatedly, from its last key to its first. Returns the values of each chain. */
function readChains(db: Db, chains: readonly Chain[], usesMget: boolean): unknown[][] {
  return chains.map((chain) => {
    const keys = chain.toReversed();
    const read = () => (usesMget ? db.mget(...keys) : keys.map((key) => db.get(key)));
    return Array.from({ length: 50 }, read).flat();
  });
}

test.each(['GET', 'MGET'])('an attached thread that reads with %s sees no flag before its data', async (command) => {
  await using server = await createServer({ shards: 16 });
  const thread = new TestThread(server.share());
  await thread.run((db) => db.dbsize());
  const isAtomic = command === 'MGET';
  const read: Reader['read'] = async (chains) =>
    (await thread.run(readChains, chains, isAtomic)).flatMap((values, i) => observationsOf(chains[i], values));
  await expectOrder(server.port, [{ isAtomic, changes: CHANGES, read }], 'sorted');
});
