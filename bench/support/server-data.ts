/** Prepares a server for a measurement. */
import { setTimeout as sleep } from 'node:timers/promises';
import { ask, askInfo, withLink } from '../../src/tools/tune/server-questions.ts';
import { ReplyError } from '../../test/support/reply-reader.ts';
import type { Command } from '../../test/support/resp-client.ts';
import type { ServerProcess } from '../../test/support/server-process.ts';

const MAX_JOURNAL_GROWTH_BYTES = 512 << 20;
const POLL_MS = 50;

/** Sends the commands in pipelines on one connection. Throws if a reply is an error. */
export async function sendAll(server: ServerProcess, commands: Iterable<Command>, pipeline = 1000): Promise<void> {
  const client = await server.connect();
  const batch: Command[] = [];
  const flush = async (): Promise<void> => {
    const error = (await client.pipeline(batch.splice(0))).flat().find((reply) => reply instanceof ReplyError);
    if (error !== undefined) throw new Error(`the server replied with an error: ${error.message}`);
  };
  try {
    for (const command of commands) if (batch.push(command) === pipeline) await flush();
    await flush();
  } finally {
    client.close();
  }
}

/** Waits until no AOF rewrite is running or scheduled. Throws if the last one has failed. */
export function untilRewritten(server: ServerProcess): Promise<void> {
  return withLink(server, async (link) => {
    let info = await askInfo(link, 'persistence');
    while (info.get('aof_rewrite_in_progress') === '1' || info.get('aof_rewrite_scheduled') === '1') {
      await sleep(POLL_MS);
      info = await askInfo(link, 'persistence');
    }
    if (info.get('aof_last_bgrewrite_status') !== 'ok') throw new Error(`the rewrite failed:\n${server.log()}`);
  });
}

/**
 * Rewrites the AOF if it has grown large, so that a long benchmark does not fill the disk. Throws if the rewrite fails.
 */
export function compactJournal(server: ServerProcess): Promise<void> {
  return withLink(server, async (link) => {
    const info = await askInfo(link, 'persistence');
    const growth = Number(info.get('aof_current_size') ?? 0) - Number(info.get('aof_base_size') ?? 0);
    if (growth < MAX_JOURNAL_GROWTH_BYTES) return;
    await ask(link, 'BGREWRITEAOF');
    await untilRewritten(server);
  });
}
