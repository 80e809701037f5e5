import { redirectsByMoved } from './settings-raft.ts';
import type { SettingsStore } from './settings-store.ts';

/** Returns true if clients can get MOVED, so INFO and HELLO call the server a cluster. */
export function sendsRedirects(settings: SettingsStore): boolean {
  return settings.flag('cluster-enabled') || redirectsByMoved(settings);
}
