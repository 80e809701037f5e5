/** Increments a counter with ioredis. */
import { Redis } from 'ioredis';
import { HOST, logError, NAME, repeat } from './paced.ts';

const client = new Redis({ host: HOST }).on('error', logError);
await repeat(() => client.incr(NAME));
