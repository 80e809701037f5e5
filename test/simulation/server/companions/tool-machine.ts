/** The machine on which `skein backup` and `skein restore` run. It has its own disk, and its own faults. */
import { ServerEndedError } from '../../../../src/env/host.ts';
import { isSystemError } from '../../../../src/env/thrown.ts';
import { DamageError } from '../../../../src/storage/files/damage.ts';
import type { ToolHost } from '../../../../src/tools/backup/tool-host.ts';
import { OfflineData } from '../../../../src/tools/check/offline-data.ts';
import type { Endpoint } from '../../../../src/tools/migrate/migrate-options.ts';
import { MigrateError } from '../../../../src/tools/migrate/peer.ts';
import { BackupError } from '../../../../src/tools/transfer/sync-link.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { State } from '../oracles/values.ts';
import type { Plan } from '../plan.ts';
import type { Run } from '../run.ts';
import { PORT } from '../server.ts';
import { REPLICATION_SETTINGS } from '../topologies/replicas.ts';
import { draw } from '../workload/settings.ts';
import { type Ending, Machine, type Program, THREADS } from '../world/machine.ts';
import { MasterStates } from './master-states.ts';
import { withSettings } from './servers.ts';

const DATABASES = 16;
export const DIRECTORY = '/backup';
export const NO_THREADS: Omit<Program, 'main'> = {
  threads: {},
  pools: {},
  mayBlock: () => false,
};

/** Gives servers without replicas the settings of replication too. */
export function withReplicationSettings(plan: Plan, choice: SeededChoice): Plan {
  return plan.topology === 'replicas' ? plan : withSettings(plan, draw(choice, REPLICATION_SETTINGS));
}

export class ToolMachine {
  readonly machine: Machine;
  readonly masters: MasterStates;
  /** True once the disk has been full or has failed. */
  hadDiskError = false;
  private readonly run: Run;
  private readonly name: string;
  private fault: Promise<void> | null = null;

  constructor(run: Run, name: string, ip: string) {
    this.run = run;
    this.name = name;
    this.masters = new MasterStates(run);
    this.machine = new Machine(run.network, ip, run.plan.servers[0].traits, run.plan.seed);
    const { disk } = this.machine;
    disk.makeDirectory(DIRECTORY);
    disk.syncDirectory(disk.directory('/', 'fsync'));
  }

  /** All servers, as the options `-h` and `--also` name them. */
  get sources(): Endpoint[] {
    const all = this.run.servers.map(({ ip }) => ({
      host: ip,
      port: PORT,
      socket: '',
      tls: null,
      user: '',
      password: '',
    }));
    const first = new SeededChoice(this.run.plan.seed).between(0, all.length - 1);
    return [...all.slice(first), ...all.slice(0, first)];
  }

  /** Runs `main` as a process, and resolves with its end. As in the tools, only some errors are an exit with code 1. */
  start(main: (host: ToolHost, stop: AbortSignal) => Promise<void> | void): Promise<Ending> {
    const { run, name } = this;
    const { history } = run;
    const program: Program = {
      ...NO_THREADS,
      main: async (host, process) => {
        const { loop } = THREADS.get(run.scheduler.current!)!;
        loop.afterTask = () => this.masters.observeAll();
        const stop = new AbortController();
        host.onStopSignal(() => stop.abort());
        try {
          await main({ ...host, say: host.print, onExit: () => () => {} }, stop.signal);
          process.exit(0, '');
        } catch (error) {
          if (error instanceof ServerEndedError) return;
          const isExpected = [BackupError, MigrateError, DamageError].some((kind) => error instanceof kind);
          if (!isExpected && !isSystemError(error) && !this.hadDiskError) throw error;
          process.exit(1, (error as Error).message);
        }
      },
    };
    return new Promise((resolve) =>
      this.machine.start(program, {
        onLine: (line) => history.note(name, line, 'log'),
        onEnd: (ending) => {
          history.note(
            name,
            ending.how === 'exit' ? `exits with ${ending.code}: ${ending.cause}` : `ends: ${ending.how}`,
          );
          if (ending.how === 'exit' && /\n +at /.test(ending.cause))
            history.fail('backup', `${name} fails: ${ending.cause}`);
          run.loop.post(() => resolve(ending));
        },
      }),
    );
  }

  /** Loads an RDB file as a server would. */
  read(host: ToolHost, path: string): State {
    const data = new OfflineData({ shards: 1 }, DATABASES, false, host);
    data.loadRdb(path, { first: 0, end: 1 });
    return this.run.probe.values.readAll(data.access.spaces);
  }

  /** Begins a fault, unless one lasts. */
  injectFault(choice: SeededChoice): void {
    this.fault ??= this.applyFault(choice).then(() => void (this.fault = null));
  }

  /** Resolves when the fault is over. It spares the tool the minute after which it gives up a silent source. */
  async repaired(): Promise<void> {
    await this.fault;
    for (const endpoint of this.run.network.endpointsOf(this.machine.ip))
      if (endpoint.peer.isForgotten) endpoint.fail('ETIMEDOUT');
  }

  private async applyFault(choice: SeededChoice): Promise<void> {
    const { run, machine } = this;
    const { ip } = choice.one(run.servers);
    const losesPower = choice.chance(0.6);
    const crash = (): void => (losesPower ? machine.losePower() : machine.process?.end({ how: 'kill' }));
    const kind = choice.one([
      'crash',
      'crash',
      'crash in file I/O',
      'crash in file I/O',
      'full disk',
      'failed syncs',
      'partition',
    ]);
    run.history.note(this.name, `FAULT: ${kind}`);
    run.history.reach(`the machine of a backup has a fault: ${kind}`);
    if (kind === 'crash') return crash();
    let calls = kind === 'crash in file I/O' ? choice.between(1, 12) : Infinity;
    machine.beforeChange = () => --calls === 0 && crash();
    this.hadDiskError ||= kind === 'full disk' || kind === 'failed syncs';
    if (kind === 'full disk') machine.disk.freeBytes = choice.one([0, 100, 2000]);
    if (kind === 'failed syncs') machine.syncFailureChance = 0.5;
    if (kind === 'partition') run.network.cut(ip, machine.ip);
    await run.sleep(choice.one([100, 1000]));
    [calls, machine.disk.freeBytes, machine.syncFailureChance] = [Infinity, Infinity, 0];
    run.network.mend(ip, machine.ip);
  }
}
