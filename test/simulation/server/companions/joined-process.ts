/**
 * A process that has joined the owner of a directory, and calls `db.async`. Its calls are requests of the history, so
 * the other oracles show that none is lost or runs twice. This one demands a cause for each unknown outcome, and the
 * order of the calls. The server's next process stands for the next owner.
 */

import type net from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import { createControl, createSlot } from '../../../../src/embedded/attach/link-memory.ts';
import { createDb } from '../../../../src/embedded/db/create-db.ts';
import { createExitFlag } from '../../../../src/embedded/exit-hooks.ts';
import type { JoinHost } from '../../../../src/embedded/join/join-host.ts';
import { JoinedRunner } from '../../../../src/embedded/join/joined-runner.ts';
import { type FromLink, Heartbeat, type LinkData } from '../../../../src/embedded/join/link-data.ts';
import { LinkThread } from '../../../../src/embedded/join/link-thread.ts';
import { IpcServer } from '../../../../src/embedded/join/owner/ipc-server.ts';
import { ChangeTracker } from '../../../../src/embedded/join/runtime-changes.ts';
import { type Host, repeat, type Timer } from '../../../../src/env/host.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { EVENTS, type EventName } from '../events.ts';
import { fateOf, finalExecution, type Request, shown, shownCommands } from '../history.ts';
import type { Plan, Unit } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { single, transaction } from '../workload/units.ts';
import { EPOCH_MS, Machine, type Program } from '../world/machine.ts';
import type { Companion } from './list.ts';
import { withSettings } from './servers.ts';
import { NO_THREADS } from './tool-machine.ts';

const LOCATION = { dir: '/data', name: 'appendonlydir' };
/** This port of the owner's machine stands for the Unix socket in the directory. */
const IPC_PORT = 7000;
const OWNER_TIMEOUT_MS = 5000;
const RESTART_MS = 50;

type Db = ReturnType<typeof createDb>;

/** The directory is a volume that both machines have. Its lock is never free, because the server restarts by itself. */
function joinHostOf(host: Host, ownerIp: string): JoinHost {
  return {
    scheduler: host,
    random: host.random,
    files: host.files,
    network: { ...host.network, connect: () => host.network.connect({ host: ownerIp, port: IPC_PORT }) },
    startedMs: () => EPOCH_MS,
    pause: host.pause,
    every(ms, run) {
      const timer = { ...repeat(host, ms, run), unref: () => timer };
      return timer as unknown as Timer;
    },
    openIpcFile: () => ({
      secret: '',
      isOwn: true,
      find: () => ({ address: 'ipc', secret: null }),
      listen: async (listener: net.Server) => void listener.listen({ port: IPC_PORT }),
      close() {},
    }),
    lockOwnership: () => null,
    isPrivateDirectory: () => true,
    missingPermission: () => null,
    reportExit() {},
    canPollSockets: () => false,
    networkNamespace: () => '',
  };
}

export class JoinedProcess implements Companion {
  static readonly actionsPerRound = 40;
  private readonly run: Run;
  private readonly machine: Machine;
  /** Set while the process runs and has joined. */
  private application: { readonly host: Host; readonly db: Db; readonly requests: Request[] } | null = null;
  /** The calls of each process. */
  private readonly calls: Request[][] = [];
  /** If set, the owner is killed this long after it has begun to run the next call. */
  private killDelayMs: number | null = null;
  private serial = 0;

  constructor(run: Run) {
    const [{ machine }] = run.servers;
    this.run = run;
    this.machine = new Machine(run.network, '192.0.2.103', machine.traits, run.plan.seed);
    this.machine.disk = machine.disk;
    run.probe.beforeHandler.push((_, { request }) => {
      if (this.killDelayMs === null || !this.application?.requests.includes(request!)) return;
      run.scheduler.at(run.scheduler.nowMs + this.killDelayMs, () => this.stopOwner('kill'));
      this.killDelayMs = null;
    });
  }

  static fits({ topology }: Plan): boolean {
    return topology === 'single';
  }

  /**
   * Joining requires the AOF. In half of the seeds that are not healthy, the only faults are the deaths that `act`
   * causes, because most others may explain an unknown outcome.
   */
  static prepare(plan: Plan, choice: SeededChoice): Plan {
    const hasOtherFaults = plan.isHealthy || choice.chance(0.5);
    const isKept = (name: EventName): boolean => name !== 'toggle the AOF' && (hasOtherFaults || !EVENTS[name].isFault);
    const rounds = plan.rounds.map((round) => ({
      ...round,
      steps: round.steps.filter((step) => step.kind !== 'event' || isKept(step.name)),
    }));
    return withSettings({ ...plan, rounds }, { appendonly: 'yes' });
  }

