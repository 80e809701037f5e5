/** Helpers that run processes on one directory from different Linux namespaces or with a faked platform. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { stopBackgroundServer } from '../../support/background-server.ts';

/** Options for `unshare`. In a new network namespace the loopback interface is down. */
export const OWN_NETWORK = ['--map-root-user', '--net'];
export const CONTAINER = [...OWN_NETWORK, '--pid', '--fork', '--kill-child', '--mount-proc'];

export const canUnshare = spawnSync('unshare', [...CONTAINER, 'true']).status === 0;

/** Returns Node.js options that make `process.platform` report the given platform. */
export function posingAs(platform: string): string[] {
  return ['--import', `data:text/javascript,Object.defineProperty(process,"platform",{value:"${platform}"})`];
}

/** Returns an empty directory that is removed after the test. */
export function newDirectory(): string {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'skein-owned-')));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/**
 * Like `newDirectory`, but also stops the background server. Call it before opening the directory, to clean up last.
 */
export function backgroundDirectory(): string {
  const directory = newDirectory();
  onTestFinished(() => stopBackgroundServer(directory));
  return directory;
}
