/**
 * Random commands that Redis 7.0 lacks get the replies of Redis 8.8 and Valkey 9.1. `DIFFERENTIAL_RUNS` sets the number
 * of runs.
 */
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import { checkProperty } from '../../support/property-seed.ts';
import { type ReferenceName, referenceServer, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import type { Words } from './arbitrary-parts.ts';
import { runs } from './command-arbitraries.ts';
import { newerCommands } from './newer-arbitraries.ts';
import { repliesAgree } from './reply-agreement.ts';
import { Twins } from './twin-run.ts';

const RUNS = Number(process.env['DIFFERENTIAL_RUNS'] ?? 30);
const CLIENTS = 2;
const STEPS = 90;
const WITH_DEBUG = { 'enable-debug-command': 'yes' };

const MINUS = 45;

/** Ignores OBJECT ENCODING, which is compared with Redis 7, because newer servers have other encodings. */
function agreeWithRedis(words: Words, expected: Buffer, actual: Buffer): boolean {
  return words[0] === 'OBJECT' || repliesAgree(words, expected, actual);
}

/** Accepts any pair of errors, because Skein uses the messages of Redis for commands that both servers have. */
function agreeWithValkey(words: Words, expected: Buffer, actual: Buffer): boolean {
  return (expected[0] === MINUS && actual[0] === MINUS) || agreeWithRedis(words, expected, actual);
}

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.each(['redis-8.8', 'valkey-9.1'] satisfies ReferenceName[])('newer commands reply as on %s', (name) => {
  const command = referenceServer(name);
  test.skipIf(command === null).each([2, 3] as const)(
    'RESP%i',
    async (resp) => {
      const oracle = await servers.start({ command: command!, options: WITH_DEBUG });
      const skeinOptions = { workers: 2, shards: 4 };
      const tested = await servers.start({ command: serverUnderTest(), options: WITH_DEBUG, skeinOptions });
      const agreement = { agree: name === 'valkey-9.1' ? agreeWithValkey : agreeWithRedis, sharesPayloads: false };
      const twins = await Twins.connect(oracle, tested, CLIENTS, resp, 'plain', agreement);
      const property = fc.property(runs(STEPS, CLIENTS, newerCommands(name)), (steps) => twins.play(steps));
      const result = await checkProperty(property, { numRuns: RUNS });
      twins.close();
      const cause = result.errorInstance instanceof Error ? result.errorInstance.message : '';
      const steps = JSON.stringify(result.counterexample?.[0])?.slice(0, 2000);
      expect(result.failed, `${cause}\n  after ${steps}\n  seed ${result.seed}`).toBe(false);
    },
    600_000,
  );
});
