/** The places from which processes meet in one directory: other namespaces, and other platforms. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** Options of `unshare`. A new network has no loopback interface. */
export const OWN_NETWORK = ['--map-root-user', '--net'];
export const CONTAINER = [...OWN_NETWORK, '--pid', '--fork', '--kill-child', '--mount-proc'];

export const canUnshare = spawnSync('unshare', [...CONTAINER, 'true']).status === 0;

/** Returns the options with which Node.js reports another platform. */
export function posingAs(platform: string): string[] {
  return ['--import', `data:text/javascript,Object.defineProperty(process,"platform",{value:"${platform}"})`];
}

/** Returns an empty directory that is removed after the test. */
export function newDirectory(): string {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'skein-owned-')));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
