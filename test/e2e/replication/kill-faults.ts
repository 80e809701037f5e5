/** These faults kill the master or the replica with SIGKILL in each phase of a full sync. */
import { checkData, type Fault, moreWrites } from './fault-run.ts';
import type { HoldingRelay } from './holding-relay.ts';
import { eventually, shows, untilShown } from './info-waits.ts';
import { NOWHERE, type ServerPair } from './server-pair.ts';
import type { UniqueWriter } from './unique-writer.ts';

type Pair = ServerPair<HoldingRelay>;

const LINK_UP = /master_link_status:up/;
/**
 * The per-key delay of each attempt, in microseconds. The relay cannot prolong saving or loading, so a loaded machine
 * may miss these phases and must retry with a longer delay.
 */
const DELAYS = [1000, 4000, 16_000];
const NO_DELAYS = { 'rdb-key-save-delay': 0, 'key-load-delay': 0, 'repl-diskless-sync-delay': 0 };

async function holdAt(pair: Pair, bytes: number): Promise<void> {
  await pair.detach();
  pair.link.limit = bytes;
  await pair.attach();
  await eventually(`the master has sent ${bytes} bytes`, () => pair.link.isHolding);
}

/** Starts full syncs with increasing delays until `isInPhase` is observed to be true during a sync. */
async function catchPhase(pair: Pair, slowDown: (delay: number) => Promise<void>, isInPhase: () => Promise<boolean>) {
  for (const delay of DELAYS) {
    await pair.detach();
    await slowDown(delay);
    await pair.attach();
    await eventually('the sync goes on', async () => (await isInPhase()) || shows(pair.replica.admin, LINK_UP));
    if (await isInPhase()) return;
    await untilShown(pair.replica.admin, LINK_UP);
  }
  throw new Error('the sync never showed this phase');
}

/** Each function starts a full sync, and resolves when the sync is in that phase. */
const PHASES: Record<string, (pair: Pair, writers: readonly UniqueWriter[]) => Promise<void>> = {
  handshake: (pair) => holdAt(pair, '+PONG\r\n+O'.length),
  waiting: (pair) =>
    catchPhase(
      pair,
      (delay) => pair.master.set({ 'rdb-key-save-delay': delay, 'repl-diskless-sync-delay': 1 }),
      () => shows(pair.master.admin, /state=wait_bgsave/),
    ),
  transfer: (pair) => holdAt(pair, 300_000),
  load: (pair) =>
    catchPhase(
      pair,
      (delay) => pair.replica.set({ 'key-load-delay': delay }),
      () => shows(pair.replica.admin, /^(async_)?loading:1/m),
    ),
  async online(pair, writers) {
    await pair.detach();
    const { answered } = writers[0];
    await pair.attach();
    await eventually('the replica acknowledges new writes', () => writers[0].replicated > answered);
    await moreWrites(writers, 8);
  },
};

const KILLS: Record<string, (pair: Pair, writers: readonly UniqueWriter[]) => Promise<void>> = {
  async 'the replica is killed'(pair, writers) {
    await pair.replica.process.kill();
    pair.link.heal();
    await pair.master.set(NO_DELAYS);
    // The replica first starts without its master, because the next sync would hide what its own files contain.
    await pair.replica.start({ replicaof: NOWHERE });
    await checkData(pair.replica, writers, 'none');
    await pair.attach();
  },
  async 'the master is killed and restarted'(pair) {
    await pair.master.process.kill();
    pair.link.heal();
    await pair.replica.set(NO_DELAYS);
    await pair.master.start();
    // The replica must reconnect by itself.
    pair.route();
  },
  async 'the master is killed and replaced'(pair) {
    await pair.master.process.kill();
    pair.link.heal();
    await pair.replica.set(NO_DELAYS);
    await pair.promote();
    await pair.replica.start({ replicaof: pair.route() });
  },
};

export const KILL_FAULTS: readonly Fault<HoldingRelay>[] = Object.entries(PHASES).flatMap(([phase, reach]) =>
  Object.entries(KILLS).flatMap(([what, kill]) =>
    [false, true].map((isDiskless) => ({
      name: `${what}, ${phase}, ${isDiskless ? 'diskless' : 'disk'}`,
      isDiskless,
      async strike(pair: Pair, writers: readonly UniqueWriter[]) {
        await reach(pair, writers);
        await kill(pair, writers);
      },
    })),
  ),
);
