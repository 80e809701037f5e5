/** DEBUG: commands for tests and debugging. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, wrongFormError } from '../../engine/api/errors.ts';
import { replyHelp } from '../../engine/api/help-reply.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import { parseFloatStrict, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { newHistoryId } from '../../storage/backlog/history-id.ts';
import { TYPE_LIST } from '../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';
import { LIST_ENCODING } from '../../storage/types/lists/list-value.ts';
import type { QuickList } from '../../storage/types/lists/quick-list.ts';
import { encodingName } from '../generic/object.ts';

/** Rejects DEBUG with an unknown subcommand. */
export function debug(_session: Session, args: Args, reply: ReplyWriter): void {
  reply.error(wrongFormError(args, 'DEBUG'));
}

/** Runs DEBUG SLEEP seconds, which blocks this thread and all its clients. Other threads continue. */
export function debugSleep(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  const seconds = parseFloatStrict(args.buf, args.starts[2], args.ends[2]);
  if (seconds > 0) session.server.control.sleepSync(seconds * 1000);
  reply.ok();
}

export function debugReplicate(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count < 3) return reply.error(wrongFormError(args, 'DEBUG'));
  const { propagator } = session.server;
  if (!propagator.reserve(session, args)) return reply.error(ERR.NO_BUFFER);
  propagator.send(session, args.text(2), args, 3);
  reply.ok();
}

export function debugChangeReplId(session: Session, _args: Args, reply: ReplyWriter): void {
  session.server.replication.resetReplicationIds(newHistoryId(session.server.random));
  reply.ok();
}

export function debugSetActiveExpire(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  session.server.control.setActiveExpire(flagOf(args));
  reply.ok();
}

export function debugSkipChecksums(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  session.server.control.skipChecksums(flagOf(args));
  reply.ok();
}

function flagOf(args: Args): boolean {
  const flag = parseInteger(args.buf, args.starts[2], args.ends[2]);
  return flag !== 0 && !Number.isNaN(flag);
}

/** Runs DEBUG SET-DISABLE-DENY-SCRIPTS: allows scripts to run commands with the flag `noscript`. */
export function debugDenyScripts(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  session.server.scripting.store.setFree(args.text(2) !== '0');
  reply.ok();
}

/**
 * Runs DEBUG RELOAD and LOADAOF, which reload the data set from the AOF and reply when loading has finished. With
 * `appendonly no`, LOADAOF loads the files of the last BGREWRITEAOF, if there was one.
 */
export function debugReload(session: Session, isLoadAof: boolean): void {
  session.server.control.ask(session, { kind: 'reload', loadsAof: isLoadAof });
}

export function debugMoveShard(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 4) return reply.error(wrongFormError(args, 'DEBUG'));
  const [shard, to] = [2, 3].map((arg) => parseInteger(args.buf, args.starts[arg], args.ends[arg]));
  if (Number.isNaN(shard + to)) return reply.error(ERR.NOT_INTEGER);
  session.server.control.ask(session, { kind: 'move-shard', shard, to });
}

export function debugLog(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  session.server.control.log(`DEBUG LOG: ${args.bytes(2).toString()}`);
  reply.ok();
}

export function debugError(_session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return reply.error(wrongFormError(args, 'DEBUG'));
  reply.error(args.text(2));
}

/**
 * Runs DEBUG STRINGMATCH-LEN pattern string. Uses the same glob matcher as KEYS, so that tests can try pathological
 * patterns.
 */
export function debugStringmatch(_session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count !== 4) return reply.error(wrongFormError(args, 'DEBUG'));
  const { buf, starts, ends } = args;
  reply.integer(globMatch(buf, starts[2], ends[2], buf, starts[3], ends[3], false) ? 1 : 0);
}

/** Accepts and ignores DEBUG subcommands that control Redis internals which Skein does not have. */
export function debugIgnored(_session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count < 3) reply.error(wrongFormError(args, 'DEBUG'));
  else reply.ok();
}

/** Runs DEBUG OBJECT key. It also shows an expired key that is not removed yet. */
export function debugObject(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const ks = ctx.spaces[ctx.shardOfArg[2]];
  const h = ks.find(ctx.db, ctx.hashes[2], args.buf, args.starts[2], args.ends[2]);
  if (h === 0) return reply.error(ERR.NO_SUCH_KEY);
  const address = `0x${(h >>> 0).toString(16)}0`;
  const usage = `lru:${ks.clockOf(h)} lru_seconds_idle:${ks.idleSeconds(h)}`;
  const nodes = isQuickList(ks, h) ? describeQuickList(ks, ks.structure(h)) : '';
  reply.simple(`Value at:${address} refcount:1 encoding:${encodingName(ks, h)} ${usage}${nodes}`);
}

