/** Translates one method call, synchronous or not, into the command to run and the conversion of its reply. */
import type { Command } from '../../engine/api/command.ts';
import { skeinError } from '../errors.ts';
import { type Given, isSet, splitArguments, wordsOf } from './argument-encoding.ts';
import type { Signature } from './signature.ts';
import type { MethodResult } from './values/method-results.ts';
import { type Shape, unchanged } from './values/shapes.ts';

/** A prepared method call. It is unaffected if the application later modifies the objects that it passed. */
export interface Call {
  /**
   * The command name and arguments, or null if no command needs to run, as for `del([])`. `shape` then ignores its
   * reply argument.
   */
  readonly words: readonly unknown[] | null;
  /** The command, or undefined if it must be looked up by name. */
  readonly command: Command | undefined;
  readonly wantsBuffers: boolean;
  readonly shape: Shape;
}

/**
 * Commands whose methods are no-ops for an empty list, although Redis would reject the command. The result is 0, an
 * empty array or OK.
 */
const NO_OP_IF_EMPTY = new Set(
  [
    'del unlink exists touch mget mset msetnx msetex sadd srem smismember sunion zadd zrem zmscore zunion geoadd',
    'hset hmset hsetex hdel hmget hgetdel hgetex hpersist hexpire hpexpire hexpireat hpexpireat',
    'httl hpttl hexpiretime hpexpiretime xdel xdelex xack xackdel xnack xclaim pfcount script|exists',
    'ts.madd json.mget json.mset bf.madd bf.mexists',
    'cf.mexists cms.incrby cms.query topk.add topk.incrby topk.query topk.count tdigest.add',
  ].flatMap((names) => names.split(' ')),
);
/**
 * The push commands. With an empty list their methods run LLEN instead, because the result is the length of the list.
 */
const PUSHES = /^[lr]pushx?$/;

/**
 * Prepares the call of a typed method. Throws SKEIN_INVALID_ARGUMENT if the arguments do not match the signature. The
 * server validates their values.
 */
export function methodCall(signature: Signature, args: readonly unknown[], wantsBuffers: boolean): Call {
  const { command } = signature;
  const given = splitArguments(signature, args);
  const { words, hasEmptyList } = wordsOf(signature, given);
  const { type, shape, isBinary } = resultFor(signature, given);
  if (hasEmptyList && PUSHES.test(command.fullName))
    return { words: ['LLEN', words[1]], command: undefined, wantsBuffers, shape };
  const empty = hasEmptyList && NO_OP_IF_EMPTY.has(command.fullName) ? emptyOf(type) : undefined;
  if (empty !== undefined) return { words: null, command, wantsBuffers, shape: () => empty };
  return { words, command, wantsBuffers: wantsBuffers || isBinary, shape };
}

function emptyOf(type: string): unknown {
  if (type.endsWith('[]')) return [];
  return type === 'number' ? 0 : type === "'OK'" ? 'OK' : undefined;
}

function resultFor({ results, parameters, options }: Signature, given: Given): MethodResult {
  return results.find(({ condition }) => {
    if (condition === 'otherwise') return true;
    if (condition === 'bigint') return typeof given.values.at(-1) === 'bigint';
    if (options.has(condition)) return isSet(given.options[condition]);
    return given.values[parameters.findIndex(({ name }) => name === condition)] !== undefined;
  })!;
}

/** Prepares `call(name, …)` or `call([name, …])`, whose result is the unconverted reply. */
export function wordsCall(args: unknown[], wantsBuffers: boolean): Call {
  const words = args.length === 1 && Array.isArray(args[0]) ? args[0] : args;
  if (words.length === 0) throw skeinError('SKEIN_INVALID_ARGUMENT', 'call() needs the name of a command');
  return { words, command: undefined, wantsBuffers, shape: unchanged };
}

/**
 * Converts a reply into the call's result. Throws if the result type cannot represent the reply, even though the
 * command was executed.
 */
export function resultOf({ shape, wantsBuffers }: Call, reply: unknown): unknown {
  return shape(reply as never, wantsBuffers);
}
