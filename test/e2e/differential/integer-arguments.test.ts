/**
 * Every integer or time argument in the command table gets values up to ±2^63, and the reply must match Redis. This
 * needs a test because JavaScript numbers hold only 53 bits.
 */
import { afterAll, expect, test } from 'vitest';
import { COMMANDS } from '../../../src/features/list.ts';
import { isNewerThanStock } from '../../compat/newer-commands.ts';
import { describeWith } from '../../support/describe-with.ts';
import { STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { InProcess } from '../../unit/commands/in-process.ts';
import { integerLines, OTHER_IN_STOCK, SEED } from './command-lines.ts';

/** Redis 7.0 does not know these options. */
const HAS_NEWER_OPTION = /^(client (list|kill) |xreadgroup .* CLAIM )/;
/** Each server returns keys in its own order. */
const sorted = (reply: string | undefined) => reply?.split('\r\n').sort().join(' ');

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describeWith([STOCK.program], 'integer arguments at their limits', () => {
  test('get the same replies as in Redis', async () => {
    const options = { 'slowlog-log-slower-than': '-1' };
    const stock = await (await servers.start({ command: STOCK, options })).connect();
    const skein = new InProcess({ settings: options });
    const different: string[] = [];
    let compared = 0;
    for (const line of integerLines()) {
      const text = line.join(' ');
      if (OTHER_IN_STOCK.some((form) => form.test(text))) continue;
      const commands = [['FLUSHALL'], ...SEED, line];
      const theirs = (await stock.pipelineRaw(commands)).at(-1)!.toString('latin1');
      const mine = commands.map((words) => skein.run(...words)).at(-1);
      const command = COMMANDS.byName(`${line[0]}|${line[1]}`) ?? COMMANDS.byName(line[0]);
      if (command !== null && isNewerThanStock(command)) continue;
      if (theirs.startsWith('-ERR syntax error') && HAS_NEWER_OPTION.test(text)) continue;
      compared++;
      if (sorted(mine) !== sorted(theirs)) different.push(`${text}\n   stock: ${theirs}   skein: ${mine}`);
    }
    expect(compared).toBeGreaterThan(600);
    expect(different).toEqual([]);
  });
});
