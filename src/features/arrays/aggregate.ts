/** AROP, which reduces a range of an array to one number. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf } from '../../engine/api/command-error.ts';
import type { Args } from '../../resp/args.ts';
import { addLongDoubles, compareLongDoubles } from '../../resp/long-double.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { indexArgument, scanKey } from './array-access.ts';
import { addDoubleDoubles, type DoubleDouble } from './double-doubles.ts';
import { type ElementNumber, formatNumber, int64Of, numberOf, widened } from './element-numbers.ts';
import type { Element } from './slices.ts';

type Combine<Value> = (result: Value, next: Value) => Value;

const ARITHMETIC = new Map<string, Combine<ElementNumber>>([
  ['sum', add],
  ['min', (result, next) => (compare(next, result) < 0 ? next : result)],
  ['max', (result, next) => (compare(next, result) > 0 ? next : result)],
]);
const BITWISE = new Map<string, Combine<bigint>>([
  ['and', (result, next) => result & next],
  ['or', (result, next) => result | next],
  ['xor', (result, next) => result ^ next],
]);
/** Longer than every name of an operation. */
const MAX_NAME_BYTES = 6;

function asDoubleDouble(value: ElementNumber): DoubleDouble | null {
  return typeof value === 'number' ? { high: value, low: 0 } : 'high' in value ? value : null;
}

function add(a: ElementNumber, b: ElementNumber): ElementNumber {
  if (typeof a === 'number' && typeof b === 'number' && Number.isSafeInteger(a + b)) return a + b;
  const [x, y] = [asDoubleDouble(a), asDoubleDouble(b)];
  return (x && y && addDoubleDoubles(x, y)) ?? addLongDoubles(widened(a), widened(b));
}

function compare(a: ElementNumber, b: ElementNumber): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b;
  const [x, y] = [asDoubleDouble(a), asDoubleDouble(b)];
  return x && y ? x.high - y.high || x.low - y.low : compareLongDoubles(widened(a), widened(b));
}

/** AROP key start end SUM | MIN | MAX | AND | OR | XOR | MATCH value | USED */
export function arop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const [from, to] = [indexArgument(args, 2), indexArgument(args, 3)];
  const name = args.textPrefix(4, MAX_NAME_BYTES).toLowerCase();
  const [arithmetic, bitwise] = [ARITHMETIC.get(name), BITWISE.get(name)];
  if (name === 'match') {
    if (args.count !== 6) return reply.error('ERR MATCH requires a value argument');
  } else if (name !== 'used' && !arithmetic && !bitwise) return reply.error('ERR unknown operation');
  else if (args.count !== 5) throw arityErrorOf(args);

  /** Combines the values of the elements in the range, except null. Returns null if there is none. */
  function reduce<Value>(valueIn: (element: Element) => Value | null, combine: Combine<Value>): Value | null {
    let result: Value | null = null;
    scanKey(ctx, from, to, (element) => {
      const next = valueIn(element);
      if (next !== null) result = result === null ? next : combine(result, next);
      return true;
    });
    return result;
  }

  if (arithmetic) {
    const result = reduce((element) => numberOf(element, ctx.budget), arithmetic);
    return result === null ? reply.null() : reply.bulkText(formatNumber(result));
  }
  if (bitwise) {
    const result = reduce((element) => int64Of(numberOf(element, ctx.budget)), bitwise);
    return result === null ? reply.null() : reply.bigInteger(result);
  }
  const isCounted = ({ buf, start, end }: Element): boolean =>
    name === 'used' ||
    (end - start === args.length(5) && buf.compare(args.buf, args.starts[5], args.ends[5], start, end) === 0);
  const countIn = (element: Element): number => Number(isCounted(element));
  reply.integer(reduce(countIn, (a, b) => a + b) ?? 0);
}
