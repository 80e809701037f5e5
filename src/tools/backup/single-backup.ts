/** `skein backup FILE`: one snapshot of a server or a Raft group, or one of each master of a cluster. */

import { basename, dirname, join } from 'node:path';
import { type Files, OWNER_ONLY, readWhole, removeQuietly, replaceFile } from '../../env/files.ts';
import { type NodeLine, parseNodeLines, SLOTS, slotCount, slotOwners } from '../cli/cluster-nodes.ts';
import type { Endpoint } from '../migrate/migrate-options.ts';
import { counted } from '../migrate/migrate-screen.ts';
import { Peer } from '../migrate/peer.ts';
import { describeShrinking, keepLargerBackup, keptError, SMALLER_SUFFIX } from '../transfer/snapshot-weight.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { makeSyncedDirectory, replaceWith } from '../transfer/verified-file.ts';
import {
  contentText,
  isMaster,
  isOlderThan,
  openSyncLink,
  receiveSnapshot,
  verifySnapshot,
} from './source-snapshot.ts';
import type { ToolHost } from './tool-host.ts';

/** The file that lists the snapshots of a cluster's backup. Replacing it replaces the backup. */
export const CLUSTER_FILE = 'cluster.json';
const ADVICE_TO_REPLACE = 'run the command again with --replace';
const RETRY_MS = 1000;
const MASTER_FILE = /^slot-\d+-[0-9a-f]{8}\.rdb$/;

/** A master in CLUSTER_FILE. `slots` has the first and the last slot of each range. */
export interface MasterBackup {
  readonly file: string;
  readonly node: string;
  readonly slots: NodeLine['ranges'];
}

/** Returns the path of the file with the users of a Raft group whose backup is `path`. */
export const usersFileOf = (path: string): string => `${path}.acl`;

/**
 * Writes a backup to the absolute `path`. Only with `replaces` does it replace a far larger one. Throws BackupError,
 * MigrateError, DamageError and system errors.
 */
export async function backUp(host: ToolHost, source: Peer, path: string, replaces: boolean): Promise<void> {
  if (host.files.realDirectory(dirname(path)) === null) throw new BackupError(`${dirname(path)} is not a directory.`);
  if (!source.isRaft && source.facts.get('cluster_enabled') === '1' && (await isSharded(source)))
    return backUpCluster(host, source, path, replaces);
  const content = await replaceWith(host, path, async (temporary) => {
    const keys = await download(host, source.endpoint, temporary);
    if (!replaces) await keepLargerBackup(host, path, temporary, ADVICE_TO_REPLACE);
    if (source.isRaft) await saveUsers(host, source, usersFileOf(path));
    return keys;
  });
  host.say(`Wrote ${content} to ${path}${source.isRaft ? `, and the users to ${usersFileOf(path)}` : ''}.`);
}

/** Returns false for one Skein server that presents its workers as nodes (`cluster-ports`). */
async function isSharded(source: Peer): Promise<boolean> {
  return !source.isSkein || (await source.setting('cluster-ports')) !== 'yes';
}

async function download(host: ToolHost, source: Endpoint, path: string): Promise<string> {
  const info = await withPeer(host, source, async ({ facts }) => facts);
  if (!isMaster(info)) host.say('WARNING: The source is a replica, so the backup may lack the latest writes.');
  for (; ; await host.pause(RETRY_MS)) {
    const link = await openSyncLink(host, source);
    try {
      if (isOlderThan(info, await link.requestSnapshot())) continue;
      await receiveSnapshot(host, link, path);
    } finally {
      link.close();
    }
    return contentText(await verifySnapshot(host, path, (text) => host.say(`WARNING: ${text}`)));
  }
}

/** Uses a new connection, because the first may have timed out during the transfer. */
async function saveUsers(host: ToolHost, source: Peer, path: string): Promise<void> {
  const { items } = await withPeer(host, source.endpoint, (peer) => peer.ask('ACL', 'LIST'));
  const content = Buffer.from(items.map(({ text }) => `${text}\n`).join(''), 'latin1');
  replaceFile(host.files, dirname(path), basename(path), content, OWNER_ONLY);
}

async function withPeer<Result>(
  host: ToolHost,
  endpoint: Endpoint,
  use: (peer: Peer) => Promise<Result>,
): Promise<Result> {
  const peer = await Peer.open('source', endpoint, [endpoint.password], host);
  return use(peer).finally(() => peer.close());
}

// ---- a cluster

