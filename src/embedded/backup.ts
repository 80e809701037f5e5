/** `server.backup()`: asks the server for a snapshot as a replica does, so it works in every thread and process. */

import { resolve } from 'node:path';
import { checkRdbFile } from '../storage/files/rdb/rdb-check.ts';
import { keepLargerBackup } from '../tools/transfer/snapshot-weight.ts';
import { SyncLink } from '../tools/transfer/sync-link.ts';
import { systemTransferHost } from '../tools/transfer/transfer-host.ts';
import { replaceWith, runInSlices } from '../tools/transfer/verified-file.ts';
import { skeinError } from './errors.ts';
import type { SkeinServer } from './program-api.ts';

/** See `SkeinServer.backup`. */
export async function backUp(server: Pick<SkeinServer, 'connect' | 'db'>, path: string): Promise<void> {
  if (typeof path !== 'string' || path === '') throw skeinError('SKEIN_INVALID_ARGUMENT', 'path must be a file name');
  const password = Object.values((await server.db.async.call('CONFIG', 'GET', 'requirepass')) as object).at(-1);
  const host = systemTransferHost;
  // Name the user, because AUTH without one fails if ACL SETUSER has removed the password.
  const user = password.length > 0 ? 'default' : '';
  const link = new SyncLink(server.connect(), user, Buffer.from(password).toString('latin1'));
  try {
    await replaceWith(host, resolve(path), async (temporary) => {
      await link.requestSnapshot();
      await link.receiveSnapshot(host.files, temporary, () => {});
      await runInSlices(host, checkRdbFile(host.files, temporary));
      await keepLargerBackup(host, resolve(path), temporary, 'delete the earlier backup');
    });
  } catch (cause) {
    throw skeinError('SKEIN_SAVE_FAILED', `The backup has failed: ${(cause as Error).message}`, { cause });
  } finally {
    link.close();
  }
}
