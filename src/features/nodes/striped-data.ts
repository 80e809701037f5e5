/** Raft regions and the nodes of `cluster-ports` require each shard to be a contiguous range of slots. */
import type { Acceptor } from '../../server/main/acceptor.ts';
import { CANNOT_LOAD } from '../../server/main/startup.ts';

/**
 * Terminates the server if its data set assigns slots to shards round-robin, as cluster mode does. Call it before the
 * data is loaded.
 */
export function refuseStripedData({ dataDirectory, startup }: Acceptor): void {
  if (!dataDirectory.hasDataSet || !dataDirectory.isStriped) return;
  startup.fatal(
    `${CANNOT_LOAD}: The data set in ${dataDirectory.location.directory} was created in cluster mode, ` +
      'so raft and cluster-ports cannot use it. ' +
      'Start without them, run SAVE, stop, and move the directory away. The next start loads the snapshot.',
  );
}
