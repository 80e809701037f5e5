/** SHUTDOWN SAFE and SHUTDOWN FAILOVER on a cluster node. Runs on the acceptor. */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { ShutdownHooks } from '../../../server/main/shutdown.ts';
import type { NodeRecord } from '../bus/bus-types.ts';
import { ATTEMPT_MS } from '../bus/manual-failover.ts';
import { FLAG } from '../bus/packet.ts';
import { replicationAddress } from './bus-settings.ts';

const POLL_MS = 2;
const VOTES = 'This is a voting primary. Shutting down may cause the cluster to go down.';

/** Returns the shutdown hooks of cluster mode. They act only on a master that owns slots. */
export function clusterShutdownHooks(acceptor: Acceptor): ShutdownHooks {
  const { host, log, features } = acceptor;
  const ownsSlots = (): boolean => features.cluster!.view.nodes[0].slots.length > 0;
  let isWaiting = false;
  return {
    stopRisk: () => (ownsSlots() ? VOTES : null),
    async handOver({ failover }) {
      if (!failover || !ownsSlots()) return;
      const successor = chooseSuccessor(acceptor);
      if (successor === undefined) return log.line('warning', 'No replica can take over before the shutdown.');
      const endMs = host.clock.monotonicMs() + ATTEMPT_MS;
      isWaiting = true;
      await features.cluster!.command({ name: 'hand-over', node: successor.id });
      while (isWaiting && ownsSlots() && host.clock.monotonicMs() < endMs) await host.pause(POLL_MS);
      isWaiting = false;
      if (ownsSlots()) return log.line('warning', `Replica ${successor.id} did not take over before the shutdown.`);
      // Wait until nodes.conf has the new role, so that this node restarts as a replica.
      await features.cluster!.command({ name: 'saveconfig' });
    },
    interruptDrain(how) {
      if (!isWaiting || how === 'aborted') return false;
      isWaiting = false;
      return true;
    },
  };
}

/**
 * Returns the healthy Skein replica that has acknowledged the highest offset. A node that announces another address on
 * the bus than on its replication link cannot be matched with that link, and is the last choice.
 */
function chooseSuccessor({ features, stream, settings }: Acceptor): NodeRecord | undefined {
  const { nodes } = features.cluster!.view;
  const links = stream.replicas.all();
  const candidates = nodes.flatMap((node) => {
    const isUnfit = (node.flags & (FLAG.suspected | FLAG.failed | FLAG.noFailover)) !== 0;
    if (node.master !== nodes[0].id || isUnfit) return [];
    const link = links.find(({ ip, port }) => `${ip} ${port}` === replicationAddress(settings, node));
    if (link === undefined) return [{ node, acked: -1 }];
    const canTakeOver = link.isOnline && !link.hasStopped && !stream.replicas.isForeign(link.index);
    return canTakeOver ? [{ node, acked: link.acked }] : [];
  });
  return links.length === 0 ? undefined : candidates.sort((a, b) => b.acked - a.acked)[0]?.node;
}
