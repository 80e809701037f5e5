/**
 * FUNCTION and its subcommands. Function libraries are part of the data set: a command that changes them holds all
 * latches and is journaled in all shards as one transaction (rule "closed records"). A replay applies only the records
 * of shard 0.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { refusesRdbVersion } from '../../engine/api/dump-dialect.ts';
import { wrongFormError } from '../../engine/api/errors.ts';
import { replyHelp } from '../../engine/api/help-reply.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { libraryName } from '../../engine/scripting/script-header.ts';
import { RUNS } from '../../engine/scripting/script-store.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';
import { readRdbLibrary } from '../../storage/keyspace/rdb/rdb-library.ts';
import { isPayload, PAYLOAD_TAIL_BYTES, payloadVersion } from '../../storage/keyspace/rdb/rdb-payload.ts';
import { RDB_OPCODE, RDB_VERSION } from '../../storage/keyspace/rdb/rdb-types.ts';
import { DamagedRdbError, RdbReader } from '../../storage/types/encodings/rdb-reader.ts';
import { RdbWriter } from '../../storage/types/encodings/rdb-writer.ts';
import { killRunning } from './script-cache.ts';

const BAD_PAYLOAD = 'ERR DUMP payload version or checksum are wrong';
const OUT_OF_CAPACITY = 'OOM not enough memory to store another library';

function record(ctx: CommandContext, words: readonly (string | Buffer)[]): void {
  const effect = ctx.effectInAll(0, words.length);
  for (const word of words) {
    if (typeof word === 'string') effect.argText(word);
    else effect.arg(word, 0, word.length);
  }
  ctx.countChanges();
}

/** Returns true if a shard other than shard 0 is replaying this record. Shard 0 has the same record and applies it. */
function isDuplicateRecord(ctx: CommandContext): boolean {
  return ctx.origin.replaysRecords && ctx.commandShards.ids[0] !== 0;
}

/**
 * Returns true if the client is connected to a per-worker node port and a library with identical code is already
 * loaded. A cluster client sends a library to every node, but these nodes share their libraries, so the repetition is
 * not a conflict.
 */
function isLoadedViaOtherNode(ctx: CommandContext, code: Buffer): boolean {
  if (!ctx.isAtNode) return false;
  const { store } = ctx.scripting!;
  store.sync();
  const named = libraryName(code);
  return typeof named !== 'string' && store.libraries.get(named.name)?.equals(code) === true;
}

/**
 * Returns the memory limit in bytes for `LoadedLibraries.add`, or null (no limit) for a master's commands and during
 * replay.
 */
function libraryBudget(ctx: CommandContext): number | null {
  return ctx.isRecord ? null : ctx.scripting!.budgetBytes;
}

export function functionLoad(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  for (let i = 2; i < args.count - 1; i++)
    if (!args.equalsIgnoreCase(i, 'replace')) return reply.error(`ERR Unknown option given: ${args.text(i)}`);
  const mayReplace = args.count > 3;
  const code = args.bytes(args.count - 1);
  const { scripting } = ctx;
  if (ctx.origin.replaysRecords) return replayLoad(ctx, code, reply);
  const loaded = scripting!.libraries.add(code, mayReplace || isLoadedViaOtherNode(ctx, code), libraryBudget(ctx));
  if (typeof loaded === 'string') return reply.error(loaded);
  record(ctx, ['FUNCTION', 'LOAD', 'REPLACE', code]);
  reply.bulkText(loaded.name);
}

function replayLoad(ctx: CommandContext, code: Buffer, reply: ReplyWriter): void {
  const named = libraryName(code);
  if (typeof named === 'string') return reply.error(named);
  if (!isDuplicateRecord(ctx) && !ctx.scripting!.store.putLibrary(named.name, code))
    return reply.error(OUT_OF_CAPACITY);
  reply.bulkText(named.name);
}

export function functionDelete(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const name = args.text(2);
  const { store } = ctx.scripting!;
  store.sync();
  if (!isDuplicateRecord(ctx)) {
    // A missing library is not an error in two cases. A cluster client sends this command to every node, and the first
    // node has already deleted the library for all. And a journal that an earlier version started with CONFIG SET
    // appendonly yes lacks the libraries that existed at that time.
    const mayBeMissing = ctx.isAtNode || ctx.origin.replaysRecords;
    if (!store.libraries.has(name)) return mayBeMissing ? reply.ok() : reply.error('ERR Library not found');
    store.deleteLibrary(name);
    record(ctx, ['FUNCTION', 'DELETE', args.bytes(2)]);
  }
  reply.ok();
}

