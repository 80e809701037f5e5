/**
 * The faults, and what operators do meanwhile. To add one, add an entry: seeds then draw it, shrinking removes it, and
 * the report counts it. An event that has to be undone must resolve only when it is undone.
 */
import type { PagePool } from '../../../native-free-shm/memory/page-pool.ts';
import { POLICY } from '../../../src/storage/journal/journal-memory.ts';
import { ShardAccess } from '../../../src/storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../../src/storage/shard/shared-memory.ts';
import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Reply } from '../../support/reply-reader.ts';
import type { Request } from './history.ts';
import { policyOf } from './oracles/recovery.ts';
import { isBlocking } from './oracles/requests.ts';
import { writeOneMark } from './oracles/synced-files.ts';
import type { Feature } from './plan.ts';
import type { Run } from './run.ts';
import type { Server } from './server.ts';
import type { TopologyName } from './topologies/list.ts';
import { drawChange } from './workload/settings.ts';

export interface EventKind {
  readonly isFault: boolean;
  /** True if the event holds messages or threads up while it lasts. */
  readonly delays?: true;
  /** True if the event also occurs at the beginning of each round, because it is harmless without many requests. */
  readonly isEarly?: true;
  /** The topologies in which the event occurs. The default is all. */
  readonly topologies?: readonly TopologyName[];
  /** The features without which the event rarely has an effect. */
  readonly needs?: readonly Feature[];
  /**
   * `server` is the target, which is more often a leader or a master than another server. An event that returns false,
   * or resolves with it, has had no effect and is not counted.
   */
  run(run: Run, server: Server, choice: SeededChoice): unknown;
}

const FATAL_REQUESTS = 3;
const REPLY_WAIT_MS = 100;
const GROUPS: readonly TopologyName[] = ['replicas', 'raft', 'cluster'];

const drawDurationMs = (choice: SeededChoice): number =>
  choice.one([20, 300, 1500, 4000, 8000]) * (0.5 + choice.fraction());

const fault = (run: EventKind['run'], topologies?: readonly TopologyName[]): EventKind => ({
  isFault: true,
  run,
  topologies,
});
const operation = (run: EventKind['run'], topologies?: readonly TopologyName[]): EventKind => ({
  isFault: false,
  run,
  topologies,
});
const delaying = (kind: EventKind): EventKind => ({ ...kind, delays: true });
const command = (...words: string[]): EventKind => operation((run, server) => run.call(server, ...words));

function crash(server: Server, choice: SeededChoice, losesPower: boolean): boolean {
  if (server.machine.process === null) return false;
  server.downMs = drawDurationMs(choice);
  if (losesPower) server.machine.losePower();
  else server.machine.process.end({ how: 'kill' });
  return true;
}

/** Half of these crashes come right after a reply, when the least time has passed to make its data durable. */
function crashFault(losesPower: boolean, victims: (run: Run, server: Server) => readonly Server[]): EventKind['run'] {
  return async (run, server, choice) => {
    for (let left = choice.chance(0.5) ? choice.between(1, 10) : 0; left > 0; left--)
      await run.nextReply(REPLY_WAIT_MS);
    return run.isUnderLoad && victims(run, server).filter((victim) => crash(victim, choice, losesPower)).length > 0;
  };
}

async function losePowerAfterWaitaof(run: Run, _: Server, choice: SeededChoice): Promise<boolean> {
  const server = await writeOneMark(run, choice);
  return server !== null && run.isUnderLoad && crash(server, choice, true);
}

/** Crashes the server between two of its next system calls on files, which an operator's command may cause. */
async function crashInFiles(run: Run, server: Server, choice: SeededChoice): Promise<boolean> {
  const { machine } = server;
  let left = choice.between(1, choice.one([4, 20, 100]));
  machine.beforeChange = (syscall) => {
    if (--left !== 0) return;
    run.history.note(server.name, `crashes before ${syscall}`);
    crash(server, choice, choice.chance(0.5));
  };
  if (choice.chance(0.5)) void run.call(server, choice.one(['BGREWRITEAOF', 'BGSAVE']));
  await run.sleep(1000);
  const hasCrashed = left <= 0;
  left = 0;
  return hasCrashed;
}

