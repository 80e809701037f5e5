/** `skein cli --dir` for a directory on which no server runs: the CLI serves it itself while it works. */
import { join, resolve } from 'node:path';
import type { Db } from '../../embedded/db/db-api.ts';
import { startInThisThread } from '../../embedded/embedded-server.ts';
import type { CodedError } from '../../embedded/errors.ts';
import { lockOwnership, TOOLS_ONLY } from '../../embedded/join/ipc-path.ts';
import { startError } from '../../embedded/start-checks.ts';
import { systemFiles } from '../../env/files.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { LinkError } from './server-link.ts';

const [JOURNAL, SNAPSHOT] = ['appendonlydir', 'dump.rdb'];

async function saveIfChanged(db: Db): Promise<void> {
  try {
    const info = String(await db.async.call('INFO', 'persistence'));
    if (!/^rdb_changes_since_last_save:0\r/m.test(info)) await db.async.call('SAVE');
  } catch (error) {
    // The user has sent SHUTDOWN, and decided about saving.
    if ((error as CodedError).code !== 'SKEIN_SERVER_CLOSED') throw error;
  }
}

/**
 * Loads the directory's AOF, or else its RDB file, and runs `use`. An application can join meanwhile, and takes over
 * afterwards. An RDB file is written only if its data has changed. Rejects with a LinkError if the server fails.
 */
export async function whileServing(given: string, use: () => Promise<number>): Promise<number> {
  const dir = resolve(given);
  const fail = (error: unknown): never => {
    throw new LinkError(`${given}: ${(startError(error) as Error).message}`);
  };
  const has = (...names: string[]) => Promise.try(() => systemFiles.exists(join(dir, ...names))).catch(fail);
  const appendonly = await has(JOURNAL, TOP_MANIFEST);
  // Skein would convert the AOF of Redis, which may be running there.
  if (!appendonly && ((await has(JOURNAL)) || !(await has(SNAPSHOT))))
    throw new LinkError(`No server runs on ${given}, and it has neither Skein's ${JOURNAL} nor only a ${SNAPSHOT}.`);
  const location = { dir, name: appendonly ? JOURNAL : SNAPSHOT + TOOLS_ONLY };
  const lock = await Promise.try(lockOwnership, location).catch(fail);
  if (lock === null) throw new LinkError(`${given} is in use by a server that is starting, or by an older version.`);
  try {
    // Passing `inherited` skips the rewrite at startup, which would make every look at the data slow.
    const own = { location, inherited: [], isPortClosed: false };
    const server = await startInThisThread({ dir, appendonly, port: false }, own).catch(fail);
    try {
      return await use();
    } finally {
      if (!appendonly) await saveIfChanged(server.db).catch(fail);
      await server.close().catch(fail);
    }
  } finally {
    lock.release();
  }
}