export function functionFlush(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'FUNCTION'));
  const isMode = args.count === 3 && (args.equalsIgnoreCase(2, 'sync') || args.equalsIgnoreCase(2, 'async'));
  if (args.count !== 2 && !isMode) return reply.error('ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
  if (!isDuplicateRecord(ctx)) {
    ctx.scripting!.store.flushLibraries();
    ctx.scripting!.store.changeJsonSettings(RUNS.function);
    record(ctx, ['FUNCTION', 'FLUSH']);
  }
  reply.ok();
}

// ---- dump and restore

export function functionDump(session: Session, _args: Args, reply: ReplyWriter): void {
  const writer = new RdbWriter();
  for (const code of session.server.scripting.store.libraryPayloads()) {
    writer.byte(RDB_OPCODE.function2);
    writer.string(code, 0, code.length);
  }
  writer.sealPayload(0, RDB_VERSION);
  reply.bulk(writer.buf, 0, writer.pos);
}

type Policy = 'append' | 'flush' | 'replace';

export function functionRestore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let policy: Policy = 'append';
  if (args.count > 4) return reply.error(wrongFormError(args, 'FUNCTION'));
  if (args.count === 4) {
    const chosen = (['append', 'flush', 'replace'] as const).find((word) => args.equalsIgnoreCase(3, word));
    if (chosen === undefined)
      return reply.error('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
    policy = chosen;
  }
  // Accept an empty payload body (length 0), which is what a server without libraries dumps.
  if (!isPayload(args.buf, args.starts[2], args.ends[2], 0)) return reply.error(BAD_PAYLOAD);
  if (refusesRdbVersion(ctx, payloadVersion(args.buf, args.ends[2]))) return reply.error(BAD_PAYLOAD);
  const codes = codesIn(args.bytes(2));
  if (codes === null) return reply.error('ERR failed loading functions payload');
  const errorText = restore(ctx, codes, policy);
  if (errorText !== null) reply.error(errorText);
  else reply.ok();
}

function codesIn(payload: Buffer): Buffer[] | null {
  const reader = new RdbReader(payload, 0, payload.length - PAYLOAD_TAIL_BYTES);
  const codes: Buffer[] = [];
  try {
    while (reader.pos < payload.length - PAYLOAD_TAIL_BYTES) {
      const code = readRdbLibrary(reader.byte(), reader);
      if (code === null) return null;
      codes.push(Buffer.from(code, 'latin1'));
    }
  } catch (error) {
    if (!(error instanceof DamagedRdbError)) throw error;
    return null;
  }
  return codes;
}

/**
 * Loads the libraries atomically: if one fails, the previous libraries are restored. Returns an error message, or null
 * on success.
 */
function restore(ctx: CommandContext, codes: readonly Buffer[], policy: Policy): string | null {
  const scripting = ctx.scripting!;
  const { store } = scripting;
  const before = store.saveLibraries();
  if (policy === 'flush') store.flushLibraries();
  for (const code of codes) {
    const loaded = scripting.libraries.add(
      code,
      policy === 'replace' || isLoadedViaOtherNode(ctx, code),
      libraryBudget(ctx),
    );
    if (typeof loaded !== 'string') continue;
    store.restoreLibraries(before);
    // Remove the quotes around the name, to match Redis's error for FUNCTION RESTORE.
    return loaded.replace(/'(.*)' already exists$/, '$1 already exists');
  }
  if (policy === 'flush') record(ctx, ['FUNCTION', 'FLUSH']);
  for (const code of codes) record(ctx, ['FUNCTION', 'LOAD', 'REPLACE', code]);
  return null;
}

// ---- list and statistics

