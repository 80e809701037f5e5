/**
 * The parser accepts the sources that Redis accepts, and rejects the others with the same message.
 *
 *   LUA_SOURCES=100000 PROPERTY_SEED=random npx vitest run test/e2e/differential/lua-syntax.test.ts
 */
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { parse } from '../../../src/lua/compiler/parser.ts';
import { describeWith } from '../../support/describe-with.ts';
import { PROPERTY_SEED as SEED } from '../../support/property-seed.ts';
import { STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { luaSource } from './lua-sources.ts';

const SOURCES = Number(process.env['LUA_SOURCES'] ?? 4_000);
/** The number of sources in one pipeline to Redis. */
const PORTION = 500;

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

function verdict(source: string): string {
  try {
    parse(source, 'user_script');
    return 'accepted';
  } catch (error) {
    // An error reply cannot contain line breaks.
    return (error as Error).message.replace(/[\r\n]/g, ' ').trimEnd();
  }
}

function verdictOfStock(reply: Buffer): string {
  const text = reply.toString('latin1');
  return text.startsWith('$40')
    ? 'accepted'
    : text.replace('-ERR Error compiling script (new function): ', '').trimEnd();
}

describeWith([STOCK.program], 'syntax of Lua', () => {
  test('sources are accepted or rejected as in Redis', { timeout: 240_000 + SOURCES * 10 }, async () => {
    const stock = await (await servers.start({ command: STOCK })).connect();
    const different: { source: string; mine: string; theirs: string }[] = [];
    const verdicts = new Set<string>();
    for (let done = 0; done < SOURCES; done += PORTION) {
      const sources = await fc.sample(luaSource, { numRuns: PORTION, seed: SEED + done });
      const replies = await stock.pipelineRaw(
        sources.map((source) => ['SCRIPT', 'LOAD', Buffer.from(source, 'latin1')]),
      );
      await stock.pipelineRaw([['SCRIPT', 'FLUSH']]);
      for (const [index, source] of sources.entries()) {
        const theirs = verdictOfStock(replies[index]!);
        const mine = verdict(source);
        verdicts.add(theirs.replace(/^user_script:\d+: | near .*/g, ''));
        if (mine !== theirs) different.push({ source, mine, theirs });
      }
    }
    different.sort((a, b) => a.source.length - b.source.length);
    expect(different.slice(0, 3), `PROPERTY_SEED=${SEED}`).toEqual([]);
    expect(verdicts.size).toBeGreaterThan(30);
  });
});
