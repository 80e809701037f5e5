/** DELIFEQ, DELEX and MSETEX. They are journaled as DEL and SET, because their conditions may not hold in a replay. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY, NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { comparisonHolds, isComparable } from './string-comparison.ts';
import { reserveForPairs } from './string-multi.ts';
import { COMPARISON_RULES, OPTION, SET_RULES, StringOptions } from './string-options.ts';
import { setWithExpiry } from './string-set.ts';
import { equalsArgument, isStringOrAbsent, removeKey } from './string-value.ts';

const NOT_A_STRING = 'ERR Key should be of string type if conditions are specified';
const NO_CONDITION = 'ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE';

const options = new StringOptions();

export function delifeq(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  if (h === 0 || !equalsArgument(ctx.ks, h, args, 2)) return reply.integer(0);
  removeKey(ctx, 1, h);
  reply.integer(1);
}

export function delex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const hasCondition = args.count > 2;
  if (hasCondition && args.count !== 4) return reply.error("ERR wrong number of arguments for 'delex' command");
  const h = ctx.findWrite(1);
  if (h === 0) return reply.integer(0);
  if (hasCondition) {
    if (ctx.ks.typeOf(h) !== TYPE_STRING) return reply.error(NOT_A_STRING);
    if (!options.read(args, 2, COMPARISON_RULES)) return reply.error(NO_CONDITION);
    if (!isComparable(args, 3, options.bits, reply)) return;
    if (!comparisonHolds(ctx.ks, h, args, 3, options.bits)) return reply.integer(0);
  }
  removeKey(ctx, 1, h);
  reply.integer(1);
}

// ---- MSETEX

const MSETEX_RULES = SET_RULES.filter((rule) => rule.word !== 'get' && !COMPARISON_RULES.includes(rule));
const MAX_KEYS = 2 ** 31 - 1;
const FIRST_KEY = 2;

export function msetex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const keys = parseInteger(args.buf, args.starts[1], args.ends[1]);
  if (!(keys >= 1 && keys <= MAX_KEYS)) return reply.error('ERR invalid numkeys value');
  const end = FIRST_KEY + keys * 2;
  if (end > args.count) return reply.error('ERR wrong number of key-value pairs');
  if (!options.read(args, end, MSETEX_RULES, ctx.isRecord)) return reply.error(ERR.SYNTAX);
  const { bits } = options;
  let expiry = (bits & OPTION.keepttl) !== 0 ? KEEP_EXPIRY : NO_EXPIRY;
  if (options.hasTime) {
    expiry = options.expiry(args, ctx.nowMs, 'msetex', reply);
    if (Number.isNaN(expiry)) return;
  }
  if ((bits & (OPTION.nx | OPTION.xx)) !== 0) {
    const wanted = (bits & OPTION.xx) !== 0;
    for (let i = FIRST_KEY; i < end; i += 2) if ((ctx.findWrite(i) !== 0) !== wanted) return reply.integer(0);
  }
  if (!reserveForPairs(ctx, args, FIRST_KEY, end, reply)) return;
  for (let i = FIRST_KEY; i < end; i += 2) setWithExpiry(ctx, args, i, i + 1, expiry, ctx.findWrite(i), true);
  reply.integer(1);
}