export function functionList(session: Session, args: Args, reply: ReplyWriter): void {
  let pattern: Buffer | null = null;
  let withCode = false;
  for (let i = 2; i < args.count; i++) {
    if (!withCode && args.equalsIgnoreCase(i, 'withcode')) withCode = true;
    else if (pattern === null && args.equalsIgnoreCase(i, 'libraryname')) {
      if (++i >= args.count) return reply.error('ERR library name argument was not given');
      pattern = args.bytes(i);
    } else return reply.error(`ERR Unknown argument ${args.text(i)}`);
  }
  const { scripting } = session.server;
  scripting.libraries.sync();
  scripting.libraries.retryFailed();
  const names = [...scripting.store.libraries.keys()].filter((name) => pattern === null || fits(pattern, name));
  reply.array(names.length);
  for (const name of names) replyLibrary(session, name, withCode, reply);
}

function fits(pattern: Buffer, name: string): boolean {
  const bytes = Buffer.from(name, 'latin1');
  return globMatch(pattern, 0, pattern.length, bytes, 0, bytes.length, true);
}

function replyLibrary(session: Session, name: string, withCode: boolean, reply: ReplyWriter): void {
  const { scripting } = session.server;
  const functions = scripting.libraries.functionsOf(name);
  const error = scripting.libraries.errorOf(name);
  reply.map(3 + (withCode ? 1 : 0) + (error === undefined ? 0 : 1));
  reply.bulkText('library_name');
  reply.bulkText(name);
  reply.bulkText('engine');
  reply.bulkText('LUA');
  reply.bulkText('functions');
  reply.array(functions.length);
  for (const one of functions) {
    reply.map(3);
    reply.bulkText('name');
    reply.bulkText(one.name);
    reply.bulkText('description');
    if (one.description === null) reply.null();
    else reply.bulkText(one.description);
    reply.bulkText('flags');
    reply.set(one.flags.length);
    for (const flag of one.flags) reply.simple(flag);
  }
  if (error !== undefined) {
    reply.bulkText('load_error');
    reply.bulkText(error);
  }
  if (!withCode) return;
  const code = scripting.store.libraries.get(name)!;
  reply.bulkText('library_code');
  reply.bulk(code, 0, code.length);
}

export function functionStats(session: Session, _args: Args, reply: ReplyWriter): void {
  const { scripting } = session.server;
  scripting.libraries.sync();
  reply.map(2);
  reply.bulkText('running_script');
  replyRunning(session, reply);
  reply.bulkText('engines');
  reply.map(1);
  reply.bulkText('LUA');
  reply.map(2);
  reply.bulkText('libraries_count');
  reply.integer(scripting.store.libraries.size);
  reply.bulkText('functions_count');
  reply.integer(scripting.libraries.functionCount);
}

/**
 * Replies with the name, command and duration of the longest-running function or script, or with null if none is
 * running.
 */
function replyRunning(session: Session, reply: ReplyWriter): void {
  const { server } = session;
  const { store } = server.scripting;
  const now = server.uptimeMs();
  const thread = store.slowThread(0, now);
  const running = thread === 0 ? null : store.description(thread);
  if (running === null) return reply.null();
  const [name, ...command] = running;
  reply.map(3);
  reply.bulkText('name');
  reply.bulkText(name);
  reply.bulkText('command');
  reply.array(command.length);
  for (const word of command) reply.bulkText(word);
  reply.bulkText('duration_ms');
  reply.integer(Math.round(store.runsForMs(thread, now)));
}

export function functionKill(session: Session, _args: Args, reply: ReplyWriter): void {
  killRunning(session, RUNS.function, reply);
}

export function functionHelp(_session: Session, _args: Args, reply: ReplyWriter): void {
  replyHelp(reply, 'FUNCTION', [
    'DELETE <library-name>',
    '    Delete a library with its functions.',
    'DUMP',
    '    Serialize all libraries for RESTORE.',
    'FLUSH [ASYNC|SYNC]',
    '    Delete all libraries.',
    'KILL',
    '    Terminate the running function, unless it has already modified data.',
    'LIST [LIBRARYNAME <pattern>] [WITHCODE]',
    '    List the libraries and their functions.',
    'LOAD [REPLACE] <function-code>',
    '    Load a library.',
    'RESTORE <serialized-value> [FLUSH|APPEND|REPLACE]',
    '    Restore libraries from a FUNCTION DUMP payload.',
    'STATS',
    '    Show the running function, and the number of libraries and functions.',
  ]);
}
