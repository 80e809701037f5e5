/** The journal thread (src/storage/journal/journal-thread.ts). It blocks in fsync, so it runs no event loop. */

import { parentPort, workerData } from 'node:worker_threads';
import { systemScheduler } from '../native-free-shm/sync/scheduler.ts';
import { systemClock } from '../src/env/clock.ts';
import { systemFiles } from '../src/env/files.ts';
import { journalThread } from '../src/storage/journal/journal-thread.ts';

const host = { files: systemFiles, clock: systemClock, sleep: systemScheduler.sleep };
const { bell, steps } = journalThread(workerData, host, (message) => parentPort!.postMessage(message));
for (const ms of steps) bell.waitSync(ms);