/** Applies a fault of the disk for a while. `apply` returns the function that repairs it. */
function diskFault(causesErrors: boolean, apply: (server: Server, choice: SeededChoice) => () => void): EventKind {
  return fault(async (run, server, choice) => {
    const { diskFaults, life } = server;
    if (diskFaults.all > 0) return false;
    diskFaults.all++;
    diskFaults.errors += Number(causesErrors);
    life.hadDiskFault = true;
    life.hadDiskError ||= causesErrors;
    const repair = apply(server, choice);
    await run.sleep(drawDurationMs(choice));
    repair();
    diskFaults.all = diskFaults.errors = 0;
    run.history.note(server.name, 'has a healthy disk again');
    return true;
  });
}

async function partition(run: Run, server: Server, choice: SeededChoice): Promise<void> {
  const others = run.servers.filter((other) => other !== server);
  const shape = choice.one(['isolated', 'isolated', 'one link', 'cannot send', 'cannot receive']);
  const pairs = (shape === 'one link' ? [choice.one(others)] : others).flatMap(({ ip }) => [
    ...(shape === 'cannot receive' ? [] : [[server.ip, ip]]),
    ...(shape === 'cannot send' ? [] : [[ip, server.ip]]),
  ]);
  run.history.note(server.name, `is partitioned: ${shape}`);
  for (const [from, to] of pairs) run.network.cut(from, to);
  await run.sleep(drawDurationMs(choice));
  for (const [from, to] of pairs) run.network.mend(from, to);
  run.history.note(server.name, 'is connected again');
}

/** Takes all free pages of the server, and denies it more memory. */
async function refuseMemory(run: Run, { life }: Server, choice: SeededChoice): Promise<boolean> {
  if (!life.isReady || life.isOutOfMemory || life.ending !== null) return false;
  const { host, access } = life.acceptor!;
  // The replication stream needs the first segments. They are refused only if the last 256 MB are used up too, in which
  // case the server may terminate (docs/guide/memory.md).
  if (['replicas', 'cluster'].includes(run.plan.topology)) access.pools[0].openCleanRun(1);
  life.isOutOfMemory = life.hadMemoryError = true;
  const taken: [PagePool, page: number, pages: number][] = [];
  host.soon(() => {
    for (const pool of life.isOutOfMemory ? access.pools : [])
      for (const pages of [256, 16, 1].slice(0, choice.between(2, 3)))
        for (let page: number; (page = pool.take(pages, false)) > 0;) taken.push([pool, page, pages]);
  });
  await run.sleep(drawDurationMs(choice));
  life.isOutOfMemory = false;
  for (const [pool, page, pages] of taken) pool.giveAs(page, pages, false);
  return true;
}

/** Fails some of the allocations whose size a client controls. A small one stands for the same one at a large size. */
async function refuseBuffers(run: Run, server: Server, choice: SeededChoice): Promise<boolean> {
  const lives = (choice.chance(0.5) ? run.servers : [server]).map(({ life }) => life).filter(({ isReady }) => isReady);
  const [minBytes, chance] = [choice.one([1, 1, 500]), choice.one([0.1, 0.3, 0.7])];
  const salt = choice.between(0, 2 ** 30);
  let hasRefused = false;
  // Code may check for the sum of its buffers, and then allocate them in the same task.
  let promised = { task: 0, bytes: 0 };
  const refuses = (bytes: number, isAhead: boolean): boolean => {
    if (promised.task !== run.scheduler.task) promised = { task: run.scheduler.task, bytes: 0 };
    // No draw depends on an earlier one, because a module's scratch buffer may have grown in an earlier run.
    const isDrawn = new SeededChoice(salt + 65_537 * run.scheduler.task + bytes).chance(chance);
    if (bytes > promised.bytes && bytes >= minBytes && isDrawn) return (hasRefused = true);
    promised.bytes = isAhead ? Math.max(promised.bytes, bytes) : Math.max(promised.bytes - bytes, 0);
    return false;
  };
  for (const life of lives) {
    life.hadMemoryError = true;
    life.refusesBuffer = refuses;
  }
  await run.sleep(choice.chance(0.7) ? Infinity : drawDurationMs(choice));
  for (const life of lives) if (life.refusesBuffer === refuses) life.refusesBuffer = null;
  for (const { lastRefusal, ending } of lives)
    if (lastRefusal !== null && ending === null) run.history.reach('a server survives refused buffers');
  return hasRefused;
}

/**
 * Lets a few requests in turn kill each server that runs them, as a request does that exhausts the heap. A member may
 * resend a request once (docs/guide/raft.md), because it cannot know why its leader has died.
 */
