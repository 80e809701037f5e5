/**
 * Checks that a retiring worker does not exit while a connection is in flight to it. A planted delay makes the case
 * deterministic.
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber, untilRetired } from '../../support/worker-churn.ts';

/** Uses the setting `hz` as a switch: while it is 11, workers postpone new connections. */
const HELD_BACK: Plant[] = [
  {
    file: 'src/server/worker/worker-thread.ts',
    text: 'handleMessage(this.handlers as MessageHandlers<ToWorker>, message, this.host);',
    replacement: `message.kind === 'client' && this.settings.number('hz') === 11
      ? (this.control.log('held back'), setTimeout(this.onMessage, 200, message)) : handleMessage(this.handlers as MessageHandlers<ToWorker>, message, this.host);`,
  },
];
const FAULTS: Plant[] = [
  { file: 'src/server/main/worker-pool.ts', text: 'this.connectionsOf(worker) > 0', replacement: 'false' },
];
const START_FAILS: Plant = {
  file: 'src/server/worker/worker-thread.ts',
  text: 'this.start = start;',
  replacement: `if (new SettingsStore(start.settings).number('hz') === 12) throw new Error('no memory'); this.start = start;`,
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Retires two workers: worker 1 with a connection in flight, and the idle worker 2, which is asked to retire last. */
async function retire(plants: Plant[]) {
  const server = await servers.start({
    ...planted([...HELD_BACK, ...plants]),
    skeinOptions: { workers: 1, shards: 1 },
  });
  const admin = await server.connect(3);
  await admin.must('SET', 'key', 'value');
  await admin.must('CONFIG', 'SET', 'workers', 3, 'hz', 11);
  const greeted = (await server.connect()).must('PING').catch(() => 'lost');
  await waitUntil('the connection is on its way', () => server.log().includes('held back'));
  await admin.must('CONFIG', 'SET', 'workers', 1);
  await waitUntil('worker 2 ends', () => server.log().includes('Worker 2 has ended'));
  const retiring = await infoNumber(admin, 'workers_retiring');
  await admin.must('CONFIG', 'SET', 'hz', 10);
  await untilRetired(admin);
  return { admin, retiring, greeted };
}

test('retiring threads finish pending work, and a thread that cannot start only fails CONFIG SET', async () => {
  const { admin, retiring, greeted } = await retire([START_FAILS]);
  expect([retiring, await greeted]).toEqual([1, 'PONG']);
  await expect(admin.must('CONFIG', 'SET', 'workers', 2, 'hz', 12)).rejects.toThrow(
    'a thread did not start: Error: no memory',
  );
  await untilRetired(admin);
  expect([await infoNumber(admin, 'workers'), await admin.must('EXISTS', 'key')]).toEqual([1, 1]);
});

test('a planted fault is detected: a retiring thread that exits too early loses a client', async () => {
  const { retiring, greeted } = await retire(FAULTS);
  expect([retiring, await greeted]).toEqual([0, 'lost']);
});
