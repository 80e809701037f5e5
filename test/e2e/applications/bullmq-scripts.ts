/** BullMQ's client calls each of its scripts. */
import {
  type ConnectionOptions,
  FlowProducer,
  type Job,
  Queue,
  Relay,
  UnrecoverableError,
  Worker,
  type Worker as WorkerClass,
} from 'bullmq';

const NAME = 'jobs';

/** Fetches jobs one by one instead of running a worker, so that each run sends the same commands. */
class Hands {
  private readonly worker: WorkerClass;
  private taken = 0;

  constructor(connection: ConnectionOptions) {
    this.worker = new Worker(NAME, null, {
      connection,
      metrics: { maxDataPoints: 10 },
      limiter: { max: 100, duration: 900_000 },
    });
  }

  async next(): Promise<{ job: Job; token: string }> {
    const token = `token ${++this.taken}`;
    const job = await this.worker.getNextJob(token, { block: false });
    if (!job) throw new Error('there is no job');
    return { job, token };
  }

  stalled(): Promise<void> {
    return (this.worker as unknown as { moveStalledJobsToWait(): Promise<void> }).moveStalledJobsToWait();
  }

  close(): Promise<void> {
    return this.worker.close();
  }
}

async function jobs(queue: Queue, hands: Hands): Promise<void> {
  await queue.add('standard', { text: 'ä "x"', n: 1.5, list: [1, null, { a: true }] }, { removeOnComplete: true });
  await queue.add('fails', { n: 2 }, { attempts: 3, backoff: { type: 'exponential', delay: 60_000 } });
  await queue.add('late', {}, { delay: 3_600_000, jobId: 'late' });
  for (const priority of [5, 1, 5]) await queue.add('urgent', {}, { priority });
  await queue.addBulk([1, 2, 3].map((n) => ({ name: 'bulk', data: { n }, opts: { lifo: n === 3 } })));
  for (const _ of [1, 2]) await queue.add('once', {}, { deduplication: { id: 'same', ttl: 60_000 } });
  await queue.getCountsPerPriority([1, 5, 0]);
  await queue.getJobs(['wait', 'delayed', 'prioritized'], 0, 100, true);
  await queue.getJobCounts();

  const first = await hands.next();
  await first.job.updateProgress(40);
  await first.job.updateData({ changed: true });
  for (const row of ['one', 'two', 'three']) await queue.addJobLog(first.job.id!, row, 2);
  await first.job.extendLock(first.token, 30_000);
  await first.job.moveToCompleted({ result: [1, 2] }, first.token, false);
  const second = await hands.next();
  await second.job.moveToFailed(new Error('no luck'), second.token, false);
  const third = await hands.next();
  await third.job.moveToFailed(new UnrecoverableError('never'), third.token, false);
  const fourth = await hands.next();
  await fourth.job.moveToDelayed(Date.now() + 900_000, fourth.token);
  const fifth = await hands.next();
  await fifth.job.moveToWait(fifth.token);

  const late = (await queue.getJob('late'))!;
  await late.changeDelay(1_800_000);
  await late.getState();
  await late.promote();
  await late.changePriority({ priority: 3 });
  await third.job.retry('failed');
  await queue.retryJobs({ state: 'failed' });
  await queue.promoteJobs();
  await hands.stalled();
  await queue.removeDeduplicationKey('same');
}

async function upkeep(queue: Queue, hands: Hands): Promise<void> {
  await queue.pause();
  await queue.resume();
  await queue.setGlobalConcurrency(2);
  await queue.isMaxed();
  await queue.removeGlobalConcurrency();
  await queue.rateLimit(50_000);
  await queue.getRateLimitTtl(100);
  await queue.removeRateLimitKey();
  const every = { every: 3_600_000 };
  for (const n of [1, 2]) await queue.upsertJobScheduler('hourly', every, { name: 'tick', data: { n } });
  await queue.getJobScheduler('hourly');
  await queue.getJobSchedulers();
  await queue.removeJobScheduler('hourly');
  const { job, token } = await hands.next();
  await job.moveToCompleted('done', token, false);
  await queue.getMetrics('completed');
  await queue.clean(0, 10, 'completed');
  await queue.remove((await queue.add('goes', {})).id!);
  await queue.removeOrphanedJobs();
  await queue.drain(true);
  await queue.obliterate({ force: true });
}

type Calls = Record<string, (...args: unknown[]) => Promise<unknown>>;