  /** Works like `startInThisThread`. There the acceptor and the worker share a thread, and here they do not. */
  onReady({ workers: [worker], acceptor }: Life): void {
    const { host } = worker;
    const onWorker = (work: () => Promise<void>) => new Promise<void>((resolve) => host.soon(() => resolve(work())));
    void onWorker(async () => {
      const loaded = { values: new Map(), mentioned: new Set<never>() };
      const server = new IpcServer(LOCATION, loaded, host, 'application', joinHostOf(host, this.run.servers[0].ip));
      await server.open();
      acceptor!.featureParts.push({
        beforeStop: () =>
          new Promise((resolve) => void onWorker(() => server.dismiss()).then(() => acceptor!.host.soon(resolve))),
      });
      server.serve({
        address: { host: '', port: 0, password: '' },
        worker,
        tracker: new ChangeTracker(worker.settings, worker.server.users, {
          settings: [],
          users: [],
          generatedPasswords: [],
        }),
        isHeir: true,
      });
    });
  }

  onEnd({ ending }: Life): void {
    if (ending!.how === 'power loss') this.kill();
  }

  beginRound(): void {
    this.start();
  }

  act(choice: SeededChoice): void {
    const { run, application } = this;
    if (application === null) return;
    const units = Array.from({ length: choice.one([1, 1, 2, 6]) }, () => this.drawUnit(choice));
    application.host.soon(() => {
      for (const unit of units) this.call(application, unit);
    });
    if (choice.chance(0.04)) run.loop.after(run.network.drawLatencyMs(), () => run.isUnderLoad && this.kill());
    else if (run.plan.isHealthy || choice.chance(0.8)) return;
    else if (choice.chance(0.3)) this.stopOwner('restart');
    else this.killDelayMs = run.network.drawLatencyMs() * choice.fraction();
  }

  async endRound(): Promise<void> {
    await this.run.until('the calls of the joined process', () => {
      if (this.machine.process === null) this.start();
      const waiting = this.application?.requests.find(({ replies }) => replies === null);
      return this.application === null ? 'it has not joined' : waiting ? `it waits for #${waiting.id}` : null;
    });
    this.kill();
  }

  check(): void {
    for (const requests of this.calls.splice(0)) {
      const lasting = requests
        .flatMap((request) => finalExecution(request) ?? [])
        .filter((one) => fateOf(one) === 'lasts');
      const early = lasting.find(({ task }, i) => i > 0 && task < lasting[i - 1].task);
      if (early !== undefined)
        this.run.history.fail('joined', `request #${early.request!.id} ran before an earlier call`);
      for (const { life, request } of lasting)
        if (life.endSeq < request!.answeredSeq || life.periods[0].fromSeq > request!.sentSeq)
          this.run.history.reach(
            `a call outlasts its owner, and has run on the ${life.endSeq < request!.answeredSeq ? 'old' : 'next'} one`,
          );
    }
  }

  private stopOwner(event: 'kill' | 'restart'): void {
    const { servers, history, network, isUnderLoad } = this.run;
    const [owner] = servers;
    if (!isUnderLoad || !owner.isServing) return;
    history.countEvent(event, 1);
    if (event === 'restart') return owner.stop();
    owner.machine.process!.end({ how: 'kill' });
    // A reply that is in transit stands for one that the owner had yet to write.
    for (const endpoint of network.endpointsOf(this.machine.ip)) endpoint.fail('ECONNRESET');
  }

  private kill(): void {
    this.machine.process?.end({ how: 'kill' });
  }

