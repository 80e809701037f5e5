/** The MIGRATE handler: validates the arguments and looks up the keys. KeyMoves performs the transfer. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { ALLOWED, findDenial } from '../../engine/api/session/permission.ts';
import { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { historyKey, keyOfHistory } from '../../storage/keyspace/own-keys.ts';
import type { KeyMoveRequest } from './key-move.ts';

const ONLY_KEY = 3;
const FIRST_OPTION = 6;
const DEFAULT_TIMEOUT_MS = 1000;
/** The approximate heap overhead per key, in addition to its length: each key is stored as a string and as a buffer. */
const KEY_HEAP_BYTES = 256;
const KEY_BESIDE_KEYS = 'ERR When using MIGRATE KEYS option, the key argument must be set to the empty string';

/** Returns the number of arguments that belong to option `at`. */
function valuesOf(args: Args, at: number): number {
  return args.equalsIgnoreCase(at, 'auth') ? 1 : args.equalsIgnoreCase(at, 'auth2') ? 2 : 0;
}

/**
 * Finds the key arguments of MIGRATE, for CommandSpec.findKeys. Option values are skipped, because a password may be
 * the word KEYS.
 */
export function migratedKeys(args: Args, out: Int32Array): number {
  for (let at = FIRST_OPTION; at < args.count; at += 1 + valuesOf(args, at)) {
    if (!args.equalsIgnoreCase(at, 'keys')) continue;
    const count = args.length(ONLY_KEY) === 0 ? args.count - at - 1 : 0;
    for (let i = 0; i < count; i++) out[i] = at + 1 + i;
    return count;
  }
  out[0] = ONLY_KEY;
  return 1;
}

function parseRequest(args: Args): Omit<KeyMoveRequest, 'keys'> | string {
  const options = { copies: false, replaces: false, credentials: [] as string[] };
  let at = FIRST_OPTION;
  for (; at < args.count && !args.equalsIgnoreCase(at, 'keys'); at++) {
    const length = valuesOf(args, at);
    if (args.equalsIgnoreCase(at, 'copy')) options.copies = true;
    else if (args.equalsIgnoreCase(at, 'replace')) options.replaces = true;
    else if (length === 0 || at + length >= args.count) return ERR.SYNTAX;
    else options.credentials = Array.from({ length }, () => args.text(++at));
  }
  if (at < args.count && args.length(ONLY_KEY) > 0) return KEY_BESIDE_KEYS;
  const [port, db, timeoutMs] = [2, 4, 5].map((arg) => parseLong(args.buf, args.starts[arg], args.ends[arg]));
  if (Number.isNaN(db) || Number.isNaN(timeoutMs)) return ERR.NOT_INTEGER;
  return { ...options, host: args.text(1), port, db, timeoutMs: timeoutMs > 0 ? timeoutMs : DEFAULT_TIMEOUT_MS };
}

/**
 * Returns an error if the caller cannot run MIGRATE, or null. Such callers need the reply before they release their
 * latches, but MIGRATE replies asynchronously.
 */
function refusalOf(ctx: CommandContext): string | null {
  if (ctx.inScript) return 'ERR MIGRATE is not allowed from scripts';
  if (!ctx.isRecord && ctx.session?.server.journals[0].hasDurabilityProvider)
    return 'ERR MIGRATE is not allowed with Raft. Use DUMP and RESTORE';
  if (ctx.isRecord || !ctx.session?.server.features.migrate) return 'ERR Only clients can send MIGRATE';
  return ctx.session.hasMode ? 'ERR MIGRATE is not allowed with CLIENT ONCE or CLIENT SNAPSHOT' : null;
}

export function migrate(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const order = parseRequest(args);
  if (typeof order === 'string') return reply.error(order);
  const keyIndexes = newArray(Int32Array, args.count);
  const found = keyIndexes.subarray(0, migratedKeys(args, keyIndexes)).filter((arg) => ctx.findRead(arg) !== 0);
  if (found.length === 0) return reply.simple('NOKEY');
  const refusal = refusalOf(ctx);
  if (refusal !== null) return reply.error(refusal);
  ctx.budget.hold(found.reduce((sum, arg) => sum + args.length(arg) + KEY_HEAP_BYTES, 0));
  const names = Array.from(found, (arg) => args.text(arg));
  const hasHistories = ctx.ks.slots !== null && ctx.versions!.rules !== null;
  const all = new Set(hasHistories ? names.flatMap((name) => withHistory(ctx, name)) : names);
  const keys = Array.from(all, (name) => Buffer.from(name, 'latin1'));
  const { features, commands } = ctx.session!.server;
  if (!features.migrate!.begin(ctx, commands.lookupOwn(args)!, { ...order, keys })) reply.error(ERR.OOM);
}

/**
 * Returns a key followed by its history key, as far as they exist and the user may migrate them. In cluster mode they
 * are migrated together; otherwise each node would store half of the history.
 */
function withHistory(ctx: CommandContext, name: string): string[] {
  const key = Buffer.from(keyOfHistory(name) ?? name, 'latin1');
  const ks = ctx.spaceOf(ctx.shardOfKey(key, 0, key.length));
  const { user, server } = ctx.session!;
  const command = server.commands.lookupOwn(ctx.args)!;
  return [key, historyKey(key, 0, key.length)]
    .filter((one) => ks.find(ctx.db, ks.hasher.hash(one, 0, one.length), one, 0, one.length) !== 0)
    .map((one) => one.toString('latin1'))
    .filter(
      (one) => findDenial(user, command, Args.of('migrate', ctx.args.text(1), '', one, '', ''), ctx.db) === ALLOWED,
    );
}
