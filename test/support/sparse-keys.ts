/** Makes a server's slabs sparse, and lets active defragmentation empty them. */
import type { RespClient } from './resp-client.ts';
import { waitUntil } from './wait-until.ts';
import { infoNumber } from './worker-churn.ts';

/** The hash tags of the keys. */
export const TAGS = ['a', 'b', 'c', 'd'];
const KEYS_PER_TAG = 400;

/** Writes several slabs of keys for each tag, and deletes four out of five keys. Returns the remaining keys. */
export async function writeSparseKeys(client: RespClient, prefix: string): Promise<string[]> {
  const kept: string[] = [];
  for (const tag of TAGS) {
    const keys = Array.from({ length: KEYS_PER_TAG }, (_, n) => `${prefix}{${tag}}${n}`);
    await client.must('MSET', ...keys.flatMap((key) => [key, key.padEnd(600)]));
    await client.must('DEL', ...keys.filter((_, n) => n % 5 !== 0));
    kept.push(...keys.filter((_, n) => n % 5 === 0));
  }
  return kept;
}

/**
 * Triggers active defragmentation by lowering `active-defrag-ignore-bytes`, and waits until it has moved blocks and is
 * idle again.
 */
export async function defragment(client: RespClient): Promise<void> {
  const hits = await infoNumber(client, 'active_defrag_hits');
  const hasMoved = async () => (await infoNumber(client, 'active_defrag_hits')) > hits;
  const rests = async () => (await infoNumber(client, 'active_defrag_running')) === 0;
  await client.must('CONFIG', 'SET', 'active-defrag-ignore-bytes', 1);
  await waitUntil('blocks have moved', async () => (await hasMoved()) && rests(), undefined, 50);
  await client.must('CONFIG', 'SET', 'active-defrag-ignore-bytes', '16mb');
}
