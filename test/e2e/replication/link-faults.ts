/**
 * These faults make the replication link fail completely, become slow or drop one direction, while the replica is
 * online or receiving a snapshot.
 */
import { type Fault, moreWrites } from './fault-run.ts';
import { shows, untilShown } from './info-waits.ts';
import type { NamespaceLink } from './namespace-link.ts';
import type { ServerPair } from './server-pair.ts';
import type { UniqueWriter } from './unique-writer.ts';

type Pair = ServerPair<NamespaceLink>;

const WRITES_DURING_FAULT = 32;

const DAMAGES: Record<string, (pair: Pair) => unknown> = {
  cut: ({ link, replica }) => link.unplug(replica.end),
  'nothing reaches the replica': ({ link, replica }) => link.dropPacketsTo(replica.end),
  'nothing reaches the master': ({ link, master }) => link.dropPacketsTo(master.end),
  slow({ link, master }) {
    link.slowPacketsFrom(master.end);
    // These writes take ten seconds on the slow link.
    return master.write(Array(16).fill('filler'));
  },
};

/** A replica rejects REPLICAOF while it loads from its socket, as in Redis. Its link must time out first. */
async function endLoading({ link, replica }: Pair): Promise<void> {
  link.dropPacketsTo(replica.end);
  await replica.set({ 'repl-timeout': 1 });
  await untilShown(replica.admin, /master_sync_in_progress:0/);
  await replica.set({ 'repl-timeout': 60 });
}

const ENDS: Record<string, (pair: Pair, writers: readonly UniqueWriter[]) => unknown> = {
  'for a moment': ({ link }) => link.heal(),
  async 'until both time out'({ master, replica, link }) {
    for (const member of [master, replica]) await member.set({ 'repl-timeout': 2 });
    // Redis has no timeout for a replica that is receiving a file.
    if (master.isStock && (await shows(master.admin, /state=send_bulk/)))
      await master.admin.must('CLIENT', 'KILL', 'TYPE', 'replica');
    await untilShown(master.admin, /connected_slaves:0/);
    await untilShown(replica.admin, /master_link_status:down.*master_sync_in_progress:0/s);
    for (const member of [master, replica]) await member.set({ 'repl-timeout': 60 });
    link.heal();
  },
  async 'until the replica is promoted'(pair, writers) {
    if (await shows(pair.replica.admin, /loading:1/)) await endLoading(pair);
    await pair.promote();
    // Both servers are masters now, and their histories diverge.
    await pair.master.admin.must('INCR', 'promotions');
    await moreWrites(writers, 8);
    pair.link.heal();
    await pair.attach();
  },
};

/** Starts a snapshot transfer over the slow link, where it would take minutes. */
async function beginTransfer(pair: Pair): Promise<void> {
  await pair.detach();
  pair.link.slowPacketsFrom(pair.master.end);
  await pair.attach();
  await untilShown(pair.replica.admin, /master_sync_read_bytes:[1-9]/);
}

function linkFault(damage: string, end: string, phase: string): Fault<NamespaceLink> {
  return {
    name: `${damage} ${end}, ${phase}`,
    isDiskless: phase !== 'disk transfer',
    async strike(pair, writers) {
      // Disable diskless loading on a Redis replica, which serves no clients while it loads from a stalled socket.
      if (pair.replica.isStock) await pair.replica.set({ 'repl-diskless-load': 'disabled' });
      if (phase !== 'online') await beginTransfer(pair);
      await DAMAGES[damage](pair);
      await moreWrites(writers, WRITES_DURING_FAULT);
      await ENDS[end](pair, writers);
    },
  };
}

export const LINK_FAULTS: readonly Fault<NamespaceLink>[] = Object.keys(DAMAGES).flatMap((damage) =>
  Object.keys(ENDS)
    .filter((end) => damage !== 'slow' || end !== 'until both time out')
    .flatMap((end) => ['online', 'disk transfer', 'diskless transfer'].map((phase) => linkFault(damage, end, phase))),
);
