/** Reads and writes nodes.conf. */

import { replaceFileInPool } from '../../../env/file-system.ts';
import { type Files, readWhole } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import type { ClusterConfig } from '../bus/bus-types.ts';
import { formatNodesConf, parseNodesConf } from '../bus/nodes-conf.ts';

const RETRY_MS = 100;

/** Returns the content of the file, or null if it is missing or empty. Throws if it is damaged. */
export function readNodesFile(files: Files, path: string, isTlsCluster: boolean): ClusterConfig | null {
  return files.exists(path) ? parseNodesConf(readWhole(files, path).toString('latin1'), isTlsCluster) : null;
}

/**
 * Replaces the file atomically: after a crash, it has either the old or the new content. The I/O runs in the thread
 * pool, so a slow disk does not delay heartbeats.
 */
export async function writeNodesFile(
  host: Host,
  path: string,
  config: ClusterConfig,
  isTlsCluster: boolean,
): Promise<void> {
  const text = formatNodesConf(config, isTlsCluster);
  for (; ; await host.pause(RETRY_MS)) {
    try {
      return await replaceFileInPool(host.files, path, Buffer.from(text, 'latin1'));
    } catch (error) {
      // Retry when out of file descriptors: a flood of connections must not terminate the node.
      if (!['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
  }
}
