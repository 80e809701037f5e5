/** Runs the jobs of bullmq-producer.ts. */
import { Worker } from 'bullmq';
import { HOST, logError, NAME } from './paced.ts';

new Worker(NAME, async ({ data }) => console.log(`done ${data.number}`), { connection: { host: HOST } }).on(
  'error',
  logError,
);
