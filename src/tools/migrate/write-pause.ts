/**
 * Keeps the source from taking writes during the hand-over, and proves that it took none. The pause is short and is
 * renewed, so the source serves again by itself if this program dies.
 */
import { MigrateError, type Peer } from './peer.ts';

const LEASE_MS = 10_000;
const RENEWAL_MS = 1000;
/** After the hand-over a write at the source would be lost, so it stays paused while the operator moves the clients. */
export const FINAL_PAUSE_HOURS = 24;

/** Texts that change with each write command. `certain` also changes when another member of a Raft group has led. */
interface Activity {
  readonly certain: string;
  /** A blocked command may be counted when its timeout ends, which happens during a pause, too. */
  readonly blocking: string;
}

/** What the pause needs of a connection. */
type Source = Pick<Peer, 'ask' | 'info' | 'isRaft'>;

/** One pause. `begin` starts the timer that renews it, so `keep` or `end` must follow. */
export class WritePause {
  /** A connection of its own, so that a renewal waits for no other command. */
  private readonly source: Source;
  private readonly pauses: boolean;
  private timer: NodeJS.Timeout | undefined;
  private renewal: Promise<unknown> = Promise.resolve();
  private before: Activity = { certain: '', blocking: '' };
  /**
   * The unix ms until which the source is surely paused. The monotonic clock would miss the time in which this machine
   * sleeps.
   */
  private leaseEndMs = Number.POSITIVE_INFINITY;
  private hasLapsed = false;

  /** Without `pauses` the operator has stopped the writers, and only the proof is left. */
  constructor(source: Source, pauses: boolean) {
    this.source = source;
    this.pauses = pauses;
  }

  async begin(): Promise<void> {
    await this.pauseFor(LEASE_MS);
    this.before = await this.activity();
    this.timer = setInterval(() => {
      // A renewal that fails is harmless unless a write follows, which `verify` finds.
      this.renewal = this.renewal.then(() => this.pauseFor(LEASE_MS)).catch(() => {});
    }, RENEWAL_MS);
  }

  /** Throws if the source may have changed since `begin`. */
  async verify(): Promise<void> {
    const check = this.renewal.then(() => this.activity());
    // Commands on the connection must not overlap. The caller gets the error.
    this.renewal = check.catch(() => {});
    const { certain, blocking } = await check;
    const wasPaused = this.pauses && !this.hasLapsed && Date.now() < this.leaseEndMs;
    if (certain !== this.before.certain || (!wasPaused && blocking !== this.before.blocking))
      throw new MigrateError('The source has taken writes during the hand-over, or has changed its role.');
  }

  /** Leaves the source paused. Throws like `verify`. */
  async keep(): Promise<void> {
    await this.stopRenewals();
    await this.pauseFor(FINAL_PAUSE_HOURS * 3_600_000);
    await this.verify();
  }

  /** Lets the source take writes again. */
  async end(): Promise<void> {
    await this.stopRenewals();
    if (this.pauses) await this.source.ask('CLIENT', 'UNPAUSE');
  }

  private async stopRenewals(): Promise<void> {
    clearInterval(this.timer);
    await this.renewal;
  }

  private async pauseFor(ms: number): Promise<void> {
    if (!this.pauses) return;
    const sentMs = Date.now();
    await this.source.ask('CLIENT', 'PAUSE', String(ms), 'WRITE');
    if (Date.now() >= this.leaseEndMs) this.hasLapsed = true;
    this.leaseEndMs = sentMs + ms;
  }

  private async activity(): Promise<Activity> {
    const { source } = this;
    const calls = await callsByCommand(source);
    // The commands of this program alone would be some.
    if (calls.size === 0)
      throw new MigrateError('The source does not count its commands, so nothing shows that it takes no writes.');
    const specs = (await source.ask('COMMAND', 'INFO', 'ping', ...calls.keys())).items.slice(1);
    const writes = (blocks: boolean) =>
      [...calls].filter((_, i) => {
        const flags = specs[i].items[2]?.items.map(({ text }) => text) ?? [];
        return flags.includes('write') && flags.includes('blocking') === blocks;
      });
    const role = source.isRaft
      ? (await source.info('raft')).get('raft_term')
      : (await source.info('replication')).get('role');
    return { certain: JSON.stringify([role, writes(false).sort()]), blocking: JSON.stringify(writes(true).sort()) };
  }
}

/**
 * Returns true if the server had a longer pause than a lease when it was connected, as after a hand-over. Not all
 * servers tell.
 */
export function seemsHandedOver({ facts }: Peer): boolean {
  return Number(facts.get('paused_timeout_milliseconds')) > LEASE_MS;
}

/** Returns how often each command has run. Those that never have are left out. */
export async function callsByCommand(peer: Source): Promise<Map<string, number>> {
  const lines = (await peer.ask('INFO', 'commandstats')).text.matchAll(/^cmdstat_(\S+?):calls=([1-9]\d*)/gm);
  return new Map(Array.from(lines, ([, name, calls]) => [name, Number(calls)]));
}
