/**
 * A sample feature defined outside src. It adds a data type, two commands, an ACL category, a setting, a periodic task
 * and an INFO section.
 */
import { integer as integerSetting } from '../../../src/config/setting.ts';
import type { CommandContext } from '../../../src/engine/api/command-context.ts';
import { longArgument } from '../../../src/engine/api/integer-arguments.ts';
import { commandFamily, integer, keyArgument, oneKey } from '../../../src/engine/api/spec-parts.ts';
import { typedRead, typedWrite } from '../../../src/engine/api/typed-entry.ts';
import type { Args } from '../../../src/resp/args.ts';
import type { ReplyWriter } from '../../../src/resp/reply-writer.ts';
import type { Feature } from '../../../src/server/main/feature.ts';
import { NO_EXPIRY } from '../../../src/storage/keyspace/entry.ts';
import { EVENT_CLASS, keyEvents } from '../../../src/storage/keyspace/key-events.ts';
import { TALLY, TYPE_TALLY, talliesOf } from './tally-type.ts';

declare module '../../../src/config/settings-table.ts' {
  interface FeatureSettings {
    'tally-max-number': true;
  }
}

declare module '../../../src/engine/stats/info-source.ts' {
  interface FeatureContext {
    tally?: { ticks: number };
  }
}

const command = commandFamily('generic', 'keyspace', 'tally');
const EVENT = keyEvents(EVENT_CLASS.generic, ['tally']);

function tallyAdd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const number = longArgument(args, 2, reply);
  if (Number.isNaN(number) || !typedWrite(ctx, 1, TYPE_TALLY, reply)) return;
  // Skip the limit when replaying a record, which must not fail because the setting has changed since it was written.
  if (!ctx.isRecord && number > ctx.settings.number('tally-max-number'))
    return reply.error('ERR the number is above tally-max-number');
  const { ks, entry, db } = ctx;
  const tallies = talliesOf(ks);
  const root = entry === 0 ? tallies.create() : ks.structure(entry);
  tallies.add(root, 1, number);
  if (entry === 0)
    ks.createStructure(db, ctx.hashOf(1), args.buf, args.starts[1], args.ends[1], TYPE_TALLY, root, 0, NO_EXPIRY, 0);
  ctx.signalModified(1, EVENT.tally);
  reply.ok();
}

function tallyGet(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_TALLY, reply)) return;
  const { ks, entry } = ctx;
  reply.array(2);
  for (const number of entry === 0 ? [0, 0] : talliesOf(ks).read(ks.structure(entry))) reply.integer(number);
}

export const SAMPLE: Feature = {
  isOn: () => true,
  types: [TALLY],
  aclCategories: ['tally'],
  settings: [
    integerSetting('tally-max-number', 1_000_000, 0, 2 ** 31, 'The greatest number for TALLY.ADD.', {
      implemented: true,
    }),
  ],
  commands: [
    command('tally.add', 'skein 0.1.0', 3, ['write', 'denyoom', 'fast'], [oneKey(1, 'RW', 'update')], {
      summary: 'Adds a number to a tally.',
      complexity: 'O(1)',
      arguments: [keyArgument(), integer('number')],
      run: tallyAdd,
    }),
    command('tally.get', 'skein 0.1.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
      summary: 'Returns the count and the sum of a tally.',
      complexity: 'O(1)',
      arguments: [keyArgument()],
      run: tallyGet,
    }),
  ],
  info: [
    {
      name: 'tally',
      title: 'Tally',
      isDefault: true,
      after: 'keyspace',
      write: ({ features }, fields) => fields.add('tally_ticks', features.tally!.ticks),
    },
  ],
  async worker({ server }) {
    const state = (server.features.tally = { ticks: 0 });
    return { tasks: [{ name: 'count ticks', everyMs: 10, run: () => void state.ticks++ }] };
  },
};
