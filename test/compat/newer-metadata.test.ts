/**
 * For commands that Redis 7.0 lacks, compares COMMAND INFO with Redis 8.8 and Valkey 9.1. COMMAND DOCS is not compared,
 * because these two servers disagree on it.
 */
import { afterAll, expect, test } from 'vitest';
import type { Command } from '../../src/engine/api/command.ts';
import { COMMANDS } from '../../src/features/list.ts';
import { type ReferenceName, referenceServer } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { allFacts, type Facts, ownFacts } from './command-facts.ts';
import { isNewerThanStock } from './newer-commands.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const COMPARED = ['arity', 'flags', 'legacyKeys', 'acl', 'tips', 'keys'];

test('COMMAND INFO matches Redis 8.8, or Valkey 9.1 for commands that only Valkey has', async ({ skip }) => {
  const hasNewer = (one: Command) => isNewerThanStock(one) || one.shownSubcommands().some(isNewerThanStock);
  // Redis reports no documentation and no ACL categories for vector set commands. vector-sets.test.ts compares their
  // remaining metadata.
  const names = COMMANDS.topLevel
    .filter((one) => hasNewer(one) && one.spec.module !== 'vectorset')
    .map((one) => one.fullName);
  const theirs = new Map<string, Facts>();
  for (const name of ['valkey-9.1', 'redis-8.8'] satisfies ReferenceName[]) {
    const command = referenceServer(name);
    if (command === null) return skip(`${name} is not installed`);
    const client = await (await servers.start({ command })).connect(3);
    for (const [one, facts] of await allFacts((...words) => client.call(...words), names)) theirs.set(one, facts);
  }
  const ours = await ownFacts(names);
  const newer = COMMANDS.byId.filter((one) => isNewerThanStock(one) && theirs.has(one.fullName));
  expect(newer.length).toBeGreaterThan(20);
  for (const { fullName } of newer) {
    for (const property of COMPARED) {
      expect.soft(ours.get(fullName)?.[property], `${fullName} ${property}`).toEqual(theirs.get(fullName)?.[property]);
    }
  }
});
