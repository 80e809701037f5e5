/** Increments a counter with the standalone client of Valkey GLIDE. */
import { GlideClient } from '@valkey/valkey-glide';
import { HOST, NAME, repeat } from './paced.ts';

// The default request timeout, 250 ms, is shorter than an election.
const client = await GlideClient.createClient({ addresses: [{ host: HOST, port: 6379 }], requestTimeout: 5000 });
await repeat(() => client.incr(NAME));
