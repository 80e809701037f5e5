/**
 * Method names of ioredis and node-redis that a database does not have, such as `hSet`, `getBuffer` or `json.get`.
 * Calling one throws an error that names the equivalent, instead of "is not a function".
 */
import { isProxy } from 'node:util/types';
import { COMMANDS } from '../../../features/list.ts';
import { atCaller, skeinError } from '../../errors.ts';
import { needsConnection } from '../command-forms.ts';
import type { Signature } from '../signature.ts';
import { usageOf } from './argument-errors.ts';

/**
 * Maps lower-case method names to their equivalents, for methods that are not commands or whose command `call` rejects.
 */
const EQUIVALENTS = new Map([
  ['pipeline', 'db.multi()'],
  ['select', 'const other = db.withDatabase(1), which leaves db unchanged'],
  ['execaspipeline', 'exec()'],
  ['sendcommand', 'db.call(name, ...args)'],
  ['callbuffer', 'db.buffers.call(name, ...args)'],
  ['definecommand', 'db.eval(script, keys, args)'],
  ['duplicate', 'the same db, which also serves blocking commands and subscriptions'],
  ['quit', 'server.close()'],
  ['disconnect', 'server.close()'],
  ...['', 'p', 's'].flatMap((prefix): [string, string][] => [
    [`${prefix}subscribe`, `db.async.${prefix}subscribe(channels)`],
    [`${prefix}unsubscribe`, 'close() of the subscription'],
  ]),
  ...['', 'h', 's', 'z'].flatMap((prefix): [string, string][] => [
    [`${prefix}scanstream`, `db.${prefix}scanIterator()`],
    [`${prefix}scaniterator`, `db.${prefix}scanIterator()`],
  ]),
]);
/** node-redis groups the commands of modules: `client.json.get`. */
const NAMESPACES = ['json', 'ft', 'bf'];
/** Matches the suffixes of node-redis's per-reply-type method variants, such as `zRangeWithScores` and `sPopCount`. */
const REPLY_SUFFIX = /(count)?(with(scores?|values)?|novalues|justid)?$/;

/**
 * Makes ioredis and node-redis method names throw a helpful error on objects with this prototype. A Proxy at the end of
 * the prototype chain provides the throwing methods, so lookups of existing methods never reach it. Names without an
 * equivalent remain undefined, in particular `then`.
 */
export function explainForeignMethods(prototype: object, signatures: readonly Signature[]): void {
  const parent = Object.getPrototypeOf(prototype);
  // Several classes share one base class, which may have the proxy already.
  if (isProxy(parent)) return;
  if (parent !== Object.prototype) return explainForeignMethods(parent, signatures);
  const lookUp = (name: string): unknown =>
    NAMESPACES.includes(name)
      ? fallback((member) => thrower(`${name}.${member}`, equivalentOf(name + member, signatures)))
      : thrower(name, equivalentOf(name, signatures));
  Object.setPrototypeOf(prototype, fallback(lookUp));
}

/** Returns a Proxy that has the members of Object.prototype, and resolves all other names with `lookUp`. */
function fallback(lookUp: (name: string) => unknown): object {
  const get = (target: object, name: string | symbol, receiver: object): unknown =>
    typeof name === 'symbol' || name in target ? Reflect.get(target, name, receiver) : lookUp(name);
  return new Proxy({}, { get });
}

function thrower(name: string, equivalent: string | undefined): (() => never) | undefined {
  if (equivalent === undefined) return undefined;
  return function method() {
    throw atCaller(skeinError('SKEIN_INVALID_ARGUMENT', `There is no method ${name}(). Use ${equivalent}`), method);
  };
}

function equivalentOf(name: string, signatures: readonly Signature[]): string | undefined {
  const lower = name.toLowerCase().replaceAll('_', '');
  const find = (wanted: string) => signatures.find((one) => one.name.toLowerCase() === wanted);
  const signature = find(lower) ?? find(lower.replace(REPLY_SUFFIX, ''));
  if (signature !== undefined) return usageOf(signature);
  const binary = find(lower.replace(/buffer$/, ''));
  if (binary !== undefined) return `db.buffers.${usageOf(binary)}`;
  return EQUIVALENTS.get(lower) ?? commandEquivalent(lower);
}

/**
 * Returns the `db.call(…)` usage for a command without a method, such as `info`, `xgroup`, or `configSet` (CONFIG SET).
 */
function commandEquivalent(lower: string): string | undefined {
  const command = COMMANDS.byId.find(({ fullName }) => fullName.replace('|', '') === lower);
  if (command === undefined || (!command.isContainer && needsConnection(command))) return undefined;
  return `db.call('${command.fullName.toUpperCase().replace('|', "', '")}', ...args)`;
}
