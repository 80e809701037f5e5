/**
 * ZUNION, ZINTER, ZDIFF, their STORE forms and ZINTERCARD. The result is collected in private memory before a key
 * changes. Inputs are sorted sets, or sets, whose members have the score 1.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { KeyEvent } from '../../storage/keyspace/key-events.ts';
import { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import { atLeastArgument, hasHexadecimal } from './sorted-set-arguments.ts';
import { CombineInput, type ElementVisitor } from './sorted-set-inputs.ts';
import { storeCollected } from './sorted-set-store.ts';

/** The modes of AGGREGATE. `count` sums the weights of the inputs that contain the member, and ignores its scores. */
const AGGREGATE = { sum: 0, min: 1, max: 2, count: 3 } as const;
export const OPERATION = { union: 0, inter: 1, diff: 2 } as const;

const HEAP_BYTES_PER_INPUT = 256;
const POOLED_INPUTS = 1024;

/** Describes one variant of ZUNION, ZINTER or ZDIFF. */
export interface CombineForm {
  readonly name: string;
  readonly operation: number;
  /** The keyspace event of a STORE variant, or null if the command returns its result. */
  readonly event: KeyEvent | null;
  readonly cardinalityOnly: boolean;
}

/** Parses the arguments and collects the result. Each thread has one instance. */
class Combination implements ElementVisitor {
  readonly collector = new ScoreCollector();
  withScores = false;
  private aggregate: number = AGGREGATE.sum;
  private limit = 0;
  private hasHexadecimalWeight = false;
  private count = 0;
  private inputs: CombineInput[] = [];
  private readonly pool: CombineInput[] = [];
  private current = new CombineInput();
  private operation = 0;
  private cardinalityOnly = false;

  /** Looks the keys up and parses the options. Returns false after an error reply. */
  parse(ctx: CommandContext, args: Args, form: CombineForm, reply: ReplyWriter): boolean {
    this.withScores = false;
    this.aggregate = AGGREGATE.sum;
    this.limit = 0;
    this.hasHexadecimalWeight = false;
    this.operation = form.operation;
    this.cardinalityOnly = form.cardinalityOnly;
    const numkeysAt = form.event === null ? 1 : 2;
    const first = numkeysAt + 1;
    const keys = longArgument(args, numkeysAt, reply);
    if (Number.isNaN(keys)) return false;
    if (keys < 1) return reply.reject(`ERR at least 1 input key is needed for '${form.name}' command`, false);
    if (keys > args.count - first) return reply.reject(ERR.SYNTAX, false);
    if (keys > POOLED_INPUTS) ctx.budget.hold(keys * HEAP_BYTES_PER_INPUT);
    this.inputs = [];
    for (let i = 0; i < keys; i++) {
      if (this.pool.length === i && i < POOLED_INPUTS) this.pool.push(new CombineInput());
      const input = i < POOLED_INPUTS ? this.pool[i] : new CombineInput();
      if (!input.open(ctx, first + i)) return reply.reject(ERR.WRONGTYPE, false);
      this.inputs.push(input);
    }
    return this.parseOptions(args, first + keys, keys, form, reply);
  }

  private parseOptions(args: Args, from: number, keys: number, form: CombineForm, reply: ReplyWriter): boolean {
    const hasWeights = form.operation !== OPERATION.diff && !form.cardinalityOnly;
    for (let i = from; i < args.count; i++) {
      const left = args.count - i;
      if (hasWeights && left > keys && args.equalsIgnoreCase(i, 'weights')) {
        if (!this.parseWeights(args, i + 1, reply)) return false;
        i += keys;
      } else if (hasWeights && left >= 2 && args.equalsIgnoreCase(i, 'aggregate')) {
        if (!this.parseAggregate(args, ++i)) return reply.reject(ERR.SYNTAX, false);
      } else if (form.event === null && !form.cardinalityOnly && args.equalsIgnoreCase(i, 'withscores')) {
        this.withScores = true;
      } else if (form.cardinalityOnly && left >= 2 && args.equalsIgnoreCase(i, 'limit')) {
        this.limit = atLeastArgument(args, ++i, 0, reply, "ERR LIMIT can't be negative");
        if (Number.isNaN(this.limit)) return false;
      } else {
        return reply.reject(ERR.SYNTAX, false);
      }
    }
    return true;
  }

  private parseWeights(args: Args, from: number, reply: ReplyWriter): boolean {
    for (let i = 0; i < this.inputs.length; i++) {
      const weight = parseFloatStrict(args.buf, args.starts[from + i], args.ends[from + i]);
      if (Number.isNaN(weight)) return reply.reject('ERR weight value is not a float', false);
      this.inputs[i].weight = weight;
    }
    this.hasHexadecimalWeight ||= hasHexadecimal(args, from, from + this.inputs.length);
    return true;
  }

