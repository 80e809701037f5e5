/**
 * Readiness checks: the reasons why this server currently cannot serve clients. `/readyz`, INFO health, the metrics and
 * `skein health` all report this list. A feature adds checks through the `health` member of its declarations.
 */
import { BUSY_BITS, STATE } from '../../storage/shard/shared-memory.ts';
import type { InfoFields } from './info-fields.ts';
import type { InfoSource } from './info-source.ts';

/** One condition in which the server is not ready. Several checks may have the same reason. */
export interface HealthCheck {
  /** An identifier of lower-case words with hyphens. It must never change, because alert rules depend on it. */
  readonly reason: string;
  /**
   * A one-line explanation for the operator. It must be a constant string, because `/readyz` shows it without
   * authentication.
   */
  readonly text: string;
  /** Returns true while the condition holds. It runs on any worker, also while the data loads, and must not wait. */
  holds(source: InfoSource): boolean;
}

/** A server's health checks, and the server state that the core's checks read. */
export interface HealthSource {
  readonly checks: readonly HealthCheck[];
  /** Returns the current bits of STATE. */
  stateBits(): number;
  /** Returns true from the shutdown request until the process exits or the shutdown is cancelled. */
  isStopping(): boolean;
  /** Returns true if the journal's last error was a lack of space. */
  isDiskFull(): boolean;
  isStuck(): boolean;
  stopsWritesAfterFailedSave(): boolean;
}

function hasBits({ health }: InfoSource, bits: number): boolean {
  return (health.stateBits() & bits) !== 0;
}

/**
 * The core's health checks. A server at maxmemory or at its container's memory limit counts as ready, because clients
 * must still reach it to read and delete keys.
 */
export const CORE_HEALTH: readonly HealthCheck[] = [
  { reason: 'loading', text: 'The server is loading its data.', holds: (source) => source.loading },
  { reason: 'shutting-down', text: 'The server is shutting down.', holds: ({ health }) => health.isStopping() },
  {
    reason: 'disk-full',
    text: 'The disk that holds the AOF is full, so writes are refused.',
    holds: (source) => source.diskBroken() && source.health.isDiskFull(),
  },
  {
    reason: 'disk-failed',
    text: 'The AOF cannot be written or synced, so writes are refused.',
    holds: (source) => source.diskBroken() && !source.health.isDiskFull(),
  },
  {
    reason: 'save-failed',
    text: 'The last snapshot has failed, so writes are refused.',
    holds: (source) => hasBits(source, STATE.saveFailed) && source.health.stopsWritesAfterFailedSave(),
  },
  {
    reason: 'busy-script',
    text: 'A script has run for longer than busy-reply-threshold, so commands get BUSY.',
    holds: (source) => hasBits(source, BUSY_BITS),
  },
  {
    reason: 'stuck',
    text: 'A thread has kept clients waiting for several seconds.',
    holds: ({ health }) => health.isStuck(),
  },
];

/** Returns the checks that hold now, the first one for each reason. The list is empty if the server is ready. */
export function failedChecks(source: InfoSource): HealthCheck[] {
  const failed: HealthCheck[] = [];
  for (const check of source.health.checks)
    if (!failed.some(({ reason }) => reason === check.reason) && check.holds(source)) failed.push(check);
  return failed;
}

/** Writes INFO health. */
export function healthSection(source: InfoSource, fields: InfoFields): void {
  const failed = failedChecks(source);
  fields.add('ready', +(failed.length === 0));
  fields.add('not_ready_reasons', failed.map(({ reason }) => reason).join());
  for (const { reason, text } of failed) fields.add(`not_ready_${reason.replaceAll('-', '_')}`, text);
}
