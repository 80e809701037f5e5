/** Determines what a member needs before the shared memory is created: its identity and its group's configuration. */

import { resolve } from 'node:path';
import { settingsConflict } from '../../../config/settings-config.ts';
import type { LoadedSettings } from '../../../config/settings-parser.ts';
import { SettingsStore } from '../../../config/settings-store.ts';
import { settingByName } from '../../../config/settings-table.ts';
import type { Host } from '../../../env/host.ts';
import { Startup } from '../../../server/main/startup.ts';
import { listenTcp } from '../../../server/net/listener.ts';
import { transportOf } from '../../../server/net/outgoing/peer-transport.ts';
import { TlsSettingsError } from '../../../server/net/tls/tls-material.ts';
import { claimData, dataSetLocation } from '../../../server/persistence/data-directory.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { TOP_MANIFEST } from '../../../storage/files/data-set.ts';
import { findRedisJournal } from '../../../storage/files/redis-files.ts';
import { clientPortSetting } from '../../nodes/nodes-settings.ts';
import type { NodeId } from '../core/raft-types.ts';
import { EXCLUDED_BY_RAFT } from '../raft-settings.ts';
import { prepareNewDirectory } from '../store/file-store.ts';
import {
  candidateId,
  type GroupConfig,
  type NodeIdentity,
  newGroupKeys,
  newNodeId,
  readIdentity,
  writeIdentity,
} from '../store/node-identity.ts';
import { storeFirstUsers } from '../users/users-file.ts';
import { joinGroup, RaftStartError } from './group-join.ts';
import { rescueIfWanted } from './group-rescue.ts';
import { NodeStores } from './node-stores.ts';
import { listenOptions, ownAddress, raftPort } from './own-address.ts';
import { searchPeers } from './peer-search.ts';
import { raftDirectory } from './raft-directory.ts';
import { RaftNode } from './raft-node.ts';

/**
 * Returns the node, and the settings overridden by the values that the group has fixed. Terminates the server if it
 * cannot be a member.
 */
export async function prepareRaft(
  given: LoadedSettings,
  host: Host,
): Promise<{ loaded: LoadedSettings; raft: RaftNode }> {
  const settings = new SettingsStore(SettingsStore.create(given.values));
  const startedIn = host.currentDirectory();
  // Constructing Startup changes the working directory to `dir`, which is needed because certificate paths may be
  // relative to it.
  const startup = new Startup(settings, host, given.configFile === '');
  try {
    const raft = await findNode(given, settings, host, (text) => startup.log.line('notice', text));
    const values = new Map([...given.values, ...fixedSettings(raft.identity.group)]);
    if (!given.mentioned.has('raft-election-timeout'))
      values.set('raft-election-timeout', raft.identity.group.electionMs);
    host.enterDirectory(startedIn);
    return { loaded: { ...given, values }, raft };
  } catch (error) {
    if (error instanceof RaftStartError || error instanceof TlsSettingsError) startup.fatal(error.message);
    return startup.fail('Raft cannot start', error);
  }
}

async function findNode(
  given: LoadedSettings,
  settings: SettingsStore,
  host: Host,
  log: (text: string) => void,
): Promise<RaftNode> {
  const directory = raftDirectory(settings.path('dir'));
  const errorText =
    conflictOf(settings) ??
    claimsOf(host).takePath('raft', directory) ??
    claimData(settings, host, { hasDurabilityProvider: true });
  if (errorText !== null) throw new RaftStartError(errorText);
  // Verify the certificates and ports before this node contacts the group.
  transportOf(host.network, settings);
  await probePort(host, settings, clientPortSetting(settings), settings.number(clientPortSetting(settings)));
  await probePort(host, settings, 'raft-port', raftPort(settings));
  const stored = readIdentity(host.files, directory);
  if (stored !== null) {
    checkCompatibility(given, stored.group);
    return new RaftNode(host, directory, await rescueIfWanted(host, directory, stored, settings, log), null);
  }
  if (settings.text('raft-rescue') !== '') throw new RaftStartError(`raft-rescue finds no member in ${directory}`);
  const founds = settings.text('raft-join') === '';
  if (!founds) refuseOldData(host, settings);
  prepareNewDirectory(host.files, directory);
  storeFirstUsers(host.files, directory, undefined);
  // Restrict the directory to its owner, because the identity file contains the group secret.
  host.files.changeMode(directory, 0o700);
  if (settings.text('raft-peers') !== '') return findAmongPeers(given, settings, host, directory, log);
  if (founds) {
    const node = newNodeId(host.random);
    const nodes = [{ id: node, ...ownAddress(settings), isVoter: true }];
    return new RaftNode(host, directory, newIdentity(host, settings, node), { nodes });
  }
  const { users, ...joined } = await joinGroup(host, settings, (group) => checkCompatibility(given, group), log);
  const identity = { ...joined, salt: host.random.uint32() };
  storeFirstUsers(host.files, directory, users);
  writeIdentity(host.files, directory, identity);
  return new RaftNode(host, directory, identity, null);
}

