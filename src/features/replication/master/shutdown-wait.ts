/**
 * Before a master shuts down, it pauses writes and waits up to shutdown-timeout for running MIGRATE commands to finish
 * and for replicas to catch up. Runs on the acceptor.
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Log } from '../../../engine/stats/log.ts';
import type { Host } from '../../../env/host.ts';
import type { ClientPause } from '../../../server/main/pause-switch.ts';
import type { ReplicaStats } from '../../../storage/backlog/replica-table.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';

const POLL_MS = 2;

export interface ShutdownWaitDeps {
  readonly host: Host;
  readonly settings: SettingsStore;
  readonly log: Log;
  readonly stream: StreamLog;
  readonly clientPause: ClientPause;
}

/** The shutdown step that lets replicas catch up. Replicas that still lag when the wait ends are logged. */
export class ShutdownWait {
  private readonly deps: ShutdownWaitDeps;
  private state: 'idle' | 'waiting' | 'hurried' | 'aborted' = 'idle';

  constructor(deps: ShutdownWaitDeps) {
    this.deps = deps;
  }

  /**
   * Waits for MIGRATE and the replicas. Returns false if the shutdown was aborted. Writes stay paused until `release`.
   */
  async wait(): Promise<boolean> {
    const { host, settings, stream, clientPause } = this.deps;
    if (stream.follows || (this.online().length === 0 && !clientPause.isMovingKeys)) return true;
    this.state = 'waiting';
    stream.shutdownMs = host.clock.monotonicMs() + settings.number('shutdown-timeout') * 1000;
    const mayWait = () => this.state === 'waiting' && host.clock.monotonicMs() < stream.shutdownMs;
    await clientPause.hold(this);
    await clientPause.waitForMoves(mayWait);
    const offset = stream.headNow();
    while (mayWait() && this.lagging(offset).length > 0) {
      stream.requestFinalAck();
      await host.pause(POLL_MS);
    }
    return this.finish(offset);
  }

  private finish(offset: number): boolean {
    const { log } = this.deps;
    const isAborted = this.state === 'aborted';
    this.state = 'idle';
    if (isAborted) return false;
    const [all, lagging] = [this.online().length, this.lagging(offset)];
    for (const { ip, port, acked } of lagging)
      log.line('warning', `Lagging replica ${ip}:${port} reported offset ${offset - acked} behind master`);
    log.line('notice', `${all - lagging.length} of ${all} replicas are in sync when shutting down.`);
    return true;
  }

  private online(): ReplicaStats[] {
    return this.deps.stream.replicas.all().filter(({ isOnline }) => isOnline);
  }

  private lagging(offset: number): ReplicaStats[] {
    return this.online().filter(({ acked }) => acked < offset);
  }

  /**
   * Ends the wait early, either to shut down immediately (`hurried`) or to cancel the shutdown (`aborted`). Returns
   * false if no wait is in progress.
   */
  interrupt(how: 'hurried' | 'aborted'): boolean {
    if (this.state !== 'waiting') return false;
    this.state = how;
    return true;
  }

  /** Resumes writes, because the shutdown was cancelled. */
  release(): void {
    this.deps.stream.shutdownMs = 0;
    this.deps.clientPause.release(this);
  }
}