async function backUpCluster(host: ToolHost, source: Peer, directory: string, replaces: boolean): Promise<void> {
  if (host.files.exists(directory) && host.files.realDirectory(directory) === null)
    throw new BackupError(`The backup of a cluster is a directory, but ${directory} is a file.`);
  const masters = (await nodesOf(source)).filter(({ ranges }) => ranges.length > 0);
  const endpointOf = (node: NodeLine): Endpoint =>
    node.flags.includes('myself')
      ? source.endpoint
      : { ...source.endpoint, host: node.host, port: node.port, socket: '' };
  const checkSlots = () => Promise.all(masters.map((master) => stableEpochOf(host, endpointOf(master), masters)));
  const missing = SLOTS - masters.reduce((sum, master) => sum + slotCount(master), 0);
  if (missing > 0) throw new BackupError(`The cluster has no master for ${counted(missing, 'slots')}.`);
  const epochs = await checkSlots();
  makeSyncedDirectory(host.files, directory);
  const run = host.random.hex(4);
  const backups = masters.map(({ id, ranges }) => ({
    file: `slot-${ranges[0][0]}-${run}.rdb`,
    node: id,
    slots: ranges,
  }));
  try {
    for (const [i, { file }] of backups.entries()) {
      const path = join(directory, file);
      host.say(
        `Wrote ${await replaceWith(host, path, (temporary) => download(host, endpointOf(masters[i]), temporary))} to ${path}.`,
      );
    }
    if (String(await checkSlots()) !== String(epochs)) throw movedError();
  } catch (error) {
    for (const { file } of backups) removeQuietly(host.files, join(directory, file));
    throw error;
  }
  const shrinking = replaces ? null : await describeClusterShrinking(host, directory, backups);
  if (shrinking !== null) {
    // A subdirectory is on the same file system, even if `directory` is a mount point.
    const smaller = join(directory, SMALLER_SUFFIX.slice(1));
    host.files.makeDirectory(smaller);
    for (const { file } of backups) host.files.rename(join(directory, file), join(smaller, file));
    listMasters(host, smaller, backups);
    throw keptError(shrinking, smaller, ADVICE_TO_REPLACE);
  }
  listMasters(host, directory, backups);
  host.say(`Wrote the slots to ${join(directory, CLUSTER_FILE)}. Each master's snapshot is from a different time.`);
}

/** Makes these files the backup in `directory`, and removes those of earlier runs. */
function listMasters(host: ToolHost, directory: string, backups: readonly MasterBackup[]): void {
  replaceFile(host.files, directory, CLUSTER_FILE, Buffer.from(`${JSON.stringify({ masters: backups }, null, 2)}\n`));
  for (const name of host.files.list(directory))
    if (MASTER_FILE.test(name) && !backups.some(({ file }) => file === name)) host.files.remove(join(directory, name));
}

/** Compares each master whose slots have not changed by itself, because it alone may have lost its data. */
async function describeClusterShrinking(
  host: ToolHost,
  directory: string,
  fresh: readonly MasterBackup[],
): Promise<string | null> {
  if (!host.files.exists(join(directory, CLUSTER_FILE))) return null;
  const old = readClusterBackup(host.files, directory);
  const kept = old
    .map(({ slots }) => String(slots))
    .filter((text) => fresh.some(({ slots }) => String(slots) === text));
  const groupOf = ({ slots }: MasterBackup): number => kept.indexOf(String(slots));
  for (let group = -1; group < kept.length; group++) {
    const [before, after] = [old, fresh].map((masters) =>
      masters.filter((master) => groupOf(master) === group).map(({ file }) => join(directory, file)),
    );
    const shrinking = await describeShrinking(host, before, after);
    if (shrinking !== null) return shrinking;
  }
  return null;
}

async function nodesOf(peer: Peer): Promise<NodeLine[]> {
  return parseNodeLines((await peer.ask('CLUSTER', 'NODES')).text);
}

/**
 * Returns a master's configuration epoch, which shows a slot that has moved there and back. Throws if the master moves
 * a slot, or sees other owners than `masters`.
 */
function stableEpochOf(host: ToolHost, master: Endpoint, masters: readonly NodeLine[]): Promise<string> {
  return withPeer(host, master, async (peer) => {
    const view = await nodesOf(peer);
    const isMoving = view.some(({ migrating, importing }) => migrating.length + importing.length > 0);
    if (isMoving || slotOwners(view) !== slotOwners(masters)) throw movedError();
    return /^cluster_my_epoch:(\d+)/m.exec((await peer.ask('CLUSTER', 'INFO')).text)?.[1] ?? '';
  });
}

function movedError(): BackupError {
  return new BackupError(
    'Slots are moving or have moved, so a backup could lack keys. Try again when they are stable.',
  );
}

/** Returns the masters of the cluster backup in `directory`. Throws system errors and SyntaxError. */
export function readClusterBackup(files: Files, directory: string): MasterBackup[] {
  return JSON.parse(readWhole(files, join(directory, CLUSTER_FILE)).toString()).masters;
}
