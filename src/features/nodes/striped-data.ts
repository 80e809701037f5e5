/** Regions and the nodes of `cluster-ports` need shards that are ranges of slots. */
import type { Acceptor } from '../../server/main/acceptor.ts';
import { CANNOT_LOAD } from '../../server/main/startup.ts';

/** Ends the server if its data set gives the slots to the shards in turn. Call it before the data is loaded. */
export function refuseStripedData({ dataDirectory, startup }: Acceptor): void {
  if (!dataDirectory.hasDataSet || !dataDirectory.isStriped) return;
  startup.fatal(
    `${CANNOT_LOAD}: The data set in ${dataDirectory.location.directory} was made in cluster mode, ` +
      'so raft and cluster-ports cannot use it. ' +
      'Start without them, run SAVE, stop, and move the directory away. The next start loads the snapshot.',
  );
}
