/** `skein cli --dir` for a directory on which no server runs: the CLI serves it itself while it works. */
import { join, resolve } from 'node:path';
import { startInThisThread } from '../../embedded/embedded-server.ts';
import { lockOwnership, missingPermission } from '../../embedded/join/ipc-path.ts';
import type { BackgroundEvents } from '../../embedded/join/owner/ipc-server.ts';
import { startError } from '../../embedded/start-checks.ts';
import { systemFiles } from '../../env/files.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { LinkError } from './server-link.ts';

const JOURNAL = 'appendonlydir';

/**
 * Returns why the CLI must not serve the directory, or null. It does not know the server's settings, so it opens only
 * what the defaults would have written. In any other directory its writes could be lost, or prevent the next start.
 */
function obstacleIn(dir: string): string | null {
  const denial = missingPermission({ dir, name: JOURNAL });
  if (denial !== null) return denial;
  const has = (...names: string[]): boolean => systemFiles.exists(join(dir, ...names));
  if (has('raft', 'identity')) return "it is a Raft member's directory";
  if (has('nodes.conf')) return "it is a cluster node's directory";
  if (!has(JOURNAL, TOP_MANIFEST)) return `it has no ${JOURNAL} that Skein has written`;
  return has(JOURNAL, 'shard-0', 'appendonly.aof.manifest') ? null : 'its AOF lacks the default appendfilename';
}

/** Keeps the server for other tools that have connected, but not if an application wants the directory. */
class Visitors implements BackgroundEvents {
  readonly givesWay = true;
  readonly replaced = Promise.withResolvers<void>();
  private onGone: (() => void) | null = null;
  private present = 0;

  onPresence(count: number): void {
    this.present = count;
    if (count === 0) this.onGone?.();
  }

  onIdleTimeout(): void {}

  onReplace(): void {
    this.replaced.resolve();
  }

  untilGone(): Promise<void> {
    return new Promise((resolve) => (this.present === 0 ? resolve() : (this.onGone = resolve)));
  }
}

/**
 * Loads the directory's AOF, and runs `use`. Resolves with null if another process has locked the directory first.
 * Rejects with a LinkError if the server fails.
 */
export async function whileServing(given: string, use: () => Promise<number>): Promise<number | null> {
  const location = { dir: resolve(given), name: JOURNAL };
  const failure = (context: string) => (error: unknown) => {
    throw new LinkError(`${given}: ${context}${(startError(error) as Error).message}`);
  };
  const obstacle = await Promise.try(obstacleIn, location.dir).catch(failure(''));
  if (obstacle !== null)
    throw new LinkError(`No server can be joined on ${given}, and skein cli cannot open it: ${obstacle}.`);
  const lock = await Promise.try(lockOwnership, location).catch(failure(''));
  if (lock === null) return null;
  const visitors = new Visitors();
  // Passing `inherited` skips the rewrite at startup, which would make every look at the data slow.
  const own = { location, inherited: [], isPortClosed: false, background: visitors };
  const server = await startInThisThread({ dir: location.dir, port: false }, own)
    .catch((error) => {
      lock.release();
      throw error;
    })
    .catch(failure('skein cli knows only the default settings, so start its server before you repair anything. '));
  const using = use();
  const isOver = Promise.allSettled([using]).then(() => visitors.untilGone());
  await Promise.race([isOver, visitors.replaced.promise, server.closed.catch(() => {})]);
  await Promise.all([server.close(), server.closed])
    .finally(() => lock.release())
    .catch(failure(''));
  return using;
}
