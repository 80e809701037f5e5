/** Reads and writes nodes.conf. */
import { existsSync, readFileSync } from 'node:fs';
import { open, rename, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { inheritPermissions } from '../../../env/files.ts';
import { pause } from '../../../env/pauses.ts';
import type { ClusterConfig } from '../bus/bus-types.ts';
import { formatNodesConf, parseNodesConf } from '../bus/nodes-conf.ts';

const RETRY_MS = 100;

/** Returns the content of the file, or null if it is missing or empty. Throws if it is damaged. */
export function readNodesFile(path: string, isTlsCluster: boolean): ClusterConfig | null {
  return existsSync(path) ? parseNodesConf(readFileSync(path, 'latin1'), isTlsCluster) : null;
}

/** Replaces the file: a crash leaves the old one or the new one. The thread pool does the work, so a slow disk delays no heartbeat. */
export async function writeNodesFile(path: string, config: ClusterConfig, isTlsCluster: boolean): Promise<void> {
  const text = formatNodesConf(config, isTlsCluster);
  for (; ; await pause(RETRY_MS)) {
    try {
      return await replace(path, text);
    } catch (error) {
      // A flood of connections must not end the node.
      if (!['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  }
}

async function replace(path: string, text: string): Promise<void> {
  const temporary = `${dirname(path)}/temp-${basename(path)}`;
  await writeFile(temporary, text, { encoding: 'latin1', flush: true });
  inheritPermissions(temporary, path);
  await rename(temporary, path);
  // See `systemFiles.syncDirectory`.
  if (process.platform === 'win32') return;
  const directory = await open(dirname(path), 'r');
  await directory.sync().finally(() => directory.close());
}
