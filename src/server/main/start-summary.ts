/** The startup log lines that state the listening addresses, the data directory and the durability guarantee. */
import type { AddressInfo } from 'node:net';
import { FEATURE_PORTS, type PortKind } from '../../config/listeners.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import { addressText } from '../../env/addresses.ts';
import { hasNoDirectory } from '../persistence/data-directory.ts';

const FSYNC: Readonly<Record<string, string>> = {
  always: 'a reply waits until its write is on stable storage',
  everysec: 'a power failure can lose the last second',
  no: 'the system decides when writes reach stable storage',
};

/**
 * Returns the startup summary lines. `addressesOf` returns the open listening addresses of a port kind.
 * `providerDurability` is `DurabilityProvider.durability`, if Raft is on.
 */
export function startSummary(
  settings: SettingsStore,
  addressesOf: (kind: PortKind) => readonly AddressInfo[],
  providerDurability: string | undefined,
): string[] {
  const socket = settings.path('unixsocket');
  const sockets = [
    ...addressesOf('tcp').map(({ address, port }) => addressText(address, port)),
    ...addressesOf('tls').map(({ address, port }) => `${addressText(address, port)} (TLS)`),
    ...(socket === '' ? [] : [socket]),
  ];
  return [
    `Listening on ${sockets.join(', ') || 'no port for Redis clients'}`,
    `Data directory: ${hasNoDirectory(settings) ? 'none (in memory)' : settings.path('dir')}`,
    `Durability: ${providerDurability ?? durability(settings)}`,
    ...FEATURE_PORTS.map((port) => port.startLine(addressesOf(port.name), port.authSetting(settings) !== null)),
  ];
}

function durability(settings: SettingsStore): string {
  if (hasNoDirectory(settings)) return 'none; set the option dir to persist the data';
  if (!settings.flag('appendonly'))
    return settings.text('save') === ''
      ? 'appendonly no, and no save points: a restart loses all writes since the last SAVE'
      : 'appendonly no: a crash loses all writes since the last snapshot';
  const policy = enumWord('appendfsync', settings.number('appendfsync'));
  const exceptions = (['durability-rule', 'shard-appendfsync'] as const).filter((name) => settings.text(name) !== '');
  const unless = exceptions.length === 0 ? '' : `, except as set by ${exceptions.join(' and ')}`;
  return `appendfsync ${policy}: ${FSYNC[policy]}${unless}`;
}