  private parseAggregate(args: Args, i: number): boolean {
    if (args.equalsIgnoreCase(i, 'sum')) this.aggregate = AGGREGATE.sum;
    else if (args.equalsIgnoreCase(i, 'min')) this.aggregate = AGGREGATE.min;
    else if (args.equalsIgnoreCase(i, 'max')) this.aggregate = AGGREGATE.max;
    else if (args.equalsIgnoreCase(i, 'count')) this.aggregate = AGGREGATE.count;
    else return false;
    return true;
  }

  /**
   * True if the result must be journaled instead of the command: for AGGREGATE COUNT, which Redis 7 does not support,
   * and for hexadecimal weights, which Valkey rejects.
   */
  get needsResultRecord(): boolean {
    return this.aggregate === AGGREGATE.count || this.hasHexadecimalWeight;
  }

  /** Collects the result, unsorted, and returns the number of members. */
  run(): number {
    const { inputs } = this;
    this.collector.clear();
    this.count = 0;
    // Process the smallest input first, as Redis does, because floating-point sums depend on the order.
    if (this.operation !== OPERATION.diff) inputs.sort((a, b) => a.count - b.count);
    const rounds = this.operation === OPERATION.union ? inputs.length : 1;
    if (this.operation === OPERATION.inter && inputs[0].count === 0) return 0;
    const lookUps = this.limit === 0 ? inputs[0].count : Math.min(this.limit, inputs[0].count);
    for (let i = rounds; i < inputs.length; i++) inputs[i].expectLookUps(i, lookUps);
    for (let i = 0; i < rounds; i++) {
      this.current = inputs[i];
      this.current.visit(this);
    }
    return this.count;
  }

  /** Processes an element of the current input. Returns false if the limit is reached. */
  element(buf: Buffer, start: number, end: number, score: number): boolean {
    if (this.operation === OPERATION.union) this.unite(buf, start, end, this.weighted(this.current, score));
    else this.keepIfMatched(buf, start, end, score);
    return this.limit === 0 || this.count < this.limit;
  }

  private unite(buf: Buffer, start: number, end: number, score: number): void {
    const { collector } = this;
    const found = collector.find(this.current.hasher, buf, start, end);
    if (found >= 0) {
      collector.scores[found] = this.combined(collector.scores[found], score);
      return;
    }
    collector.addMissing(buf, start, end, score);
    this.count++;
  }

  /** Keeps a member of the first input that all others contain (ZINTER), or that none of them contains (ZDIFF). */
  private keepIfMatched(buf: Buffer, start: number, end: number, score: number): void {
    const { collector, inputs } = this;
    const isInter = this.operation === OPERATION.inter;
    // Copy the member, because look-ups can overwrite `buf`.
    const kept = collector.append(buf, start, end, 0);
    const from = collector.starts[kept];
    const to = from + collector.lengths[kept];
    let total = isInter ? this.weighted(inputs[0], score) : score;
    for (let i = 1; i < inputs.length; i++) {
      const other = inputs[i];
      if (other.find(collector.bytes, from, to) !== isInter) {
        collector.dropLast();
        return;
      }
      if (isInter) total = this.combined(total, this.product(other, other.score));
    }
    this.count++;
    if (this.cardinalityOnly) collector.dropLast();
    else collector.scores[kept] = total;
  }

  /**
   * Returns the weighted score, which is NaN for 0 × infinity. As in Redis, an intersection passes such a NaN from any
   * input but the first on to the aggregation: SUM then yields 0, and MIN and MAX ignore that input.
   */
  private product(input: CombineInput, score: number): number {
    return this.aggregate === AGGREGATE.count ? input.weight : input.weight * score;
  }

  private weighted(input: CombineInput, score: number): number {
    const product = this.product(input, score);
    return Number.isNaN(product) ? 0 : product;
  }

  private combined(a: number, b: number): number {
    if (this.aggregate === AGGREGATE.min) return b < a ? b : a;
    if (this.aggregate === AGGREGATE.max) return b > a ? b : a;
    const sum = a + b;
    return Number.isNaN(sum) ? 0 : sum;
  }

  /** Replies with the sorted result, including the scores if WITHSCORES was given. */
  reply(reply: ReplyWriter): void {
    const { collector, withScores } = this;
    const inPairs = withScores && reply.resp === 3;
    const { bytes, starts, lengths, scores, order } = collector;
    reply.array(withScores && !inPairs ? this.count * 2 : this.count);
    for (let i = 0; i < collector.orderCount; i++) {
      const element = order[i];
      if (inPairs) reply.array(2);
      reply.bulk(bytes, starts[element], starts[element] + lengths[element]);
      if (withScores) reply.double(scores[element]);
    }
  }
}

const combination = reused(new Combination());

/** Runs the command that `form` describes. A form with an event stores the result in key argument 1. */
export function combine(ctx: CommandContext, args: Args, form: CombineForm, reply: ReplyWriter): void {
  if (!combination.parse(ctx, args, form, reply)) return;
  const count = combination.run();
  if (form.cardinalityOnly) return reply.integer(count);
  combination.collector.sort();
  if (form.event === null) return combination.reply(reply);
  storeCollected(ctx, args, 1, combination.collector, form.event, combination.needsResultRecord, reply);
}
