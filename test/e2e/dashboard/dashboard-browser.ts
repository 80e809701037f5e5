/** The dashboard in a real Chromium. */
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { launchChromium } from './chromium.ts';

const FAILED_REQUEST = /^(Failed to load resource|WebSocket connection to .* failed)/;

export interface OpenPage {
  readonly page: Page;
  /** Script errors and content security policy violations. */
  readonly errors: readonly string[];
  /** The URLs that the page requested from other origins. */
  readonly foreign: readonly string[];
}

/** Fills in the sign-in form, and submits it. */
export async function signIn(page: Page, user: string, password: string): Promise<void> {
  await page.getByRole('textbox', { name: 'User name' }).fill(user);
  await page.getByRole('textbox', { name: 'Password' }).fill(password);
  await page.getByRole('button', { name: 'Sign in' }).click();
}

/** Enters a line in the console, and returns the locator of the line with its reply. */
export async function enterLine(page: Page, line: string): Promise<Locator> {
  const input = page.getByRole('textbox', { name: 'Command' });
  await input.fill(line);
  const entries = page.getByRole('log').locator('.entry');
  const earlier = await entries.count();
  await input.press('Enter');
  return entries.nth(earlier);
}

/** Waits until exactly `count` clients are blocked on the server of `client`. */
export function untilBlocked(client: RespClient, count: number): Promise<void> {
  return waitUntil(`${count} blocked clients`, async () =>
    String(await client.must('INFO', 'clients')).includes(`\nblocked_clients:${count}\r`),
  );
}

export class DashboardTests {
  readonly servers = new ServerGroup();
  private browser: Browser | null = null;
  readonly pages: OpenPage[] = [];

  async startServer(start: Partial<StartOptions> = {}): Promise<{ server: ServerProcess; address: string }> {
    const port = await freePort();
    const skeinOptions = { workers: 2, shards: 2, 'http-port': port, ...start.skeinOptions };
    const server = await this.servers.start({ command: SKEIN, ...start, skeinOptions });
    return { server, address: `http://127.0.0.1:${port}/dashboard/` };
  }

  async open(address: string, options: BrowserContextOptions = {}): Promise<Page> {
    this.browser ??= await launchChromium();
    const page = await this.browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
    const errors: string[] = [];
    const foreign: string[] = [];
    page.on('pageerror', (error) => errors.push(error.message));
    page.on('console', (message) => {
      // Ignores failed requests, because rejected logins and lost connections are expected and the page displays them
      // itself.
      if (message.type() === 'error' && !FAILED_REQUEST.test(message.text())) errors.push(message.text());
    });
    page.on('request', (request) => {
      if (!request.url().startsWith(new URL(address).origin)) foreign.push(request.url());
    });
    page.on('dialog', (dialog) => {
      errors.push(`a script has opened a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    this.pages.push({ page, errors, foreign });
    await page.goto(address);
    return page;
  }

  /** Closes the pages after each test, and checks that none had an error or contacted another origin. */
  async closePages(): Promise<void> {
    for (const { page, errors, foreign } of this.pages.splice(0)) {
      await page.close();
      expect(errors).toEqual([]);
      expect(foreign).toEqual([]);
    }
  }

  async end(): Promise<void> {
    await this.browser?.close();
    await this.servers.removeAll();
  }
}
