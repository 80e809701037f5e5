/**
 * Logs threads that hold latches for long, and the command that they run. Nothing else happens to a long command:
 * others wait for it, as in Redis.
 */
import { LatchWatch, type LongHold } from '../../../native-free-shm/sync/latch-watch.ts';
import type { CommandTable } from '../../engine/api/command.ts';
import type { Host } from '../../env/host.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER, type SharedMemory } from '../../storage/shard/shared-memory.ts';

const FIRST_REPORT_MS = 5000;
const UNKNOWN = 'a command';

/** Looks at the latches each time `tick` is called, and takes none. A hold is first logged after FIRST_REPORT_MS. */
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
