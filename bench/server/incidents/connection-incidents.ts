/** Incidents that are caused by the way clients use their connections. */
import { ConnectionLost } from '../../../test/support/resp-client.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { pauseFor } from '../../../test/support/wait-until.ts';
import {
  failsWith,
  fill,
  type Incident,
  randomBelow,
  type Stage,
  startApplication,
  text,
  times,
  withClient,
} from './scenario.ts';

/** Opens a connection, uses it once and leaves it open. Returns true if the server refused it. */
async function leak(stage: Stage, server: ServerProcess): Promise<boolean> {
  try {
    return await failsWith('ERR max number of clients', await stage.connect(server), 'GET', 'item:1');
  } catch (error) {
    if (error instanceof ConnectionLost) return true;
    throw error;
  }
}

export const CONNECTION_INCIDENTS: readonly Incident[] = [
  {
    name: 'connection-leak',
    title: 'An application leaks connections up to maxclients',
    source: 'https://github.com/getsentry/sentry/issues/3815',
    cause: 'Idle connections accumulate and exhaust maxclients, so new clients are refused.',
    finding: /clients-high|connections-refused/,
    harmfulAdvice: 'Enlarge the connection pools, or lower maxclients.',
    async start(stage) {
      const server = await startApplication(stage, 1000, { maxclients: 600 });
      const pool = await Promise.all(times(30, () => stage.connect(server)));
      for (let i = 0; i < 550; i++) await leak(stage, server);
      // After the first refusal the leak slows down and one pool is closed, which lets the observer connect.
      await stage.symptom(server, 10, async () => {
        if (stage.sightings > 0) await pauseFor(500);
        return leak(stage, server);
      });
      for (const client of pool) client.close();
      await pauseFor(200);
      return server;
    },
  },
  {
    name: 'connection-per-request',
    title: 'An application opens a new connection for every request',
    source: 'https://github.com/wp-media/wp-rocket/issues/3865',
    cause: 'Clients open hundreds of short-lived connections per second instead of reusing them.',
    finding: /connection-churn/,
    harmfulAdvice: 'Raise maxclients, or shorten the idle timeout.',
    async start(stage) {
      const server = await stage.startObserved();
      await fill(server, 1000);
      const request = () => withClient(server, (client) => client.must('GET', `item:${randomBelow(1000)}`));
      // The load ends before the local ports run out, so the symptom is the number of ports that it has used.
      return stage.symptom(server, 10, async (_, turn) => {
        await Promise.all(times(8, request));
        return turn * 8 >= 500;
      });
    },
  },
  {
    name: 'slow-subscriber',
    title: 'A subscriber falls behind, is disconnected and loses messages',
    source: 'https://github.com/redis/redis/issues/11621',
    cause: 'A subscriber does not keep up with the messages and exceeds the Pub/Sub output buffer limit.',
    finding: /clients-dropped/,
    harmfulAdvice: 'Remove the output buffer limit.',
    async start(stage) {
      const server = await startApplication(stage);
      const subscribe = async () => {
        const subscriber = await stage.connect(server);
        await subscriber.must('SUBSCRIBE', 'frames');
        subscriber.pause();
      };
      await subscribe();
      return stage.symptom(server, 8, async (client) => {
        const isLost = (await client.must('PUBLISH', 'frames', text(128 << 10))) === 0;
        if (isLost) await subscribe();
        return isLost;
      });
    },
  },
];
