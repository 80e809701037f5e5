import { expect, test } from 'vitest';
import { BufferCollector } from '../../../../src/server/worker/buffer-collector.ts';

const MIB = 2 ** 20;

function thread() {
  const state = { live: 5 * MIB, garbage: 0, clients: 0, collections: 0 };
  const collector = new BufferCollector({
    host: {
      bufferBytes: () => state.live + state.garbage + state.clients,
      collectBuffers() {
        state.garbage = 0;
        state.collections++;
      },
      soon: (run) => run(),
    },
    clientBytes: () => state.clients,
    dropReferences() {},
  });
  const tick = (times: number, garbage = 0): void => {
    for (let i = 0; i < times; i++) {
      state.garbage += garbage;
      collector.tick();
    }
  };
  return { state, collector, tick };
}

test('garbage is collected once, when the load has ended', () => {
  const { state, tick } = thread();
  tick(10, 20 * MIB);
  expect(state.collections).toBe(0);
  tick(10);
  expect(state).toMatchObject({ garbage: 0, collections: 1 });
});

test('buffers in use cause few collections, and none if they belong to a connection', () => {
  const { state, tick } = thread();
  state.clients = 200 * MIB;
  tick(100);
  expect(state.collections).toBe(0);
  state.live += 100 * MIB;
  tick(1000);
  expect(state.collections).toBeLessThan(12);
  state.garbage = 100 * MIB;
  tick(2);
  expect(state.garbage).toBe(0);
});

test('only a huge request triggers an immediate garbage collection of earlier buffers', () => {
  const { state, collector } = thread();
  state.garbage = 200 * MIB;
  collector.recordRequest(5 * MIB);
  expect(state.collections).toBe(0);
  collector.recordRequest(200 * MIB);
  expect(state.garbage).toBe(0);
});