async function sendFatalRequest(run: Run): Promise<boolean> {
  const { probe, history } = run;
  if (probe.isFatal !== null) return false;
  let fatal: Request | undefined;
  let [deaths, left] = [0, FATAL_REQUESTS];
  probe.isFatal = (request, { server }) => {
    const connection = run.history.requests.filter(({ endpoint }) => endpoint === request.endpoint);
    // A blocked command is harmless, so it does not count the leaders that it outlives.
    const isPlain =
      !request.unit.isOnce &&
      run.isPatient(request) &&
      !connection.some((one) => one.replies === null && isBlocking(one));
    const isNext = fatal === undefined || (left > 0 && !run.waitingRequests.includes(fatal));
    if (isPlain && isNext && request.endpoint?.peer.machine !== server.ip)
      [fatal, deaths, left] = [request, 0, left - 1];
    if (request !== fatal) return false;
    history.note(server.name, `dies in #${request.id}`);
    if (++deaths > 2 && request.attempts === 1) history.fail('liveness', `request #${request.id} kills a third leader`);
    return true;
  };
  await run.sleep(Infinity);
  if (fatal !== undefined)
    await run.until('the fatal request', () => (run.waitingRequests.includes(fatal!) ? 'it waits' : null));
  probe.isFatal = null;
  return fatal !== undefined;
}

/**
 * Holds latches for a moment, as a thread does that has lost its core. No operation of one thread overlaps another's,
 * so commands would otherwise never have to wait and try again.
 */
async function holdLatches(run: Run, { life }: Server, choice: SeededChoice): Promise<boolean> {
  if (!life.isReady || life.ending !== null) return false;
  const { host, memory } = life.acceptor!;
  // The journal thread has the highest number, and takes no latch.
  const thread = FIRST_WORKER + memory.shared.maxWorkers;
  const { latches } = new ShardAccess(memory.shared, thread, thread, host);
  const { scheduler } = run;
  const maxHoldMs = choice.one([1, 10, 50]);
  for (let left = 40; left > 0 && run.isUnderLoad && life.ending === null; left--) {
    const holdMs = maxHoldMs * choice.fraction();
    const wanted = choice.chance(0.5) ? latches : [choice.one(latches)];
    const held = wanted.filter((latch) => !latch.held() && latch.tryAcquire());
    scheduler.at(scheduler.nowMs + holdMs, () => {
      for (const latch of held) latch.release();
      life.process.wakeWaiters();
    });
    await run.loop.pause(holdMs * 2 * choice.fraction());
  }
  return true;
}

/** DEBUG RELOAD loads the AOF (docs/guide/differences.md), which lacks the keys whose durability rule is `none`. */
export async function reload(run: Run, server: Server): Promise<Reply> {
  const { history } = run;
  const window = history.allowLoss('DEBUG RELOAD', (id) =>
    server.lives
      .flatMap((life) => life.settingsDuring(window.fromSeq, window.toSeq))
      .some((settings) => policyOf({ ...settings, appendonly: 'yes' }, id) === POLICY.none),
  );
  const close = (): void => void (window.toSeq = history.nextSeq());
  const reply = await run.callPatiently(server, 'DEBUG', 'RELOAD');
  if (reply === null) run.afterSettling(close);
  else if (reply === 'OK') close();
  else history.lossWindows.splice(history.lossWindows.indexOf(window), 1);
  return reply;
}

/** An AOF that is turned off is often turned on again, so that faults meet a data set that was written at run time. */
async function toggleAof(run: Run, server: Server, choice: SeededChoice): Promise<boolean> {
  if (server.settings['appendonly'] === 'yes') {
    const isOff = await run.configure(server, { appendonly: 'no' });
    if (!isOff || choice.chance(0.3)) return isOff;
    await run.sleep(choice.one([1, 20, 300]));
  }
  return run.configure(server, { appendonly: 'yes' });
}

