/**
 * Makes Bull's client call each of its scripts. Jobs are fetched one by one, so that each run sends the same commands.
 */
import Bull, { type Job, type Queue } from 'bull';

/** These methods are missing from the package's own types. */
interface Hidden {
  takeLock(): Promise<unknown>;
  extendLock(duration: number): Promise<unknown>;
  releaseLock(): Promise<unknown>;
  moveToDelayed(timestamp: number, ignoreLock: boolean): Promise<unknown>;
}
const hidden = (job: Job) => job as unknown as Hidden;

async function next(queue: Queue): Promise<Job> {
  const job = await queue.getNextJob();
  if (!job) throw new Error('there is no job');
  return job;
}

async function jobs(queue: Queue): Promise<void> {
  await queue.add('plain', { text: 'ä "x"', n: 1.5 }, { removeOnComplete: 5 });
  await queue.add('fails', {}, { attempts: 3, backoff: 60_000 });
  await queue.add('last', {}, { lifo: true });
  await queue.add({}, { delay: 3_600_000, jobId: 'late' });
  for (const priority of [3, 1, 2, 1]) await queue.add('urgent', {}, { priority, attempts: 2 });
  for (const _ of [1, 2]) await queue.add('once', {}, { debounce: { id: 'same', ttl: 60_000 } });
  await queue.addBulk([1, 2, 3].map((n) => ({ name: 'bulk', data: { n } })));
  await queue.getCountsPerPriority([1, 2, 3]);
  await queue.getJobCounts();

  const first = await next(queue);
  await first.progress({ done: 40 });
  await first.update({ changed: true });
  for (const row of ['one', 'two']) await first.log(row);
  await hidden(first).extendLock(30_000);
  await first.moveToCompleted('done', false, true);
  await first.finished();
  for (const _ of [1, 2, 3]) await (await next(queue)).moveToFailed({ message: 'no luck' });
  const held = await next(queue);
  await hidden(held).releaseLock();
  await hidden(held).takeLock();
  await hidden(held).moveToDelayed(Date.now() + 900_000, false);

  const late = (await queue.getJob('late'))!;
  await late.getState();
  await late.isWaiting();
  await late.promote();
  for (const job of await queue.getFailed()) await job.retry();
  await (await next(queue)).moveToFailed({ message: 'never' });
}

type Scripts = Record<string, (...args: unknown[]) => Promise<unknown>>;

async function upkeep(queue: Queue, scripts: Scripts): Promise<void> {
  await queue.pause();
  await queue.resume();
  await scripts['retryJobs'](queue, 10);
  await scripts['updateDelaySet'](queue, Date.now() + 7_200_000);
  await scripts['moveUnlockedJobsToWait'](queue);
  await scripts['isJobInList'](queue.client, queue.toKey('wait'), 'late');
  await queue.add('tick', {}, { repeat: { every: 3_600_000 } });
  await queue.removeRepeatable('tick', { every: 3_600_000 });
  await queue.clean(0, 'completed');
  await queue.clean(0, 'wait', 2);
  await (await queue.add('goes', {})).remove();
  await queue.obliterate({ force: true });
}

export async function useBull(port: number, scripts: Scripts): Promise<void> {
  const queue = new Bull('jobs', { redis: { host: '127.0.0.1', port }, settings: { drainDelay: 1 } });
  await queue.isReady();
  // Runs while there are few keys, so that the SCAN of `removeJobs` completes in one iteration on every server.
  await queue.add({ n: 1 });
  await queue.removeJobs('1*');
  await jobs(queue);
  await upkeep(queue, scripts);
  await queue.close();
}
