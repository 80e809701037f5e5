/**
 * A third-party web page, opened in a real browser on the machine of a server without a password, must not run commands
 * or read data.
 */
/// <reference lib="dom" />
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { CHROMIUM, launchChromium } from '../dashboard/chromium.ts';
import { type HttpServer, HttpServers } from './http-server.ts';

/** The browser resolves these names to this machine. The server trusts only the last one. */
const NAMES = ['evil.example', 'neighbour.local', 'neighbour', 'db.internal'];
/** Browsers send the Sec-Fetch-Site header only to some of these addresses. */
const LOCAL_ADDRESSES = [
  '127.0.0.1',
  '[::ffff:127.0.0.1]',
  '0.0.0.0',
  '2130706433',
  '127.1',
  'localhost',
  'a.localhost',
  ...NAMES,
];

describeWith([CHROMIUM], 'a foreign web page', () => {
  const servers = new HttpServers();
  /** Serves an empty page under any name, and redirects `/?to=address`. */
  const site = http.createServer((request, response) => {
    const to = new URL(request.url!, 'http://site').searchParams.get('to');
    if (to === null) response.setHeader('Content-Type', 'text/html').end('<body></body>');
    else response.writeHead(307, { Location: to }).end();
  });
  let server: HttpServer;
  let browser: Browser;
  let page: Page;

  beforeAll(async () => {
    server = await servers.start();
    await server.run(['SET', 'secret', 'treasure']);
    await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve));
    // The names resolve to this machine, which the owner of a domain can arrange (DNS rebinding).
    browser = await launchChromium([`--host-resolver-rules=${NAMES.map((name) => `MAP ${name} 127.0.0.1`).join(',')}`]);
    page = await browser.newPage();
  });
  afterAll(async () => {
    await browser?.close();
    site.close();
    await servers.removeAll();
  });

  const untouched = async () => expect(await server.run(['KEYS', '*'])).toEqual([['secret']]);

  test('cannot run a command with fetch, an image or a beacon', async () => {
    await page.goto(`http://evil.example:${(site.address() as AddressInfo).port}/`);
    const got = await page.evaluate(async (url) => {
      const seen: string[] = [];
      const attempt = async (path: string, options: RequestInit) => {
        const text = await fetch(url + path, options).then(
          (response) => response.text(),
          () => '',
        );
        seen.push(text);
      };
      const command = JSON.stringify(['SET', 'pwned', '1']);
      const json = { 'Content-Type': 'application/json' };
      await attempt('/', { method: 'POST', mode: 'no-cors', body: command });
      await attempt('/', { method: 'POST', mode: 'no-cors', body: new Blob([command], { type: 'application/json' }) });
      await attempt('/', { method: 'POST', headers: json, body: command });
      await attempt('/set/pwned/1', { headers: { Authorization: 'Bearer x' } });
      await attempt('/get/secret', { credentials: 'include' });
      await attempt('/metrics', {});
      await new Promise((resolve) => {
        const image = new Image();
        image.onerror = resolve;
        image.src = `${url}/set/pwned/1`;
      });
      navigator.sendBeacon(`${url}/set/pwned`, '1');
      return seen;
    }, server.url);
    expect(got.join('')).toBe('');
    await untouched();
  });

  test('cannot run a command with a token in the URL, for any spelling of the host or through a redirect', async () => {
    await page.goto(`http://evil.example:${(site.address() as AddressInfo).port}/`);
    const direct = LOCAL_ADDRESSES.map((host) => `http://${host}:${server.port}/set/pwned:${host}/1?_token=x`);
    await page.evaluate(
      async (urls) => {
        for (const url of urls) {
          await new Promise((resolve) => Object.assign(new Image(), { onerror: resolve, src: url }));
          await fetch(url, { mode: 'no-cors', referrerPolicy: 'no-referrer' }).catch(() => {});
          await fetch(url, { mode: 'no-cors', method: 'POST' }).catch(() => {});
        }
      },
      [...direct, ...direct.map((url) => `/?to=${encodeURIComponent(url)}`)],
    );
    await untouched();
  });

  test('cannot run a command through a link that the user opens directly, as from an email', async () => {
    for (const host of ['127.0.0.1', '[::ffff:127.0.0.1]', 'db.internal'])
      expect((await page.goto(`http://${host}:${server.port}/set/pwned/1?_token=x`))?.status()).toBe(403);
    await untouched();
  });

  test('cannot run a command by submitting a GET or POST form', async () => {
    const sitePort = (site.address() as AddressInfo).port;
    for (const [method, path, field] of [
      ['GET', '/set/pwned/1', ''],
      ['POST', '/', '["SET","pwned","'],
      ['POST', '/set/pwned', 'x'],
    ]) {
      await page.goto(`http://evil.example:${sitePort}/`);
      const navigated = page.waitForURL((url) => url.port === String(server.port));
      await page.evaluate(
        ([action, method, name]) => {
          const form = document.createElement('form');
          Object.assign(form, { action, method, enctype: 'text/plain' });
          const input = document.createElement('input');
          Object.assign(input, { name, value: '"]' });
          form.append(input);
          document.body.append(form);
          form.submit();
        },
        [server.url + path, method, field],
      );
      await navigated;
      expect(await page.textContent('body')).toContain('"error"');
    }
    await untouched();
  });

  test.each(NAMES.slice(0, -1))('gets 403 after DNS rebinding of the name %s', async (name) => {
    await page.goto(`http://${name}:${server.port}/healthz`);
    const got = await page.evaluate(async () => {
      const options = { headers: { Authorization: 'Bearer x', 'Content-Type': 'application/json' } };
      const texts = ['/get/secret', '/set/pwned/1', '/metrics', '/figures'].map(async (path) => {
        const response = await fetch(path, options);
        return `${response.status} ${await response.text()}`;
      });
      return Promise.all(texts);
    });
    for (const text of got) expect(text).toMatch(/^403 .*without a password/);
    await untouched();
  });
});
