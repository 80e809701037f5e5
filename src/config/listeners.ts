/** Derives the server's listening sockets from its settings. */
import type { AddressInfo, Socket } from 'node:net';
import type { SettingsStore } from './settings-store.ts';
import type { SettingName } from './settings-table.ts';

/** The protocol served on a port. 'tcp' and 'tls' denote RESP; features add other protocols. */
export type PortKind = string;

/** A TCP port of the server. It is open unless its setting is 0. */
export interface Port {
  readonly name: PortKind;
  /** The listener's index in INFO (`listener<number>`). Redis uses 0 to 2. */
  readonly number: number;
  readonly setting: SettingName;
  readonly bindSetting: SettingName;
  /**
   * Returns the name of the setting that controls client certificate authentication, or null if the port does not use
   * TLS.
   */
  authSetting(settings: Pick<SettingsStore, 'flag'>): SettingName | null;
}

export interface FeaturePort extends Port {
  /**
   * Rejects a connection that will not be served: sends an error response on the paused socket and closes it. `reply`
   * is the error that a Redis client would receive.
   */
  refuse(socket: Socket, reply: string): void;
  /** Returns the startup log line for this port. `addresses` is empty if the port is not open. */
  startLine(addresses: readonly AddressInfo[], isEncrypted: boolean): string;
}

const REDIS_PORTS: readonly Port[] = [
  { name: 'tcp', number: 0, setting: 'port', bindSetting: 'bind', authSetting: () => null },
  { name: 'tls', number: 2, setting: 'tls-port', bindSetting: 'bind', authSetting: () => 'tls-auth-clients' },
];

const featurePorts: FeaturePort[] = [];
/** The ports registered by features. Empty in a thread that has not loaded the feature list. */
export const FEATURE_PORTS: readonly FeaturePort[] = featurePorts;

/** Registers the port of a feature for this thread. It opens no socket. */
export function addPort(port: FeaturePort): void {
  featurePorts.push(port);
}

/** Returns all ports, open or not. The first two are `port` and `tls-port`. */
export function allPorts(): Port[] {
  return [...REDIS_PORTS, ...featurePorts];
}

export interface ListenerInfo {
  number: number;
  name: PortKind | 'unix';
  bind: string[];
  /** The port, or 0 for a Unix socket. */
  port: number;
}

/** Returns the enabled listeners (a nonzero port or a socket path is configured), ordered by listener number. */
export function listenersOf(settings: SettingsStore): ListenerInfo[] {
  const path = settings.text('unixsocket');
  const open = openPorts(settings).map(({ number, name, setting, bindSetting }) => ({
    number,
    name,
    bind: settings.text(bindSetting).split(' '),
    port: settings.number(setting),
  }));
  if (path !== '') open.push({ number: 1, name: 'unix', bind: [path], port: 0 });
  return open.sort((a, b) => a.number - b.number);
}

function openPorts(settings: SettingsStore): Port[] {
  return allPorts().filter(({ setting }) => settings.number(setting) !== 0);
}

/** Returns the `authSetting` of each open port that has TLS. */
export function authSettings(settings: SettingsStore): SettingName[] {
  return openPorts(settings).flatMap((port) => port.authSetting(settings) ?? []);
}

/** Returns true if some port for clients needs the server's certificate. */
export function servesTls(settings: SettingsStore): boolean {
  return authSettings(settings).length > 0;
}

/** Returns the port reported by INFO and the log: `port`, or `tls-port` if `port` is 0. */
export function mainPort(settings: SettingsStore): number {
  return settings.number('port') || settings.number('tls-port');
}
