/** Gets a snapshot from a server over the network, and verifies it. */

import type { StreamPoint } from '../../features/replication/psync-client.ts';
import { UnknownDataError } from '../../storage/files/damage.ts';
import { checkRdbFile } from '../../storage/files/rdb/rdb-check.ts';
import { type RdbSurveyed, surveyRdb, type ValueValidator } from '../../storage/files/rdb/rdb-survey.ts';
import { sizeOf } from '../../storage/files/record-survey.ts';
import { valueValidator } from '../check/file-tasks.ts';
import { openSocket } from '../cli/server-link.ts';
import type { Endpoint } from '../migrate/migrate-options.ts';
import { counted, showBar } from '../migrate/migrate-screen.ts';
import { BackupError, SyncLink } from '../transfer/sync-link.ts';
import { runInSlices } from '../transfer/verified-file.ts';
import type { InfoFields } from '../tune/server-questions.ts';
import type { ToolHost } from './tool-host.ts';

/** The default of `repl-timeout`. A master sends something at least every ten seconds. */
const SILENCE_MS = 60_000;
const MIB = 2 ** 20;

let validator: ValueValidator | undefined;

/** Returns true if INFO is from a server that takes writes. Only such a server knows that it has all of them. */
export function isMaster(info: InfoFields): boolean {
  return info.get('role') === 'master' && !info.has('master_host');
}

/** Returns true if a snapshot is older than `info`, because the server was already writing it for another replica. */
export function isOlderThan(info: InfoFields, { id, offset }: StreamPoint): boolean {
  return info.get('master_replid') === id && offset < Number(info.get('master_repl_offset'));
}

/** Connects to the source. Throws BackupError. */
export async function openSyncLink(host: ToolHost, source: Endpoint): Promise<SyncLink> {
  const socket = await openSocket(source, host.network).catch((error: Error) => {
    throw new BackupError(`The source cannot be reached: ${error.message}`);
  });
  const link = new SyncLink(socket, source.user, source.password);
  socket.setTimeout(SILENCE_MS, () => link.close('the source does not answer'));
  return link;
}

/** Receives the snapshot that the server has announced, into the new file `path`. */
export function receiveSnapshot(host: ToolHost, link: SyncLink, path: string): Promise<void> {
  let shown = -1;
  return link.receiveSnapshot(host.files, path, (bytes, total) => {
    if (Math.floor(bytes / MIB) > shown) showBar('Receiving', (shown = Math.floor(bytes / MIB)), total / MIB, 'MiB');
  });
}

/** Loads each value of an RDB file as a server would. Throws DamageError and system errors. */
export function surveySnapshot(host: ToolHost, path: string, nowMs = 0): Promise<RdbSurveyed> {
  const size = sizeOf(host.files, path);
  const validate = (validator ??= valueValidator());
  let shown = -1;
  const progress = (bytes: number): void => {
    if (Math.floor(bytes / MIB) > shown) showBar('Verifying', (shown = Math.floor(bytes / MIB)), size / MIB, 'MiB');
  };
  return runInSlices(host, surveyRdb(host.files, path, validate, { nowMs, progress }));
}

/**
 * Verifies a snapshot, and returns its number of keys. If the source has data that Skein cannot load, it verifies only
 * the checksum, passes that to `warn`, and returns null. Throws DamageError and system errors.
 */
export async function verifySnapshot(
  host: ToolHost,
  path: string,
  warn: (text: string) => void,
): Promise<number | null> {
  try {
    return (await surveySnapshot(host, path)).keys;
  } catch (error) {
    if (!(error instanceof UnknownDataError)) throw error;
    await runInSlices(host, checkRdbFile(host.files, path));
    warn(`Only the checksum of the snapshot is verified, and Skein cannot restore it: ${error.errorText}.`);
    return null;
  }
}

/** Returns a text such as "1,200 keys" for a result of `verifySnapshot`. */
export const contentText = (keys: number | null): string =>
  keys === null ? 'keys that only the source can load' : counted(keys, 'keys');
