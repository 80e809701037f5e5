/** What the acceptor does for workers: a handler for each message of `FromWorker`. */

import { heldByMe } from '../../../native-free-shm/latch-watch.ts';
import { failed } from '../../config/settings-config.ts';
import { enumWord } from '../../config/settings-table.ts';
import { ERR } from '../../engine/api/errors.ts';
import { SyncRun } from '../../features/replication/replica/sync-run.ts';
import { LOADING_BITS } from '../../storage/shard/shared-memory.ts';
import { reloadJournals } from '../persistence/journal-reload.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { FromWorker } from '../threads/thread-messages.ts';
import type { Acceptor } from './acceptor.ts';
import { answeringFailures } from './acceptor-failures.ts';
import { CANNOT_LOAD } from './startup.ts';

function ignore(): void {}

/** The client that waits for a reply. */
interface Asker {
  worker: number;
  session: number;
}

export function acceptorHandlers(acceptor: Acceptor): MessageHandlers<FromWorker> {
  const { startup, log, clientPause, shutdown, saving, supervisor } = acceptor;
  const answer =
    ({ worker, session }: Asker) =>
    (reply: string): void =>
      supervisor.send(worker, { kind: 'answer', session, reply });
  const handlers: MessageHandlers<FromWorker> = {
    'load-failed': ({ message }) => startup.fatal(`${CANNOT_LOAD}: ${message}`),
    log: ({ level, text }) => {
      // the line may directly follow a CONFIG SET of the level
      log.setLevel(enumWord('loglevel', acceptor.settings.number('loglevel')));
      log.line(level, text);
    },
    'load-report': ({ worker, report }) => acceptor.router.noteReport(worker, report),
    'client-leaves': ({ from, to, client }) =>
      supervisor.send(acceptor.newConnections.pass(from, to), { kind: 'client-arrives', client }, [client.handle]),
    'shuffle-clients': (message) => {
      acceptor.router.shuffle();
      answer(message)('+OK\r\n');
    },
    pause: async (message) => {
      await clientPause.request(message.endMs, message.all);
      answer(message)('+OK\r\n');
    },
    shutdown: (message) => shutdown.request(message.request, answer(message)),
    'abort-shutdown': (message) => answer(message)(shutdown.abort() ? '+OK\r\n' : `-${ERR.NO_SHUTDOWN}\r\n`),
    listen: async (message) => answer(message)(await listen(acceptor)),
    resize: async (message) => {
      const problem = await acceptor.pool.follow();
      answer(message)(problem === null ? await listen(acceptor) : `-${failed('workers', problem)}\r\n`);
    },
    'move-shard': (message) => answer(message)(acceptor.balancer.move(message.shard, message.to)),
    save: (message) => saving.save(message.how, answer(message)),
    'full-sync': ({ replica }) => acceptor.fullSyncs.add(replica),
    replicate: () => acceptor.role.follow(),
    failover: async (message) => {
      await (message.order === null ? acceptor.failover.abort() : acceptor.failover.start(message.order));
      answer(message)('+OK\r\n');
    },
    raft: async (message) => answer(message)(await acceptor.raft!.ask(message.request)),
    cluster: async (message) => {
      for (const reply of await acceptor.cluster!.answer(message.orders)) answer(message)(reply);
    },
    'slot-migration': async (message) => answer(message)(await acceptor.cluster!.migrations.answer(message.request)),
    'handed-over': ({ problem }) => acceptor.failover.answered(problem),
    'begin-sync': (order) => new SyncRun(acceptor, order).run(),
    'replicas-changed': () => {
      acceptor.fullSyncs.tick();
      return acceptor.replicaWatch.countGoodReplicas(acceptor.host.clock.monotonicMs());
    },
    'users-changed': async (message) => {
      supervisor.broadcast({ kind: 'check-subscriptions' });
      await supervisor.nextOfAll('subscriptions-checked');
      answer(message)('+OK\r\n');
    },
    reload: async (message) => answer(message)(await reload(acceptor, message.loadsAof)),
    // answers: the acceptor waits for them (Supervisor.next)
    ...{ ready: ignore, scanned: ignore, replayed: ignore, 'rdb-loaded': ignore, 'records-loaded': ignore },
    ...{
      'sync-loaded': ignore,
      'data-swapped': ignore,
      'region-stepped': ignore,
      'import-worked': ignore,
      'slots-dropped': ignore,
      'rings-added': ignore,
      'ring-checked': ignore,
      retired: ignore,
    },
    ...{ listening: ignore, 'listen-failed': ignore, quiet: ignore, 'subscriptions-checked': ignore, stopped: ignore },
  };
  return answeringFailures(handlers, {
    holdsLatch: () => heldByMe(acceptor.access.latches) >= 0,
    warn: (text) => log.line('warning', text),
    answer: (request, reply) => answer(request)(reply),
  });
}

/** Listens as the settings say. Returns the reply of CONFIG SET. */
async function listen({ listeners, cluster }: Acceptor): Promise<string> {
  const failure = await listeners.follow();
  if (failure === null) await cluster?.followSettings();
  return failure === null ? '+OK\r\n' : `-${failed(failure.setting, failure.reason)}\r\n`;
}

/** DEBUG RELOAD and LOADAOF: drops the data and loads it again. Returns the reply. */
async function reload(acceptor: Acceptor, loadsAof: boolean): Promise<string> {
  const { access, supervisor, snapshots, memory, settings, log } = acceptor;
  if (acceptor.raft !== null) return '-ERR A member of a Raft group loads its data only at the start\r\n';
  if ((access.stateBits() & LOADING_BITS) !== 0) return '-LOADING the data set is being loaded already\r\n';
  // the final snapshot would have only the keys that are loaded by then
  if (acceptor.shutdown.hasBegun) return '-ERR The server is shutting down\r\n';
  const problem = await reloadJournals({
    ...{ supervisor, access, memory: memory.journal, snapshots, settings, log, loadsAof },
  });
  return problem === null ? '+OK\r\n' : `-ERR ${problem}\r\n`;
}
