/**
 * Checks that a server starts with one worker, adds workers on demand, and retires them again.
 * connection-routing.test.ts covers the case of a busy worker.
 */
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';
import { NO_MOVES } from './no-moves.ts';

const IDLE_CORES = ['--import', new URL('small-container.ts', import.meta.url).href];

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function start(own: Options = {}, other: Partial<StartOptions> = {}) {
  const skeinOptions = { workers: 3, shards: 4, 'connection-routing': 'slot', 'enable-debug-command': 'yes', ...own };
  const server = await servers.start({ command: SKEIN, skeinOptions, ...other });
  const admin = await server.connect();
  const workers = () => infoNumber(admin, 'workers');
  expect(await workers()).toBe(1);
  return { server, admin, workers };
}

test('a worker retires when idle without dropping its last client', async () => {
  const { server, admin } = await start({ 'worker-idle-time': 1 });
  await admin.must('CONFIG', 'SET', 'min-workers', 2);
  const first = await Promise.all(Array.from({ length: 20 }, () => server.connect()));
  let late = admin;
  await waitUntil('it has a client', async () => {
    late = await server.connect();
    await late.must('SET', 'key', 'value');
    return (await infoNumber(admin, 'worker1_clients')) > 0;
  });
  for (const client of first) client.close();
  await admin.must('CONFIG', 'SET', 'min-workers', 1);
  await waitUntil('it ends', () => server.log().includes('Worker 1 has ended'));
  expect(await late.must('GET', 'key')).toBe('value');
});

test('if connections cannot move, load starts a worker for the next ones', async () => {
  const fixed = planted([NO_MOVES], { CONTAINER_BYTES: 'max' });
  const { server, admin, workers } = await start({}, { ...fixed, nodeOptions: [...fixed.nodeOptions, ...IDLE_CORES] });
  const clients = await Promise.all(Array.from({ length: 20 }, () => server.connect()));
  await waitUntil('a second worker starts', async () => {
    await Promise.all(clients.map((client) => client.must('DEBUG', 'SLEEP', 0.005)));
    return (await workers()) > 1;
  });
  await (await server.connect()).must('PING');
  expect(await infoNumber(admin, 'worker1_clients')).toBeGreaterThan(0);
});

test('min-workers starts workers up to the workers limit, and connection-routing even starts all', async () => {
  const { admin, workers } = await start();
  await admin.must('CONFIG', 'SET', 'min-workers', 2);
  expect(await workers()).toBe(2);
  await admin.must('CONFIG', 'SET', 'workers', 1);
  expect(await workers()).toBe(1);
  await admin.must('CONFIG', 'SET', 'workers', 3, 'min-workers', 1, 'connection-routing', 'even');
  expect(await workers()).toBe(3);
});

test('large files are loaded by several workers', async () => {
  const { server, admin } = await start({ appendonly: 'yes' });
  for (let key = 0; key < 20; key++) await admin.must('SET', key, 'x'.repeat(1 << 20));
  await server.kill();
  const again = servers.add(await server.restart());
  expect(again.log()).toMatch(/Workers in service: 2, before: 1.*DB loaded/s);
  expect(await (await again.connect()).must('DBSIZE')).toBe(20);
});

test('a worker starts for SCRIPT KILL if the only one cannot take connections during its script', async () => {
  const { server, admin } = await start({ 'busy-reply-threshold': 1000 }, planted([NO_MOVES]));
  const script = admin.must('EVAL', 'while true do end', 0).catch(String);
  await waitUntil('the script is slow', () => server.log().includes('A slow script'));
  expect(await (await server.connect()).must('SCRIPT', 'KILL')).toBe('OK');
  expect(await script).toContain('Script killed');
});
