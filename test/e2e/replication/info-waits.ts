/** Reads replication state from INFO. The waits poll slowly enough not to disturb the servers. */
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';

export const TIMEOUT_MS = 60_000;
const POLL_MS = 20;

export function eventually(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  return waitUntil(what, condition, TIMEOUT_MS, POLL_MS);
}

export async function shows(client: RespClient, pattern: RegExp): Promise<boolean> {
  return pattern.test(String(await client.must('INFO', 'replication', 'persistence')));
}

export function untilShown(client: RespClient, pattern: RegExp): Promise<void> {
  return eventually(`INFO shows ${pattern}`, () => shows(client, pattern));
}

/** Waits until the replicas have applied the master's stream. Unlike WAIT, it also works for one that omits writes. */
export async function untilApplied(master: RespClient, ...replicas: RespClient[]): Promise<void> {
  const offsetOf = async (client: RespClient): Promise<number> =>
    Number(/master_repl_offset:(\d+)/.exec(String(await client.must('INFO', 'replication')))![1]);
  const end = await offsetOf(master);
  for (const replica of replicas)
    await waitUntil('the replica has applied the stream', async () => (await offsetOf(replica)) >= end, TIMEOUT_MS, 2);
}

export async function haveSameDigest(a: RespClient, b: RespClient): Promise<boolean> {
  const [first, second] = await Promise.all([a.call('DEBUG', 'DIGEST'), b.call('DEBUG', 'DIGEST')]);
  return typeof first === 'string' && first === second;
}
