/** The acceptor's handlers for the messages from workers (`FromWorker`). */

import { heldByMe } from '../../../native-free-shm/sync/latch-watch.ts';
import { configSetError } from '../../config/settings-config.ts';
import type { Requester } from '../../engine/api/session/acceptor-requests.ts';
import { LOADING_BITS, STATE } from '../../storage/shard/shared-memory.ts';
import { answerClaim, claimsOf } from '../persistence/directory-claim.ts';
import { reloadJournals } from '../persistence/journal-reload.ts';
import { awaitedElsewhere, type MessageHandlers } from '../threads/message-handlers.ts';
import type { CoreFromWorker, FromWorker } from '../threads/thread-messages.ts';
import type { Acceptor } from './acceptor.ts';
import { withErrorReplies } from './acceptor-failures.ts';
import { CANNOT_LOAD } from './startup.ts';

const ignore = awaitedElsewhere;

/** Returns the handlers, keyed by message kind. Handlers that reply to a client pass the reply as a RESP string. */
export function acceptorHandlers(acceptor: Acceptor): MessageHandlers<FromWorker> {
  const { startup, log, clientPause, shutdown, saving, supervisor } = acceptor;
  const answer =
    (asker: Requester) =>
    (reply: string): void =>
      acceptor.answer(asker, reply);
  const own: MessageHandlers<CoreFromWorker> = {
    'load-failed': ({ message }) => startup.fatal(`${CANNOT_LOAD}: ${message}`),
    'out-of-memory': ({ line }) => shutdown.die(line),
    log: ({ level, text }) => log.line(level, text),
    claim: (request) => answerClaim(claimsOf(acceptor.host), request),
    'load-report': ({ worker, report }) => acceptor.router.recordReport(worker, report),
    'workers-wanted': ({ workers }) => void acceptor.pool.askFor(workers),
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
    'abort-shutdown': (message) => answer(message)(shutdown.abort() ? '+OK\r\n' : '-ERR No shutdown in progress.\r\n'),
    listen: async (message) => answer(message)(await listen(acceptor)),
    files: async (message) => answer(message)(await acceptor.journalSwitch.request(message)),
    resize: async (message) => {
      const errorText = await acceptor.pool.applySettings();
      answer(message)(errorText === null ? await listen(acceptor) : `-${configSetError('workers', errorText)}\r\n`);
    },
    'move-shard': (message) => answer(message)(acceptor.pool.moveShard(message.shard, message.to)),
    save: async (message) => {
      // Wait like a write, because the shutdown takes the final snapshot itself.
      if ((acceptor.access.stateBits() & STATE.shuttingDown) !== 0) await shutdown.untilCancelled();
      await saving.save(message.how, answer(message));
    },
    'users-changed': async (message) => {
      supervisor.broadcast({ kind: 'check-subscriptions' });
      await supervisor.nextOfAll('subscriptions-checked');
      answer(message)('+OK\r\n');
    },
    reload: async (message) => answer(message)(await reload(acceptor, message.loadsAof)),
    // These messages are responses, which the acceptor awaits with Supervisor.next, so they need no handler.
    ready: ignore,
    scanned: ignore,
    replayed: ignore,
    'rdb-loaded': ignore,
    'records-loaded': ignore,
    'rings-added': ignore,
    'ring-checked': ignore,
    retired: ignore,
    listening: ignore,
    'listen-failed': ignore,
    quiet: ignore,
    'subscriptions-checked': ignore,
    stopped: ignore,
  };
  const handlers = Object.assign(own, ...acceptor.featureParts.map(({ messages }) => messages));
  const recoverable = Object.assign({}, ...acceptor.featureParts.map((part) => part.recoverable));
  return withErrorReplies(handlers, recoverable, {
    holdsLatch: () => heldByMe(acceptor.access.latches) >= 0,
    warn: (text) => log.line('warning', text),
    answer: (request, reply) => answer(request)(reply),
  });
}

/** Makes the listening sockets and the OOM score match the current settings. Returns the RESP reply for CONFIG SET. */
async function listen({ listeners, featureParts, startup }: Acceptor): Promise<string> {
  const errorText = startup.oomScore.applySettings();
  if (errorText !== null) return `-${configSetError('oom-score-adj', errorText)}\r\n`;
  const failure = await listeners.applySettings();
  startup.oomScore.settle(failure === null);
  if (failure === null) for (const part of featureParts) await part.afterListen?.();
  return failure === null ? '+OK\r\n' : `-${configSetError(failure.setting, failure.reason)}\r\n`;
}

/** Runs DEBUG RELOAD or DEBUG LOADAOF: discards the data in memory and loads it again. Returns the RESP reply. */
async function reload(acceptor: Acceptor, loadsAof: boolean): Promise<string> {
  const { host, access, supervisor, dataFiles, stream, log } = acceptor;
  if (acceptor.durabilityProvider !== undefined) return `-${acceptor.durabilityProvider.reloadError}\r\n`;
  // Do not reload during a shutdown: the final snapshot would contain only the keys loaded so far.
  if (acceptor.shutdown.hasBegun) await acceptor.shutdown.untilCancelled();
  if ((access.stateBits() & LOADING_BITS) !== 0) return '-LOADING the data set is already being loaded\r\n';
  const isWanted = (): boolean => !acceptor.shutdown.hasBegun;
  const errorText = await reloadJournals({ host, supervisor, access, log, dataFiles, stream, isWanted, loadsAof });
  return errorText === null ? '+OK\r\n' : `-ERR ${errorText}\r\n`;
}
