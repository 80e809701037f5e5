/** One call of a method, in whichever form: the words to run, and how their reply becomes the result. */
import type { Command } from '../../engine/api/command.ts';
import { skeinError } from '../errors.ts';
import { type Given, isSet, splitArguments, wordsOf } from './method-words.ts';
import type { Signature } from './signature.ts';
import type { MethodResult } from './values/method-results.ts';
import { type Shape, unchanged } from './values/shapes.ts';

/** It does not change if the program changes the objects that it has passed. */
export interface Call {
  /** It is null if there is nothing to run, as for `del([])`. Then `shape` needs no reply. */
  readonly words: readonly unknown[] | null;
  /** Without it the command is looked up. */
  readonly command: Command | undefined;
  readonly wantsBuffers: boolean;
  readonly shape: Shape;
}

/** With an empty list these do nothing, although Redis refuses them. Their result is 0, an empty array or OK. */
const IDLE_IF_EMPTY = new Set(
  [
    'del unlink exists touch mget mset msetnx msetex sadd srem smismember sunion zadd zrem zmscore zunion geoadd',
    'hset hmset hsetex hdel hmget hgetdel hgetex hpersist hexpire hpexpire hexpireat hpexpireat',
    'httl hpttl hexpiretime hpexpiretime xdel xdelex xack xackdel xnack xclaim pfcount script|exists',
    'json.mget json.mset bf.madd bf.mexists',
  ].flatMap((names) => names.split(' ')),
);
/** These return the length of the list, also if they add nothing. */
const PUSHES = /^[lr]pushx?$/;

/** Throws SKEIN_INVALID_ARGUMENT if the arguments do not fit; the server checks the rest. */
export function methodCall(signature: Signature, args: readonly unknown[], wantsBuffers: boolean): Call {
  const { command } = signature;
  const given = splitArguments(signature, args);
  const { words, hasEmptyList } = wordsOf(signature, given);
  const { type, shape, isBinary } = resultFor(signature, given);
  if (hasEmptyList && PUSHES.test(command.fullName))
    return { words: ['LLEN', words[1]], command: undefined, wantsBuffers, shape };
  const empty = hasEmptyList && IDLE_IF_EMPTY.has(command.fullName) ? emptyOf(type) : undefined;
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

/** Returns the call for `call(name, …)` or `call([name, …])`, whose result is the reply. */
export function wordsCall(args: unknown[], wantsBuffers: boolean): Call {
  const words = args.length === 1 && Array.isArray(args[0]) ? args[0] : args;
  if (words.length === 0) throw skeinError('SKEIN_INVALID_ARGUMENT', 'call() needs the name of a command');
  return { words, command: undefined, wantsBuffers, shape: unchanged };
}

/** Returns the result for a reply. Throws if its type cannot hold the reply, although the command has run. */
export function resultOf({ shape, wantsBuffers }: Call, reply: unknown): unknown {
  return shape(reply as never, wantsBuffers);
}
