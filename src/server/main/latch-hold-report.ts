/**
 * Logs threads that hold latches for a long time, together with the command that they run. A long command is not
 * interrupted: other commands wait for it, as in Redis.
 */
import { LatchWatch, type LongHold } from '../../../native-free-shm/sync/latch-watch.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import type { Host } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER, type SharedMemory } from '../../storage/shard/shared-memory.ts';

const FIRST_REPORT_MS = 5000;
const UNKNOWN = 'a command';

/**
 * Inspects the latches on each `tick`, without acquiring any. A latch acquisition is first logged after it has lasted
 * FIRST_REPORT_MS.
 */
export class LatchHoldReport {
  private readonly host: Host;
  private readonly commands: CommandTable;
  private readonly access: ShardAccess;
  private readonly workers: number;
  private readonly watch: LatchWatch;
  private readonly log: (text: string) => void;

  constructor(
    host: Host,
    commands: CommandTable,
    access: ShardAccess,
    shared: Pick<SharedMemory, 'maxWorkers'>,
    log: (text: string) => void,
  ) {
    this.host = host;
    this.commands = commands;
    this.access = access;
    this.workers = shared.maxWorkers;
    this.watch = new LatchWatch(access.latches, access.heartbeats, FIRST_REPORT_MS);
    this.log = log;
  }

  tick(): void {
    const hold = this.watch.check(this.host.clock.uptimeMs());
    if (hold !== null) this.report(hold, this.access.heartbeats.taskWord(hold.thread)[0]);
  }

  private report({ thread, latches, ms }: LongHold, task: number): void {
    const worker = thread - FIRST_WORKER;
    const who = worker >= 0 && worker < this.workers ? `Worker ${worker}` : `Thread ${thread}`;
    const shards = `${latches.length === 1 ? 'shard' : 'shards'} ${latches.join(', ')}`;
    const what = task === 0 ? UNKNOWN : this.commands.byId[task - 1].fullName.toUpperCase().replace('|', ' ');
    this.log(`${who} has been running ${what} for ${Math.round(ms / 1000)} s; commands on ${shards} wait for it`);
  }
}
