/** Repeats a race and its checker on a server with planted faults until a violation is found. */

import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, within } from '../../support/wait-until.ts';

/** Runs one round and returns the violation that its checker found, or null. The checker may also throw it. */
export type Hunt = (server: ServerProcess, round: number) => Promise<string | null>;

export interface Search {
  readonly start: () => Promise<ServerProcess>;
  readonly hunt: Hunt;
  readonly rounds: number;
  /** Timeout of one round if a fault is planted. After it, the server is considered hung. */
  readonly roundMs: number;
  /** True if a fault is planted. Server crashes and histories that the checker cannot decide are then tolerated. */
  readonly expected: boolean;
}

/** Starts a server with two workers and the given planted faults. */
export function startPlanted(servers: ServerGroup, plants: readonly Plant[]): Promise<ServerProcess> {
  return servers.start({ ...planted(plants), skeinOptions: { workers: 2, shards: 4 } });
}

/** Returns the first violation within the rounds, or null. A server that an expected fault has crashed is restarted. */
export async function firstViolation({ start, hunt, rounds, roundMs, expected }: Search): Promise<string | null> {
  let server = await start();
  for (let round = 0; round < rounds; round++) {
    if (!server.running) server = await start();
    try {
      const violation = await within('one round', hunt(server, round), expected ? roundMs : TIMEOUT_MS);
      if (violation !== null) return violation;
    } catch (error) {
      // ReplyError does not extend Error.
      const text = error instanceof ReplyError ? error.message : String(error);
      if (text.includes('not linearizable')) return text;
      const broken = /one round|ECONN|connection closed|internal error/.test(text) || !server.running;
      if (!expected || !(broken || text.includes('undecided'))) throw error;
      if (broken) await server.kill();
    }
  }
  return null;
}
