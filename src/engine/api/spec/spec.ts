/**
 * The facts of a command: checks before it runs, routing, ACL categories, statistics and COMMAND DOCS follow from them.
 */

import type { Args } from '../../../resp/args.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { ValueSource } from '../../../storage/keyspace/rdb/payload-build.ts';

/** Command flags, with Redis's names. Command.flagBits is a set of them. */
export const FLAG = {
  write: 1 << 0,
  readonly: 1 << 1,
  denyoom: 1 << 2,
  admin: 1 << 3,
  pubsub: 1 << 4,
  noscript: 1 << 5,
  blocking: 1 << 6,
  loading: 1 << 7,
  stale: 1 << 8,
  skip_monitor: 1 << 9,
  skip_slowlog: 1 << 10,
  asking: 1 << 11,
  fast: 1 << 12,
  no_auth: 1 << 13,
  may_replicate: 1 << 14,
  sentinel: 1 << 15,
  only_sentinel: 1 << 16,
  no_mandatory_keys: 1 << 17,
  protected: 1 << 18,
  module: 1 << 19,
  no_async_loading: 1 << 20,
  no_multi: 1 << 21,
  allow_busy: 1 << 22,
  movablekeys: 1 << 23,
} as const;
export type FlagName = keyof typeof FLAG;

/** Flags of a key specification, shown by COMMAND INFO. */
export type KeyFlag =
  | 'RO'
  | 'RW'
  | 'OW'
  | 'RM'
  | 'access'
  | 'update'
  | 'insert'
  | 'delete'
  | 'not_key'
  | 'incomplete'
  | 'variable_flags';

/** Which arguments are keys: Redis's begin_search (an index, or behind a keyword) and find_keys (range or keynum). */
export interface KeySpec {
  flags: KeyFlag[];
  /** Index of the first key argument; the command name is 0. With `keyword` it is where the search for it begins. */
  begin: number;
  /**
   * The keys follow the first argument that equals this word. A negative `begin` searches backwards, from that many
   * arguments before the end.
   */
  keyword?: string;
  find:
    | { kind: 'range'; last: number; step: number; limit: number }
    | { kind: 'keynum'; keynumIndex: number; firstKey: number; step: number }
    /** Only `findKeys` can find them, or nothing can. */
    | { kind: 'unknown' };
  notes?: string;
}

/** Each feature with a group of its own adds the name as a member, by declaration merging. */
// biome-ignore lint/suspicious/noEmptyInterface: features add the members
export interface FeatureCommandGroups {}

export type CommandGroup =
  | 'string'
  | 'bitmap'
  | 'generic'
  | 'connection'
  | 'server'
  | 'list'
  | 'hash'
  | 'set'
  | 'sorted-set'
  | 'stream'
  | 'hyperloglog'
  | 'geo'
  | 'pubsub'
  | 'scripting'
  | 'transactions'
  | keyof FeatureCommandGroups;

/**
 * Which shards a command latches: those of its keys (default), all (FLUSHALL, KEYS, DBSIZE …), or 'chosen':
 * `shardChoice` decides by the arguments.
 */
export type Reach = 'keys' | 'all' | 'chosen';
/** Results of `shardChoice` besides a shard number: all shards, or those of the keys. */
export const SHARD_CHOICE = { all: -1, keys: -2 } as const;

export interface CommandDocArgument {
  name: string;
  type: 'string' | 'integer' | 'double' | 'key' | 'pattern' | 'unix-time' | 'pure-token' | 'oneof' | 'block';
  token?: string;
  optional?: boolean;
  multiple?: boolean;
  multipleToken?: boolean;
  keySpecIndex?: number;
  since?: string;
  deprecatedSince?: string;
  /** The text that a syntax line shows instead of the name. */
  display?: string;
  arguments?: CommandDocArgument[];
}

