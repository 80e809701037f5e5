/** Detects the init system that supervises the process, from the `supervised` setting and the environment. */
import type { SettingsStore } from './settings-store.ts';
import { enumWord } from './settings-table.ts';

/** Returns 'no' unless the init system has set its variable in `env`: UPSTART_JOB or NOTIFY_SOCKET. */
export function supervisorOf(
  settings: Pick<SettingsStore, 'number'>,
  env: Readonly<Record<string, string | undefined>>,
): 'upstart' | 'systemd' | 'no' {
  const wanted = enumWord('supervised', settings.number('supervised'));
  if (wanted === 'auto') return env['UPSTART_JOB'] ? 'upstart' : env['NOTIFY_SOCKET'] ? 'systemd' : 'no';
  const variable = wanted === 'upstart' ? 'UPSTART_JOB' : 'NOTIFY_SOCKET';
  return wanted !== 'no' && env[variable] ? (wanted as 'upstart' | 'systemd') : 'no';
}