/** Calls the scripts that workers run only occasionally, or only against old servers. */
async function seldom(queue: Queue, hands: Hands): Promise<void> {
  const backend = queue.backend as unknown as Calls;
  const { job, token } = await hands.next();
  await backend['extendLocks']([job.id, 'none'], [token, 'x'], 30_000);
  await backend['retryJob'](job.id, false, token, { fieldsToUpdate: { failedReason: 'again' } });
  await backend['getRanges'](['wait', 'delayed', 'completed'], 0, 5, true);
  await backend['isFinished'](job.id, true);
  const { id, deduplicationId } = await queue.add('once', {}, { deduplication: { id: 'other' } });
  await backend['removeDeduplicationKey'](deduplicationId, id);
  await queue.upsertJobScheduler('daily', { every: 86_400_000 }, { name: 'tick' });
  await backend['updateJobSchedulerNextMillis']('daily', Date.now() + 1000, '{}', {}, id);

  const { client: connecting } = backend['queue'] as unknown as { client: Promise<unknown> };
  const client = await connecting;
  const [lists, one] = [
    ['completed', 'failed', 'delayed', 'active', 'wait', 'paused', 'waiting-children', 'prioritized'],
    job.id,
  ];
  await backend['execCommand'](client, 'getState', [...lists.map((name) => queue.toKey(name)), one]);
  for (const list of ['wait', 'paused']) await backend['execCommand'](client, 'isJobInList', [queue.toKey(list), one]);
  await backend['execCommand'](client, 'saveStacktrace', [queue.toKey(one!), '["at x"]', 'no luck']);
  for (const word of ['x', token])
    await backend['execCommand'](client, 'releaseLock', [queue.toKey(`${one}:lock`), word]);
}

async function family(connection: ConnectionOptions, queue: Queue, hands: Hands): Promise<void> {
  const flows = new FlowProducer({ connection });
  const child = (n: number) => ({ name: 'child', queueName: NAME, data: { n }, opts: { jobId: `child-${n}` } });
  // Only one child is left at the end, because several would be removed in any order.
  const children = [1, 2, 3].map(child);
  const { job: parent } = await flows.add({ name: 'parent', queueName: NAME, data: {}, children });
  const { job, token } = await hands.next();
  await job.moveToCompleted({ n: 1 }, token, false);
  await parent.getDependencies();
  await queue.getDependencies(parent.id!, 'pending', 0, 10);
  await queue.getDependencies(parent.id!, 'processed', 0, 10);
  await parent.getDependenciesCount();
  await parent.getChildrenValues();
  await (await queue.getJob('child-2'))!.removeChildDependency();
  await parent.removeUnprocessedChildren();
  await parent.getState();
  const last = await hands.next();
  await last.job.moveToWaitingChildren(last.token, {});
  await last.job.moveToCompleted('late', last.token, false);
  await last.job.remove();
  await flows.close();
}

async function relays(connection: ConnectionOptions): Promise<void> {
  const [one, two] = [1, 2].map((n) => new Relay({ connection, nodeId: `node-${n}`, blockTimeout: 100 }));
  await Promise.all([one.waitUntilReady(), two.waitUntilReady()]);
  await one.publish('jobs.mail.7', { n: 1 }, { retain: 60_000 });
  const came = Promise.withResolvers<unknown>();
  const subscription = await two.subscribe('jobs.*.7', () => {});
  await two.subscribe('jobs.>', came.resolve);
  await two.subscribe('jobs.mail.7', () => {});
  await one.publish('jobs.mail.7', { n: 2 });
  await came.promise;
  for (const relay of [one, two]) {
    await relay.getCounts();
    await relay.getNodes();
    await relay.getSubscriptions();
    await relay.getPatterns();
    await relay.getRetained();
    await relay.getNamespaces();
  }
  const backend = (one as unknown as { backend: Calls }).backend;
  await backend['exec']('relayAckInbox', ['node-1', '1-0']);
  await backend['registerNode']('node-3', 1);
  while (((await backend['sweep'](10)) as string[]).length === 0);
  await subscription.unsubscribe();
  await one.deleteRetained('jobs.mail.7');
  await Promise.all([one.close(), two.close()]);
}

export async function useBullmq(port: number): Promise<void> {
  const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
  const [queue, hands] = [new Queue(NAME, { connection }), new Hands(connection)];
  await jobs(queue, hands);
  await seldom(queue, hands);
  await upkeep(queue, hands);
  await family(connection, queue, hands);
  await relays(connection);
  await Promise.all([queue.close(), hands.close()]);
}