  /** Works like `JoinedServer`, and like workers/link.ts. */
  private start(): void {
    const { run, machine } = this;
    if (machine.process !== null) return;
    const ownerIp = run.servers[0].ip;
    const program: Program = {
      ...NO_THREADS,
      threads: {
        link: (host, port, data) =>
          new LinkThread(port as unknown as MessagePort, data, joinHostOf(host, ownerIp)).run(),
      },
      main: async (host, process) => {
        const heartbeat = new Heartbeat(OWNER_TIMEOUT_MS);
        const memory = { control: createControl(), slot: createSlot(0) };
        const { port1, port2: lifeline } = host.threads.channel();
        const workerData: LinkData = {
          ...memory,
          location: LOCATION,
          settings: [],
          thread: 'joined',
          portWish: 'none',
          wantsLog: false,
          lifeline,
          heartbeat: heartbeat.memory,
          timeoutMs: OWNER_TIMEOUT_MS,
          exitFlag: createExitFlag(),
        };
        const thread = host.threads.start('link', { workerData, transferList: [lifeline] });
        const runner = new JoinedRunner(memory, port1, heartbeat, joinHostOf(host, ownerIp));
        thread.on('error', (error: Error) => process.exit(1, String(error.stack)));
        thread.on('message', (message: FromLink) => {
          if (message.kind === 'ended') return process.exit(1, JSON.stringify(message));
          if (message.kind !== 'joined') return run.history.note('joined', JSON.stringify(message));
          runner.limits = message.welcome.limits;
          if (this.application === null) this.calls.push([]);
          this.application ??= { host, db: createDb(runner), requests: this.calls.at(-1)! };
        });
      },
    };
    machine.start(program, {
      onLine() {},
      onEnd: (ending) => {
        run.history.note('joined', `ends: ${ending.how}`);
        this.application = null;
        // The first join fails if the owner is away for too long, or cannot see the proof of write access.
        const hasFailedToJoin = /SKEIN_(OWNER_TIMEOUT|START_FAILED)|ENOSPC/;
        if (ending.how === 'exit' && !(hasFailedToJoin.test(ending.cause) && run.history.events.size > 0))
          run.history.fail('joined', `the joined process has failed: ${ending.cause}`);
        run.loop.after(RESTART_MS, () => run.isUnderLoad && this.start());
      },
    });
  }

  /** Each write changes its result if it runs twice. All results are integers. */
  private drawUnit(choice: SeededChoice): Unit {
    const line = (): Words => {
      const [tag, serial] = [choice.one(['a', 'b']), String(++this.serial)];
      const list = `cache:joined-list{${tag}}`;
      return choice.one([
        ['INCRBY', `plain:joined{${tag}}`, serial],
        ['RPUSH', list, serial],
        ['LREM', list, '1', serial.slice(1)],
      ]);
    };
    return choice.chance(0.2) ? transaction([line(), line()]) : single(line());
  }

  private call({ db, requests }: NonNullable<JoinedProcess['application']>, unit: Unit): void {
    const { history, probe, scheduler } = this.run;
    // The oracles know the calls of the library by this name.
    const request = history.addRequest('library', unit, 0, 3);
    const lines = unit.lines.map((line, index) => [probe.spell(request, index, line), ...line.slice(1)] as string[]);
    if (lines.some(([name]) => name === null)) return;
    history.note('joined', () => `calls #${request.id}: ${shownCommands(unit.lines)}`, 'data');
    requests.push(request);
    const answer = (reply: string): void => {
      history.note('joined', `gets for #${request.id}: ${shown(reply, 200)}`, 'data');
      const replies = unit.commands.map((_, i) => Buffer.from(i === unit.resultAt ? reply : '+OK\r\n'));
      Object.assign(request, { replies, answeredSeq: history.nextSeq(), answeredMs: scheduler.nowMs });
    };
    const multi = db.async.multi();
    const results = lines.map(([name, ...words]) => (lines.length === 1 ? db.async : multi).call(name, ...words));
    const result = (lines.length === 1 ? results[0] : multi.exec()) as Promise<unknown>;
    const replyOf = (value: unknown): string =>
      Array.isArray(value) ? `*${value.length}\r\n${value.map(replyOf).join('')}` : `:${value}\r\n`;
    result.then(
      (value) => answer(replyOf(value)),
      (error) => answer(`-${this.errorOf(error, request)}\r\n`),
    );
  }

  /** Returns the error reply that stands for a rejection. */
  private errorOf({ code = '', message, stack }: Error & { code?: string }, { id, unit, sentSeq }: Request): string {
    const { history, probe, plan, servers } = this.run;
    if (!code.startsWith('SKEIN_'))
      return unit.commands.length > 1 && !/^UN/.test(message) ? `EXECABORT ${message}` : message;
    const causes = {
      'a timeout': message.includes('has not responded') && history.events.size > 0,
      'a closed connection':
        code === 'SKEIN_CONNECTION_CLOSED' &&
        ['CLIENT KILL', 'reset connections'].some((name) => history.events.has(name)),
      'a system error': servers[0].lives.some((life) => life.hadSystemError && life.endSeq > sentSeq),
      FLUSHALL: probe.commands.has('flushall'),
      'a memory limit': plan.features.includes('maxmemory'),
    };
    const cause = Object.entries(causes).find(([, holds]) => holds)?.[0];
    if (cause === undefined) history.fail('joined', `nothing explains the end of request #${id}: ${stack}`);
    history.reach(`${code} in a joined process because of ${cause}`);
    return `${code === 'SKEIN_OWNER_TIMEOUT' ? 'EXECABORT' : 'UNKNOWN'} ${message}`;
  }
}
