/** Increments a counter with node-redis. */
import { createClient } from 'redis-6';
import { HOST, logError, NAME, repeat } from './paced.ts';

const client = createClient({ url: `redis://${HOST}` }).on('error', logError);
await client.connect();
await repeat(() => client.incr(NAME));