export const EVENTS = {
  // ---- faults
  kill: fault(crashFault(false, (_, server) => [server])),
  'power loss': fault(crashFault(true, (_, server) => [server])),
  'power loss everywhere': fault(
    crashFault(true, ({ servers }) => servers),
    GROUPS,
  ),
  'power loss after WAITAOF': fault(losePowerAfterWaitaof),
  'lost disk': fault((run, server) => run.topology.loseDisk!(server), ['replicas', 'raft']),
  'fatal request': fault(sendFatalRequest, ['raft']),
  'crash in file I/O': fault(crashInFiles),
  'full disk': diskFault(true, ({ machine: { disk } }, choice) => {
    disk.freeBytes = choice.one([0, 100, 5000]);
    return () => void (disk.freeBytes = Infinity);
  }),
  'failed syncs': diskFault(true, ({ machine }, choice) => {
    machine.syncFailureChance = choice.one([0.1, 1]);
    return () => void (machine.syncFailureChance = 0);
  }),
  'slow disk': delaying(
    diskFault(false, ({ machine }, choice) => {
      machine.diskSlowdown = choice.one([50, 500]) / machine.traits.syncMs;
      return () => void (machine.diskSlowdown = 1);
    }),
  ),
  'refused memory': fault(refuseMemory),
  'refused buffers': { ...fault(refuseBuffers), isEarly: true, needs: ['tiny thresholds', 'large values'] },
  'busy latches': delaying(fault(holdLatches)),
  partition: delaying(fault(partition, GROUPS)),
  'reset connections': fault((run, { ip }, choice) => {
    const endpoints = run.network.endpointsOf(ip).filter(({ isConnected }) => isConnected && choice.chance(0.5));
    for (const endpoint of endpoints) for (const end of [endpoint, endpoint.peer]) end.fail('ECONNRESET');
    return endpoints.length > 0;
  }),
  'slow network': delaying(
    fault(async (run, _, choice) => {
      run.network.slowdown = choice.one([20, 200]) / run.network.traits.latencyMs;
      await run.sleep(drawDurationMs(choice));
      run.network.slowdown = 1;
    }),
  ),
  pause: delaying(
    fault(async (run, server, choice) => {
      const ms = drawDurationMs(choice);
      server.life.hadDiskFault = true;
      const { process } = server.machine;
      process?.suspend(ms);
      await run.loop.pause(ms);
      return process !== null;
    }),
  ),
  'clock jump': fault(({ history }, server, choice) => {
    server.machine.clockOffsetMs += choice.one([-1, 1]) * choice.one([30, 2000, 200_000]);
    history.maxClockOffsetMs = Math.max(history.maxClockOffsetMs, server.machine.clockOffsetMs);
  }),

  // ---- operations
  restart: operation((_, server) => server.isServing && server.stop()),
  BGSAVE: command('BGSAVE'),
  SAVE: command('SAVE'),
  BGREWRITEAOF: command('BGREWRITEAOF'),
  'DEBUG RELOAD': operation(reload, ['single', 'replicas']),
  'move connections': command('DEBUG', 'SHUFFLE-CLIENTS'),
  'CLIENT KILL': operation((run, server, choice) =>
    run.call(server, 'CLIENT', 'KILL', 'TYPE', choice.one(['normal', 'replica', 'master'])),
  ),
  'CLIENT PAUSE': operation((run, server, choice) => {
    const [ms, mode] = [choice.one([20, 300, 1500]), choice.one(['WRITE', 'ALL'])];
    if (mode === 'ALL') run.history.fullPauses.push([run.scheduler.nowMs, run.scheduler.nowMs + ms]);
    return run.call(server, 'CLIENT', 'PAUSE', String(ms), mode);
  }),
  'CONFIG SET': operation((run, server, choice) => run.configure(server, drawChange(choice, run.plan.features))),
  'toggle string compression': {
    ...operation(async (run, server, choice) => {
      const toggle = (): Promise<boolean> =>
        run.configure(server, { 'string-compression': server.settings['string-compression'] === 'yes' ? 'no' : 'yes' });
      if (!(await toggle())) return false;
      await run.sleep(choice.one([1, 150, 400]));
      return choice.chance(0.3) || toggle();
    }),
    needs: ['string compression'],
  },
  'toggle the AOF': operation(toggleAof, ['single', 'replicas']),
  failover: operation((run, _, choice) => run.topology.failOver!(choice), GROUPS),
  'forced failover': operation((run, _, choice) => run.topology.forceFailOver!(choice), ['replicas']),
  'replace a member': {
    ...operation((run, server, choice) => run.topology.replace!(server, choice), ['raft']),
    needs: ['queue workers'],
  },
  'change the shape': {
    ...operation((run, _, choice) => run.topology.reshape!(choice), GROUPS),
    needs: ['transactions', 'contention'],
  },
} satisfies Record<string, EventKind>;

export type EventName = keyof typeof EVENTS;