async function findAmongPeers(
  given: LoadedSettings,
  settings: SettingsStore,
  host: Host,
  directory: string,
  log: (text: string) => void,
): Promise<RaftNode> {
  const node = candidateId(host, directory);
  const data = findOldData(host, settings);
  const check = (group: GroupConfig) => checkCompatibility(given, group);
  const result = await searchPeers({ host, settings, node, hasData: data !== undefined, check, log });
  if (result.kind === 'found') return new RaftNode(host, directory, newIdentity(host, settings, node), result.members);
  if (result.kind === 'refuse-data')
    throw new RaftStartError(
      `A node that joins gets the data of its group, but there is other data: ${data}. Move it away. ` +
        'A new group takes only the data of the first entry of raft-peers.',
    );
  const identity = { group: result.group, node, salt: host.random.uint32() };
  storeFirstUsers(host.files, directory, result.users);
  if (result.firstMembers) await new NodeStores(host, directory, identity, settings).found(result.firstMembers, null);
  else writeIdentity(host.files, directory, identity);
  return new RaftNode(host, directory, identity, null);
}

function conflictOf(settings: SettingsStore): string | null {
  if (settings.flag('cluster-enabled'))
    return 'The settings raft and cluster-enabled exclude each other. For cluster clients, set raft-redirect moved.';
  const excluded = EXCLUDED_BY_RAFT.find((name) => settings.value(name) !== settingByName(name)?.defaultValue);
  if (excluded !== undefined) return `The settings raft and ${excluded} exclude each other`;
  if (settings.text('raft-peers') !== '' && settings.text('raft-join') !== '')
    return 'The settings raft-peers and raft-join exclude each other';
  const conflict = settingsConflict(settings);
  if (conflict !== null) return conflict;
  return raftPort(settings) > 65535 ? 'The port is too high for the default of raft-port. Set raft-port.' : null;
}

async function probePort(host: Host, settings: SettingsStore, name: string, port: number): Promise<void> {
  try {
    for (const server of await listenTcp(
      host,
      listenOptions(settings, port),
      (socket) => socket.destroy(),
      () => {},
    ))
      server.close();
  } catch (error) {
    const { message } = error as Error;
    throw new RaftStartError(`Failed listening on port ${port}: ${message}. Choose another port with --${name}.`);
  }
}

function findOldData(host: Host, settings: SettingsStore): string | undefined {
  const location = dataSetLocation(settings, host);
  const paths = [`${location.directory}/${TOP_MANIFEST}`, resolve(location.parent, settings.path('dbfilename'))];
  return paths.find((path) => host.files.exists(path)) ?? findRedisJournal(location)?.what;
}

function refuseOldData(host: Host, settings: SettingsStore): void {
  const found = findOldData(host, settings);
  if (found === undefined) return;
  throw new RaftStartError(
    `A node that joins gets the data of its group, but there is other data: ${found}. Choose another dir, or move it away. ` +
      'To make a new group with this data, use --raft yes in place of --raft-join.',
  );
}

/** Creates the identity of a founder. The number of shards may still be 0: `RaftNode.start` fills it in. */
function newIdentity(host: Host, settings: SettingsStore, node: NodeId): NodeIdentity {
  const group: GroupConfig = {
    ...newGroupKeys(host.random),
    hashKey: [host.random.uint32() | 0, host.random.uint32() | 0],
    shards: settings.number('shards'),
    databases: settings.number('databases'),
    electionMs: settings.number('raft-election-timeout'),
    rules: settings.text('durability-rule'),
  };
  return { group, node, salt: host.random.uint32() };
}

function fixedSettings({ shards, databases, rules = '' }: GroupConfig) {
  return [
    ['shards', shards],
    ['databases', databases],
    ['durability-rule', rules],
  ] as const;
}

/**
 * Throws RaftStartError if a setting conflicts with the group's value. Settings left at their defaults take the group's
 * value.
 */
function checkCompatibility({ values }: LoadedSettings, group: GroupConfig): void {
  for (const [name, fixed] of fixedSettings(group)) {
    const value = values.get(name);
    if (value !== fixed && value !== settingByName(name)!.defaultValue)
      throw new RaftStartError(
        `The group was created with ${name} ${fixed || '""'}, but the setting says ${value}. Remove the setting.`,
      );
  }
}
