/**
 * Generates bench/results/dashboard.webp, the README's screenshot of the dashboard under a simulated web shop workload.
 *
 *   node bench/features/dashboard-picture.ts [--seconds 300] [--dark]
 */
import { writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type ChainableCommander, Redis } from 'ioredis';
import type { Browser } from 'playwright-core';
import { launchChromium } from '../../test/e2e/dashboard/chromium.ts';
import { SKEIN } from '../../test/support/server-command.ts';
import { freePort, ServerProcess } from '../../test/support/server-process.ts';

const PRODUCTS = 100_000;
const CUSTOMERS = 50_000;
const PIPELINE = 60;
const CLIENTS = ['web-1', 'web-2', 'web-3', 'api-1', 'api-2', 'worker-1'];

/** Returns a random id below `count`, skewed so that the lowest ids are the most popular. */
const popular = (count: number) => Math.floor(Math.random() ** 3 * count);

/** The shop's operations and their relative frequencies, which add up to 1. */
const WORK: readonly [share: number, run: (commands: ChainableCommander) => unknown][] = [
  [0.45, (commands) => commands.get(`page:/products/${popular(PRODUCTS * 1.02)}`)],
  [0.25, (commands) => commands.hgetall(`user:${popular(CUSTOMERS)}`)],
  [0.1, (commands) => commands.set(`session:${popular(CUSTOMERS)}`, '{"roles":["customer"]}', 'EX', 3600)],
  [0.08, (commands) => commands.hincrby(`user:${popular(CUSTOMERS)}`, 'visits', 1)],
  [0.05, (commands) => commands.zincrby('bestsellers', 1, `product:${popular(PRODUCTS)}`)],
  [0.04, (commands) => commands.zrevrange('bestsellers', 0, 9, 'WITHSCORES')],
  [
    0.03,
    (commands) => commands.xadd('orders', 'MAXLEN', '~', 10_000, '*', 'product', popular(PRODUCTS), 'state', 'paid'),
  ],
];

async function fill(client: Redis): Promise<void> {
  for (let start = 0; start < PRODUCTS; start += 1000) {
    const commands = client.pipeline();
    for (let i = start; i < start + 1000; i++) {
      commands.set(`page:/products/${i}`, `<html>${'product '.repeat(40 + (i % 60))}</html>`, 'EX', 600 + (i % 3000));
      if (i < CUSTOMERS) commands.hset(`user:${i}`, { name: `customer ${i}`, plan: 'free', visits: i % 50 });
    }
    await commands.exec();
  }
}

async function work(client: Redis, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const commands = client.pipeline();
    for (let i = 0; i < PIPELINE; i++) {
      let rest = Math.random();
      WORK.find(([share]) => (rest -= share) < 0)?.[1](commands);
    }
    await commands.exec();
    await pause(8);
  }
  client.disconnect();
}

/**
 * Converts a PNG screenshot to WebP on a canvas, because the browser can encode WebP but does not take screenshots in
 * it.
 */
async function webpOf(browser: Browser, png: Buffer): Promise<Buffer> {
  const page = await browser.newPage();
  const url = await page.evaluate<string>(`(async () => {
    const image = new Image();
    image.src = 'data:image/png;base64,${png.toString('base64')}';
    await image.decode();
    const canvas = document.createElement('canvas');
    [canvas.width, canvas.height] = [image.width, image.height];
    canvas.getContext('2d').drawImage(image, 0, 0);
    return canvas.toDataURL('image/webp', 0.7);
  })()`);
  return Buffer.from(url.slice(url.indexOf(',') + 1), 'base64');
}

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '300' }, dark: { type: 'boolean', default: false } },
});
const httpPort = await freePort();
const server = await ServerProcess.start({
  command: SKEIN,
  options: { appendonly: 'yes', maxmemory: '1gb' },
  skeinOptions: { 'http-port': httpPort, shards: 4 },
});
const end = new AbortController();
const clients = CLIENTS.map((connectionName) => new Redis({ port: server.port, connectionName }));
await fill(clients[0]);
const working = clients.map((client) => work(client, end.signal));
const browser = await launchChromium();
const page = await browser.newPage({
  viewport: { width: 1360, height: 960 },
  deviceScaleFactor: 2,
  colorScheme: values.dark ? 'dark' : 'light',
});
await page.goto(`http://127.0.0.1:${httpPort}/dashboard/`);
await pause(Number(values.seconds) * 1000);
const picture = await webpOf(browser, await page.screenshot());
writeFileSync(new URL('../results/dashboard.webp', import.meta.url), picture);
console.log(`${picture.length} bytes`);
end.abort();
await Promise.all(working);
await browser.close();
await server.stop();
