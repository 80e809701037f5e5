/** Starts the locally installed Chromium. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';

/** The CHROMIUM environment variable selects another binary. */
export const CHROMIUM = process.env['CHROMIUM'] || 'chromium';
/** These flags stop Chromium from checking for updates. */
const QUIET = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run'];

export function launchChromium(args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({ executablePath: pathOf(CHROMIUM), args: [...QUIET, ...args] });
}

/** Searches PATH, because Playwright needs the full path. */
function pathOf(program: string): string {
  if (program.includes('/')) return program;
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  return directories.map((directory) => join(directory, program)).find((path) => existsSync(path)) ?? program;
}
