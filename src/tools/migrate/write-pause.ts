/**
 * Pauses writes at the source during the handover (CLIENT PAUSE WRITE), and verifies that none ran. The pause is a
 * short lease that is renewed periodically, so the source resumes automatically if this tool dies.
 */
import { MigrateError, type Peer } from './peer.ts';

const LEASE_MS = 10_000;
const RENEWAL_MS = 1000;
/**
 * How long the source stays paused after the handover. Any write to it would be lost, so the operator needs time to
 * redirect the clients.
 */
export const FINAL_PAUSE_HOURS = 24;

/**
 * The source's write command counts, serialized for comparison. `certain` covers the non-blocking commands, and also
 * the server's role or Raft term.
 */
interface Activity {
  readonly certain: string;
  /** The counts of blocking write commands. They can also increase during a pause, when a blocked command times out. */
  readonly blocking: string;
}

/** The subset of Peer that WritePause needs. */
type Source = Pick<Peer, 'ask' | 'info' | 'isRaft'>;

/** One write pause. `begin` starts the renewal timer, so the caller must later call `keep` or `end`. */
export class WritePause {
  /** A dedicated connection, so that a renewal never queues after another command. */
  private readonly source: Source;
  private readonly pauses: boolean;
  private timer: NodeJS.Timeout | undefined;
  private renewal: Promise<unknown> = Promise.resolve();
  private before: Activity = { certain: '', blocking: '' };
  /**
   * The Unix time in ms until which the source is certainly paused. It uses the wall clock, because the monotonic clock
   * stops while this machine is suspended.
   */
  private leaseEndMs = Number.POSITIVE_INFINITY;
  private hasLapsed = false;

  /**
   * If `pauses` is false (--no-pause), the operator has stopped the writers, and this class only verifies that no write
   * ran.
   */
  constructor(source: Source, pauses: boolean) {
    this.source = source;
    this.pauses = pauses;
  }

  async begin(): Promise<void> {
    await this.pauseFor(LEASE_MS);
    this.before = await this.activity();
    this.timer = setInterval(() => {
      // Ignore a failed renewal. It matters only if a write follows, which `verify` detects.
      this.renewal = this.renewal.then(() => this.pauseFor(LEASE_MS)).catch(() => {});
    }, RENEWAL_MS);
  }

  /** Throws if the source may have changed since `begin`. */
  async verify(): Promise<void> {
    const check = this.renewal.then(() => this.activity());
    // Make later renewals wait for this check, because commands on the connection must not overlap. The error is
    // reported through `check`.
    this.renewal = check.catch(() => {});
    const { certain, blocking } = await check;
    const wasPaused = this.pauses && !this.hasLapsed && Date.now() < this.leaseEndMs;
    if (certain !== this.before.certain || (!wasPaused && blocking !== this.before.blocking))
      throw new MigrateError('The source accepted writes during the hand-over, or its role changed.');
  }

  /** Extends the pause to FINAL_PAUSE_HOURS, then runs `verify`. */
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
    // This tool's own commands would appear in commandstats, so an empty result means that the server does not count
    // commands.
    if (calls.size === 0)
      throw new MigrateError(
        'The source does not count its commands (INFO commandstats), so the absence of writes cannot be verified.',
      );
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
 * Returns true if, at the time of connecting, the server's remaining pause was longer than a lease, as it is after a
 * handover. Returns false for servers that do not report the pause.
 */
export function seemsHandedOver({ facts }: Peer): boolean {
  return Number(facts.get('paused_timeout_milliseconds')) > LEASE_MS;
}

/** Returns how often each command has run. Those that never have are left out. */
export async function callsByCommand(peer: Source): Promise<Map<string, number>> {
  const lines = (await peer.ask('INFO', 'commandstats')).text.matchAll(/^cmdstat_(\S+?):calls=([1-9]\d*)/gm);
  return new Map(Array.from(lines, ([, name, calls]) => [name, Number(calls)]));
}