/** All that a CommandSpec says of a command, except the functions that run it. */
export interface CommandFacts {
  name: string;
  /** The number of arguments, the name included. A negative value means at least -arity. */
  arity: number;
  flags: FlagName[];
  keys: KeySpec[];
  /**
   * ACL categories without '@'. Those that follow from flags (write, read, fast, slow, admin, dangerous …) are added
   * automatically.
   */
  acl: string[];
  since: string;
  group: CommandGroup;
  /** The name of the module that has this command in Redis. It is filled in from FeatureDeclarations.module. */
  module?: string;
  /** A summary in our own words, not copied from Redis. */
  summary: string;
  complexity: string;
  arguments?: CommandDocArgument[];
  tips?: string[];
  history?: [version: string, change: string][];
  deprecatedSince?: string;
  /** Which command to use instead, in Markdown. */
  replacedBy?: string;
  docFlags?: ('deprecated' | 'syscmd')[];
  reach?: Reach;
  /**
   * Returns the one shard that this call latches, or a SHARD_CHOICE, if the reach is 'chosen'. It runs before the
   * latches are taken.
   */
  shardChoice?: (args: Args, spaces: readonly Keyspace[], db: number, shardOfSlot: Uint8Array) => number;
  /** Returns the flags that apply with these arguments, for keys with `variable_flags`. */
  keyUse?: (args: Args) => KeyFlag[];
  /** Arguments that are names of channels, or of patterns of channels. The user must be allowed to use them. */
  channels?: 'first' | 'all' | 'patterns';
  /**
   * Returns the error for users who may not read all keys, if the command reads keys that its arguments do not name
   * (SORT … BY). Otherwise it returns null.
   */
  readsUnnamedKeys?: (args: Args) => string | null;
  /**
   * The databases that the user must be allowed to use: all of them, those whose numbers are the arguments, or the
   * selected one. Without it, a command needs the selected one if it has keys or one of the categories keyspace, read
   * and write, and also its `otherDatabase`.
   */
  databases?: 'all' | 'arguments' | 'selected';
  /**
   * Replaces `keys` where they are not exact: writes the indexes of the key arguments into `out` and returns their
   * number.
   */
  findKeys?: (args: Args, out: Int32Array) => number;
  /**
   * Arguments that the command stores unchanged as string values: the first, and the step to the next (0: only one).
   * Each belongs to the only key, or to the key before it. Long ones are copied to the shard before the command runs
   * (large-values.ts).
   */
  storedValues?: {
    first: number;
    step: number;
    /** Returns true if they replace the strings of their keys without a condition. */
    replaces?(args: Args): boolean;
  };
  /**
   * The argument with a DUMP payload for its only key. A long one is read in steps before the command runs
   * (CommandContext.build).
   */
  payloadArg?: number;
  /**
   * Makes `payloadArg` an argument of another format. It is called for a long one before the first step, without
   * latches.
   */
  payloadSource?: (args: Args) => ValueSource;
  /**
   * Its reply has the only copy of what it removed (LPOP) or assigned to the client (XREADGROUP). The client gets this
   * reply even if the journal cannot be written; other writes then reply with an error.
   */
  handsOut?: true;
  /**
   * No other server can run its records, or effects with its name. The replication stream wraps them
   * (wrapped-records.ts).
   */
  isWrapped?: true;
  /** Further names, in lower case, under which other servers record it. Clients cannot use them. */
  recordedAs?: readonly string[];
  /** It only removes and needs no memory: it runs even if the shard is full. */
  freesOnly?: true;
  /**
   * To run again for a blocked client, the command needs the shards of all its keys, not only that of the changed key.
   */
  needsAllKeys?: true;
  /** It is never forwarded to another thread, because it reads or changes the client (CommandContext.session). */
  runsOnClientThread?: true;
  /** An attached thread must not run this read: it needs the latest use of a key, key versions, or the client. */
  needsWorker?: true;
  /** In cluster mode it runs in an open slot whichever keys are here (MIGRATE). */
  movesKeys?: true;
  /** It runs a script (EVAL, FCALL): the dispatcher runs it as an operation of several commands. */
  runsScript?: true;
  /** It runs the commands queued since MULTI (EXEC). */
  runsTransaction?: true;
  /** After MULTI it is not queued: it runs at once, ends the transaction, or is an error. */
  duringMulti?: 'runs' | 'ends' | 'refused';
  /**
   * It runs even on the thread that is running a slow script. Other commands with `allow_busy` wait there until the
   * script ends.
   */
  duringScript?: true;
  /** RESP2 clients may send it while they have subscriptions. */
  forSubscribers?: true;
  /** While writes are refused, it replies with their error: clients use it to check the server (PING). */
  reportsDiskErrors?: true;
  /**
   * It reads the replication stream. So it needs the node that has one, and its reply shows data although it uses no
   * shard.
   */
  showsStream?: true;
  /** CLIENT CACHING still applies to the command after this one. */
  keepsCachingChoice?: true;
  /** It takes a few microseconds for data of any size: only a sample of the calls is timed, as with the flag `fast`. */
  isQuick?: true;
  /**
   * It treats each key alike (DEL, MSET), so its record can be split by keys. The number of arguments per key, the key
   * included.
   */
  argumentsPerKey?: 1 | 2 | 3;
  /**
   * Key argument `key` is changed in another database (MOVE, COPY). `number` returns that database, or -1 for the
   * client's own.
   */
  otherDatabase?: { key: number; number: (args: Args) => number };
  /** Subcommands, with their short names: 'get', not 'config|get'. */
  subcommands?: readonly CommandFacts[];
  /** COMMAND and the statistics show only the container (DEBUG). */
  hiddenSubcommands?: true;
}
