/** nodes.conf on disk. */
import { existsSync, readFileSync } from 'node:fs';
import { open, rename, writeFile } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import type { ClusterConfig } from '../../cluster/bus/bus-types.ts';
import { formatNodesConf, parseNodesConf } from '../../cluster/bus/nodes-conf.ts';

/** Null: it is missing or empty. Throws if it is damaged. */
export function readNodesFile(path: string, isTlsCluster: boolean): ClusterConfig | null {
  return existsSync(path) ? parseNodesConf(readFileSync(path, 'latin1'), isTlsCluster) : null;
}

/** After a crash there is the old file or the new one. The thread pool does the work, so a slow disk delays no heartbeat. */
export async function writeNodesFile(path: string, config: ClusterConfig, isTlsCluster: boolean): Promise<void> {
  const temporary = `${dirname(path)}/temp-${basename(path)}`;
  await writeFile(temporary, formatNodesConf(config, isTlsCluster), { encoding: 'latin1', flush: true });
  await rename(temporary, path);
  // see `systemFiles.syncFolder`
  if (process.platform === 'win32') return;
  const folder = await open(dirname(path), 'r');
  await folder.sync().finally(() => folder.close());
}
