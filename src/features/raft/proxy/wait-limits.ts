/** How long a command waits for a leader, or for the outcome of a request whose leader was lost (`raft-wait`). */
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { redirectsByMoved } from '../raft-settings.ts';

const DEFAULT_WAIT_MS = 3000;

/** Returns the limit in ms for a client that reacts to an error by asking another member. */
export function boundedWaitMs(settings: SettingsStore): number {
  const ms = settings.number('raft-wait');
  return ms < 0 ? DEFAULT_WAIT_MS : ms;
}

/**
 * Returns the limit in ms for a client's data commands. By default only cluster and HTTP clients have a limit. Other
 * clients do not know CLUSTERDOWN, which makes queue workers exit, and a disconnect would make them repeat writes.
 */
export function leaderWaitMs({ server: { settings }, peer }: Session): number {
  const isBounded = settings.number('raft-wait') >= 0 || redirectsByMoved(settings) || peer?.isLocal === true;
  return isBounded ? boundedWaitMs(settings) : Number.POSITIVE_INFINITY;
}
