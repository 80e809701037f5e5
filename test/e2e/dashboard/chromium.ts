/** Starts the Chromium of this machine. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium } from 'playwright-core';

/** Another one can be named. */
export const CHROMIUM = process.env['CHROMIUM'] || 'chromium';
/** It would ask for updates otherwise. */
const QUIET = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run'];

export function launchChromium(args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({ executablePath: pathOf(CHROMIUM), args: [...QUIET, ...args] });
}

/** Playwright does not look for programs. */
function pathOf(program: string): string {
  if (program.includes('/')) return program;
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  return directories.map((directory) => join(directory, program)).find((path) => existsSync(path)) ?? program;
}
