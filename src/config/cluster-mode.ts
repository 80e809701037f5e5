import { redirectsByMoved } from './settings-raft.ts';
import type { SettingsStore } from './settings-store.ts';

/** Clients can get MOVED, so INFO and HELLO call the server a cluster. */
export function sendsRedirects(settings: SettingsStore): boolean {
  return settings.flag('cluster-enabled') || redirectsByMoved(settings);
}
