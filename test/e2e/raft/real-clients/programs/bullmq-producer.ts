/** Adds numbered jobs to a BullMQ queue. */
import { Queue } from 'bullmq';
import { HOST, logError, NAME, repeat } from './paced.ts';

const queue = new Queue(NAME, { connection: { host: HOST } }).on('error', logError);
await repeat((number) => queue.add('job', { number }).then(() => number));
