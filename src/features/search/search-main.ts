/** The acceptor's part of search: connects the indexes to the graph cache. */
import type { Acceptor } from '../../server/main/acceptor.ts';
import type { MainPart } from '../../server/main/feature.ts';
import { loaderOf, loadingWorkers } from '../../server/persistence/loading/load-shares.ts';
import { awaitedElsewhere } from '../../server/threads/message-handlers.ts';
import { isFilling } from './index/shard-indexes.ts';

declare module '../../server/threads/thread-messages.ts' {
  interface FeatureMessagesToWorker {
    search: { kind: 'build-indexes'; shard: number };
  }
  interface FeatureMessagesFromWorker {
    search: { kind: 'indexes-built'; shard: number };
  }
}

/** Registers the index arenas with the graph cache, and returns the handler for the workers' answers. */
export function searchMainPart(acceptor: Acceptor): MainPart {
  acceptor.features.graphCache?.addOwner({
    arenaOf: (ks) => ks.index!.arena,
    isFilling,
    fill: () => buildIndexes(acceptor),
    knowsEfConstruction: true,
  });
  return { messages: { 'indexes-built': awaitedElsewhere } };
}

/** Has the workers that loaded the data build the indexes of their shards, while the server is still loading. */
async function buildIndexes({ access, supervisor }: Acceptor): Promise<void> {
  const builds = access.spaces.map(({ shard }) => {
    const worker = loaderOf(shard, loadingWorkers(access));
    const built = supervisor.next(worker, 'indexes-built', (message) => message.shard === shard);
    supervisor.send(worker, { kind: 'build-indexes', shard });
    return built;
  });
  await Promise.all(builds);
}
