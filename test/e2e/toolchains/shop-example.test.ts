/** Compiles docs/examples/shop against the packed package, and deploys a new setting under PM2 during orders. */
import { cpSync, globSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { serverPidOf } from '../../support/background-server.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { installPackage, run } from '../../support/packed-package.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';
import { pauseFor } from '../../support/wait-until.ts';
import { pm2In } from './pm2.ts';

const MODULES = join(PROJECT_DIRECTORY, 'node_modules');
const INITIAL_STOCK = 100_000;
const TEA_CENTS = 450;

async function installShop(): Promise<string> {
  const project = realpathSync(mkdtempSync(join(tmpdir(), 'skein-shop-')));
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  await installPackage(project);
  cpSync(join(project, 'node_modules/skein-server/docs/examples/shop'), project, { recursive: true });
  symlinkSync(join(MODULES, '@types'), join(project, 'node_modules/@types'));
  return project;
}

/** Throws on a type error. */
function compile(project: string): void {
  run(process.execPath, [join(MODULES, 'typescript/bin/tsc')], project);
}

/** Returns the lines of all workers' logs that contain `text`. */
function logged(project: string, stream: 'out' | 'error', text = ''): string[] {
  return globSync(join(project, `.pm2/logs/shop-${stream}*.log`))
    .flatMap((path) => readFileSync(path, 'utf8').split('\n'))
    .filter((line) => line !== '' && line.includes(text));
}

/**
 * Places and pays an order, and returns its id. Each request uses a new connection, so requests are spread over the
 * workers.
 */
async function buyTea(port: number, quantity: number): Promise<number> {
  const post = async (path: string) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, {
      method: 'POST',
      headers: { connection: 'close' },
    });
    return {
      status: response.status,
      ...((await response.json()) as { token: string; id: number; recorded: boolean }),
    };
  };
  const { token, status } = await post('/tokens');
  expect(status).toBe(200);
  const order = (count: number) => post(`/orders?token=${token}&item=tea&quantity=${count}`);
  // The rollback of this order must restore the token and the stock.
  expect(await order(INITIAL_STOCK + 1)).toEqual({ status: 409, error: 'out of stock' });
  const orders = await Promise.all([order(quantity), order(quantity)]);
  expect(orders.map(({ status }) => status).sort()).toEqual([200, 403]);
  const { id } = orders.find(({ status }) => status === 200)!;
  const payments = await Promise.all([post(`/payments?order=${id}`), post(`/payments?order=${id}`)]);
  expect(payments.map(({ recorded }) => recorded).sort()).toEqual([false, true]);
  return id;
}

test('the shop serves every request through a reload that adds maxmemory, and does not load its data again', async () => {
  const project = await installShop();
  const port = await freePort();
  const pm2 = pm2In(project, port);
  onTestFinished(async () => void (await pm2('kill')));
  compile(project);
  await pm2('start', 'ecosystem.config.cjs');
  const quantities = new Map([[await buyTea(port, 1), 1]]);
  const serverPid = await serverPidOf(join(project, 'data'));

  const app = join(project, 'app.ts');
  writeFileSync(app, readFileSync(app, 'utf8').replace('port: false', "port: false, maxmemory: '256mb'"));
  compile(project);
  let isReloading = true;
  const customer = async (quantity: number): Promise<void> => {
    for (; isReloading; await pauseFor(10)) quantities.set(await buyTea(port, quantity), quantity);
    quantities.set(await buyTea(port, quantity), quantity);
  };
  const reload = pm2('reload', 'all').finally(() => (isReloading = false));
  // If a customer fails, the reload must still end before the daemon is killed.
  onTestFinished(async () => void (await Promise.allSettled([reload])));
  await Promise.all([reload, ...[1, 2, 3].map(customer)]);

  await using server = await (await builtLibrary()).createServer({ dir: join(project, 'data'), port: false });
  const { db } = server;
  const sold = [...quantities.values()].reduce((sum, quantity) => sum + quantity);
  expect(Number(db.hget('stock', 'tea')) + sold).toBe(INITIAL_STOCK);
  expect(db.get('last-order-id')).toBe(String(quantities.size));
  for (const [id, quantity] of quantities) expect(db.hget(`order:${id}`, 'quantity')).toBe(String(quantity));
  expect(db.get('revenue')).toBe(String(sold * TEA_CENTS));
  expect(await db.async.call('CONFIG', 'GET', 'maxmemory')).toEqual({ maxmemory: String(256 * 2 ** 20) });
  expect(await serverPidOf(join(project, 'data'))).toBe(serverPid);
  expect(logged(project, 'out', 'DB loaded')).toHaveLength(1);
  expect(logged(project, 'error')).toEqual([]);
});
