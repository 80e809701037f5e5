/** A thread of the load generator of `skein tune`. */
import { parentPort } from 'node:worker_threads';
import { serveLoadRequests } from '../src/tools/tune/load-clients.ts';

serveLoadRequests(parentPort!);
