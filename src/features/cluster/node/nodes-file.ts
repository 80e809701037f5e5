/** Reads and writes nodes.conf. */
import { existsSync, readFileSync } from 'node:fs';
import { replaceFileInPool } from '../../../env/files.ts';
import { pause } from '../../../env/pauses.ts';
import type { ClusterConfig } from '../bus/bus-types.ts';
import { formatNodesConf, parseNodesConf } from '../bus/nodes-conf.ts';

const RETRY_MS = 100;

/** Returns the content of the file, or null if it is missing or empty. Throws if it is damaged. */
export function readNodesFile(path: string, isTlsCluster: boolean): ClusterConfig | null {
  return existsSync(path) ? parseNodesConf(readFileSync(path, 'latin1'), isTlsCluster) : null;
}

/**
 * Replaces the file atomically: after a crash, it has either the old or the new content. The I/O runs in the thread
 * pool, so a slow disk does not delay heartbeats.
 */
export async function writeNodesFile(path: string, config: ClusterConfig, isTlsCluster: boolean): Promise<void> {
  const text = formatNodesConf(config, isTlsCluster);
  for (; ; await pause(RETRY_MS)) {
    try {
      return await replaceFileInPool(path, Buffer.from(text, 'latin1'));
    } catch (error) {
      // Retry when out of file descriptors: a flood of connections must not terminate the node.
      if (!['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  }
}