function isQuickList(ks: Keyspace, h: Handle): boolean {
  return ks.typeOf(h) === TYPE_LIST && ks.encodingOf(h) === LIST_ENCODING.quick;
}

/** Returns the uncompressed bytes of all nodes of a quicklist, and the number of compressed nodes. */
function surveyNodes(quick: QuickList, root: Handle): { bytes: number; compressed: number } {
  const survey = { bytes: 0, compressed: 0 };
  for (let node = quick.first(root); node !== 0; node = quick.next(node)) {
    survey.bytes += quick.nodes.bytes(node);
    if (quick.compressed.has(node)) survey.compressed++;
  }
  return survey;
}

/** Returns the fields that Redis adds for a quicklist, and the number of its compressed nodes. */
function describeQuickList({ values: { lists, limits } }: Keyspace, root: Handle): string {
  const nodes = lists.quick.nodeCount(root);
  const { bytes, compressed } = surveyNodes(lists.quick, root);
  return (
    ` ql_nodes:${nodes} ql_avg_node:${(lists.quick.count(root) / nodes).toFixed(2)}` +
    ` ql_listpack_max:${limits.listMaxListpackSize} ql_compressed:${Number(limits.listCompressDepth !== 0)}` +
    ` ql_uncompressed_size:${bytes} ql_compressed_nodes:${compressed}`
  );
}

/** Verifies the quicklists of a shard, and that their compressed nodes are counted. */
function checkLists(ks: Keyspace): void {
  const { lists, compressedNodes } = ks.values;
  let found = 0;
  for (let db = 0; db < ks.rootCount; db++) {
    ks.forEach(db, (h) => {
      if (!isQuickList(ks, h)) return;
      lists.quick.check(ks.structure(h));
      found += surveyNodes(lists.quick, ks.structure(h)).compressed;
    });
  }
  // The count may be higher, because it includes dropped values and unfinished copies.
  if (compressedNodes.values < found)
    throw new Error(`found ${found} compressed list nodes, but counted ${compressedNodes.values}`);
}

/**
 * Runs DEBUG CHECK: verifies the hash tables, expiry heaps, size counters, lists and slot index of every shard. Throws
 * on a violated invariant.
 */
export function debugCheck(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  for (const shard of ctx.commandShards) {
    const ks = ctx.spaceOf(shard);
    checkLists(ks);
    for (let db = 0; db < ks.rootCount; db++) {
      if (ks.root(db) === 0) continue;
      ks.table.check(ks.root(db));
      ks.expiries.check(db);
      ks.checkSizes(db);
      if (ks.slots === null) continue;
      const entries = new Set<Handle>();
      ks.forEach(db, (h) => entries.add(h));
      ks.slots.check(db, entries);
    }
  }
  reply.ok();
}

export function debugHelp(_session: Session, _args: Args, reply: ReplyWriter): void {
  replyHelp(reply, 'DEBUG', [
    'CHANGE-REPL-ID',
    '    Change the replication ID, which forces a full resynchronization of all replicas.',
    'CHECK',
    '    Verify the tables of all shards. Returns an error if any is corrupt.',
    'DIGEST',
    '    Return a digest of the whole data set.',
    'DIGEST-VALUE <key> [<key> ...]',
    '    Return a digest of the value of each key.',
    'ERROR <text>',
    '    Reply with this error.',
    'LOADAOF',
    '    Discard the data in memory, and load it from the AOF.',
    'LOG <text>',
    '    Write a line to the server log.',
    'MOVE-SHARD <shard> <worker>',
    '    Assign a shard to another worker thread.',
    'OBJECT <key>',
    '    Show low-level information about a key.',
    'PANIC',
    '    Crash the server, simulating an internal error.',
    'POPULATE <count> [<prefix>] [<size>]',
    '    Create <count> keys: <prefix>:<n> is value:<n>, padded with zeros to <size> bytes.',
    'PROTOCOL <type>',
    '    Return a sample reply of the given RESP type.',
    'QUICKLIST-PACKED-THRESHOLD <size>',
    '    Accepted but ignored: a large list element is always stored in its own node.',
    'RELOAD',
    '    Discard the data set and reload it from the AOF.',
    'REPLICATE <command> [<argument> ...]',
    '    Send a command to the replicas without running it.',
    'SEGFAULT',
    '    Crash the server immediately.',
    'SET-ACTIVE-EXPIRE (0|1)',
    '    Turn the periodic removal of expired keys on or off.',
    'SHUFFLE-CLIENTS',
    '    Move every connection to the next worker, as soon as it can move.',
    'SLEEP <seconds>',
    '    Block the worker thread of this connection for <seconds>.',
    'STRINGMATCH-LEN <pattern> <text>',
    '    Check whether <text> matches a glob pattern.',
  ]);
}
