/**
 * Checks that a retiring worker does not exit while a connection or a forwarded command is in flight to it. Planted
 * delays make both cases deterministic.
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber, untilRetired } from '../../support/worker-churn.ts';

/** Uses the setting `hz` as a switch: while it is 11, workers postpone forwarded commands and new connections. */
const HELD_BACK: Plant[] = [
  {
    file: 'src/engine/dispatch/waiting/waiting-commands.ts',
    text: 'large.attachPrivates(item.privates);',
    replacement: `if (item.session === null && server.settings.number('hz') === 11) return false; large.attachPrivates(item.privates);`,
  },
  {
    file: 'src/server/worker/worker-thread.ts',
    text: 'handleMessage(this.handlers as MessageHandlers<ToWorker>, message, this.host);',
    replacement: `message.kind === 'client' && this.settings.number('hz') === 11
      ? (this.control.log('held back'), setTimeout(this.onMessage, 200, message)) : handleMessage(this.handlers as MessageHandlers<ToWorker>, message, this.host);`,
  },
];
const FAULTS: Plant[] = [
  { file: 'src/server/main/worker-pool.ts', text: 'this.connectionsOf(worker) > 0', replacement: 'false' },
  { file: 'src/server/worker/worker-end.ts', text: 'dispatcher.isIdle &&', replacement: '' },
];
const START_FAILS: Plant = {
  file: 'src/server/worker/worker-thread.ts',
  text: 'this.start = start;',
  replacement: `if (new SettingsStore(start.settings).number('hz') === 12) throw new Error('no memory'); this.start = start;`,
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/**
 * Retires three workers: worker 1 with a connection in flight, worker 2 with a pending forwarded command, and the idle
 * worker 3, which is asked to retire last.
 */
async function retire(plants: Plant[]) {
  const skeinOptions = { workers: 1, shards: 1, 'cross-shard': 'ring', 'enable-debug-command': 'yes' };
  const server = await servers.start({ ...planted([...HELD_BACK, ...plants]), skeinOptions });
  const [admin, writer] = [await server.connect(3), await server.connect(3)];
  await admin.must('CONFIG', 'SET', 'workers', 4, 'hz', 11);
  await admin.must('DEBUG', 'MOVE-SHARD', 0, 2);
  const written = writer.must('SET', 'key', 'value').catch(() => 'lost');
  const greeted = (await server.connect()).must('PING').catch(() => 'lost');
  await waitUntil('the connection is on its way', () => server.log().includes('held back'));
  await waitUntil('SET is forwarded', async () => (await infoNumber(admin, 'forwarded_commands')) === 1);
  await admin.must('CONFIG', 'SET', 'workers', 1);
  await waitUntil('worker 3 ends', () => server.log().includes('Worker 3 has ended'));
  const retiring = await infoNumber(admin, 'workers_retiring');
  await admin.must('CONFIG', 'SET', 'hz', 10);
  await untilRetired(admin);
  return { admin, retiring, written, greeted };
}

test('retiring threads finish pending work, and a thread that cannot start only fails CONFIG SET', async () => {
  const { admin, retiring, written, greeted } = await retire([START_FAILS]);
  expect([retiring, await written, await greeted]).toEqual([2, 'OK', 'PONG']);
  await expect(admin.must('CONFIG', 'SET', 'workers', 2, 'hz', 12)).rejects.toThrow(
    'a thread did not start: Error: no memory',
  );
  await untilRetired(admin);
  expect([await infoNumber(admin, 'workers'), await admin.must('EXISTS', 'key')]).toEqual([1, 1]);
});

test('a planted fault is detected: retiring threads that exit too early lose a write and a client', async () => {
  const { admin, retiring, greeted } = await retire(FAULTS);
  expect([retiring, await admin.must('EXISTS', 'key'), await greeted]).toEqual([0, 0, 'lost']);
});
