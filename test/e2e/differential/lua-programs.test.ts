/**
 * Generated Lua programs behave the same on Redis and on the server under test: the same log lines, replies, error
 * messages and resulting data.
 *
 *   PROPERTY_SEED=random LUA_PROGRAMS=100000 npx vitest run test/e2e/differential/lua-programs.test.ts
 */
import { afterAll, describe, expect, test } from 'vitest';
import { PROPERTY_SEED } from '../../support/property-seed.ts';
import { referenceServer, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { type Difference, LuaComparison } from './lua-program-run.ts';
import { LuaProgram } from './lua-programs.ts';

const PROGRAMS = Number(process.env['LUA_PROGRAMS'] ?? 400);
const MAX_DIFFERENCES = 5;

function report(seed: number, { program, stock, tested }: Difference): string {
  const again = `PROPERTY_SEED=${seed} LUA_PROGRAMS=1 npx vitest run test/e2e/differential/lua-programs.test.ts`;
  return `${again}\n${program}\nstock:  ${JSON.stringify(stock[0])}\ntested: ${JSON.stringify(tested[0])}\n`;
}

/** Scripts in Redis 7.2 format numbers as Skein does, while 7.0 prints more digits. */
const stockOf72 = referenceServer('redis-7.2');

describe.skipIf(stockOf72 === null)('generated Lua programs', () => {
  const servers = new ServerGroup();
  afterAll(() => servers.removeAll());

  test(
    `${PROGRAMS} of them behave as on Redis`,
    async () => {
      const stock = await servers.start({ command: stockOf72! });
      const tested = await servers.start({ command: serverUnderTest() });
      const comparison = new LuaComparison({
        2: [await stock.connect(2), await tested.connect(2)],
        3: [await stock.connect(3), await tested.connect(3)],
      });
      const first = PROPERTY_SEED;
      const differences: string[] = [];
      for (let seed = first; seed < first + PROGRAMS && differences.length < MAX_DIFFERENCES; seed++) {
        const difference = await comparison.difference(new LuaProgram(seed));
        if (difference !== null) differences.push(report(seed, difference));
      }
      expect(differences.join('\n')).toBe('');
      if (PROGRAMS >= 100) expect(comparison.linesCompared).toBeGreaterThan(PROGRAMS * 10);
    },
    240_000 + PROGRAMS * 200,
  );
});
