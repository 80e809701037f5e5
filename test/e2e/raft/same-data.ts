/** Compares the in-memory data of the nodes in a group. */
import { ReplyError } from '../../support/reply-reader.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { ask, type RaftGroup } from './raft-group.ts';

/** Returns a digest of the node's data, or null while the node cannot compute it. */
export async function dataOf(node: ServerProcess): Promise<string | null> {
  const [digest, memory] = await Promise.all([ask(node, 'DEBUG', 'DIGEST'), ask(node, 'INFO', 'memory')]);
  return digest instanceof ReplyError ? null : `${digest} ${/number_of_libraries:\d+/.exec(String(memory))![0]}`;
}

export function untilSameData(group: RaftGroup, what = ''): Promise<void> {
  return group.until(`equal digests ${what}`, async () => {
    const all = await Promise.all(group.running.map(dataOf));
    return all.every((data) => data !== null && data === all[0]);
  });
}
