/** The time from kill -9 of the leader until a follower acknowledges a write. */
import { TIMEOUT_MS, waitUntil } from '../../../test/support/wait-until.ts';
import { percentile } from '../../support/reply-times.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import { MEMBERS, type MeasuredGroup, type StoreClient } from './measured-group.ts';

const ATTEMPT_MS = 20;
const WRITES_BEFORE = 100;

/**
 * Retries a write until one succeeds, and returns the `performance.now()` of the first success. Each attempt uses its
 * own connection, because a write that was forwarded to the dead leader may hang for seconds.
 */
async function firstWriteMs(group: MeasuredGroup, member: number): Promise<number> {
  const clients: StoreClient[] = [];
  const times: number[] = [];
  const attempt = async () => {
    const client = await group.connect(member, 'index');
    clients.push(client);
    client.write('probe').then(() => times.push(performance.now()), client.close);
    return times.length > 0;
  };
  await waitUntil(`a write to ${group.name}`, attempt, TIMEOUT_MS, ATTEMPT_MS);
  for (const client of clients) client.close();
  return times[0];
}

async function outageMs(group: MeasuredGroup, round: number): Promise<number> {
  const leader = await group.leader();
  const follower = (leader + 1) % MEMBERS;
  const keys = Array.from({ length: WRITES_BEFORE }, (_, i) => `before:${round}:${i}`);
  const client = await group.connect(follower, 'index');
  for (const key of keys) await client.write(key);
  const killedMs = performance.now();
  await group.kill(leader);
  const backMs = await firstWriteMs(group, follower);
  for (const key of keys) await client.read(key);
  client.close();
  await group.restart(leader);
  return backMs - killedMs;
}

export async function outageTable(groups: readonly MeasuredGroup[], kills: number): Promise<string[]> {
  const lines = [tableHead([`write outage after killing the leader, ${kills} runs`, 'min ms', 'median ms', 'max ms'])];
  for (const group of groups) {
    const times: number[] = [];
    while (times.length < kills) times.push(await outageMs(group, times.length));
    lines.push(tableLine([group.name, ...[0, 0.5, 1].map((share) => percentile(times, share).toFixed(0))]));
  }
  return lines;
}
