/**
 * The metadata of a command, from which validation, routing, ACL categories, statistics and COMMAND DOCS are derived.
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
  'RO' | 'RW' | 'OW' | 'RM' | 'access' | 'update' | 'insert' | 'delete' | 'not_key' | 'incomplete' | 'variable_flags';

/**
 * A Redis key specification, which identifies the key arguments: begin_search (an index, or after a keyword) and
 * find_keys (range or keynum).
 */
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
    /** The keys cannot be described by a spec. They are found by `findKeys`, if the command defines it. */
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
/** Special results of `shardChoice`, instead of a shard number: latch all shards, or the shards of the keys. */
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

/** The metadata part of a CommandSpec: everything except the handlers. */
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
  /** The name of the Redis module that provides this command. It is filled in from FeatureDeclarations.module. */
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
   * For reach 'chosen': returns the single shard that this call latches, or a SHARD_CHOICE value. It runs before the
   * latches are acquired.
   */
  shardChoice?: (args: Args, spaces: readonly Keyspace[], db: number, shardOfSlot: Uint8Array) => number;
  /** Returns the flags that apply with these arguments, for keys with `variable_flags`. */
  keyUse?: (args: Args) => KeyFlag[];
  /**
   * Which arguments ACL checks as channels: the first argument, all arguments, or all arguments as channel patterns.
   */
  channels?: 'first' | 'all' | 'patterns';
  /**
   * If these arguments make the command read keys that are not among its arguments (SORT … BY), returns the error for
   * users who may not read all keys. Otherwise returns null.
   */
  readsUnnamedKeys?: (args: Args) => string | null;
  /**
   * The databases for which the user needs ACL permission: all databases, the databases numbered by the arguments, or
   * the selected database. By default, a command needs the selected database if it has keys or is in the category
   * keyspace, read or write, and it also needs its `otherDatabase`.
   */
  databases?: 'all' | 'arguments' | 'selected';
  /**
   * Overrides `keys` for commands whose key specs are not exact. Writes the indexes of the key arguments to `out` and
   * returns their number.
   */
  findKeys?: (args: Args, out: Int32Array) => number;
  /**
   * The arguments that the command stores unchanged as string values: the index of the first, and the step to the next
   * (0 if there is only one). Each value belongs to the command's only key, or to the preceding key. Large values are
   * copied into the shard before the command runs (large-values.ts).
   */
  storedValues?: {
    first: number;
    step: number;
    /** Returns true if, with these arguments, the values unconditionally replace the strings stored at their keys. */
    replaces?(args: Args): boolean;
  };
  /**
   * The index of the argument that contains a DUMP payload for the command's only key. A large payload is decoded in
   * steps before the command runs (Prepared.build).
   */
  payloadArg?: number;
  /**
   * Supplies the decoder if `payloadArg` is in a format other than DUMP. Called for a large payload before the first
   * step, without latches.
   */
  payloadSource?: (args: Args) => ValueSource;
  /**
   * The reply contains the only copy of data that the command removed (LPOP) or assigned to the client (XREADGROUP).
   * The client receives this reply even if the journal cannot be written, whereas other writes then reply with an
   * error.
   */
  handsOut?: true;
  /**
   * The replication stream wraps the records with this command's name (wrapped-records.ts), so that only Skein executes
   * them, unless its dialect lists the name in `records`.
   */
  isWrapped?: true;
  /** Additional lower-case names under which other servers record this command. Clients cannot use them. */
  recordedAs?: readonly string[];
  /** The command only removes data and needs no memory, so it runs even if the shard is full. */
  freesOnly?: true;
  /**
   * Re-running the command for a blocked client requires the shards of all its keys, not only the shard of the modified
   * key.
   */
  needsAllKeys?: true;
  /**
   * The timeout of a command that may be run again while it is blocked: its unit in ms, and a function that returns
   * the index of its argument, or 0 if there is none (blocking-timeout.ts).
   */
  timeout?: { unitMs: 1 | 1000; find(args: Args): number };
  /**
   * The command never runs in a pipeline batch or on another thread, because it reads or modifies the client's session
   * (CommandContext.session).
   */
  runsOnClientThread?: true;
  /**
   * An attached thread must not run this read command, because it needs up-to-date key access metadata, key versions,
   * or the session.
   */
  needsWorker?: true;
  /**
   * In cluster mode, the command runs in a slot that is being moved, regardless of which of its keys are on this node
   * (MIGRATE).
   */
  movesKeys?: true;
  /**
   * The command runs a script (EVAL, FCALL), and its first argument is the script's source, its SHA-1 digest, or the
   * name of a function. The dispatcher executes the script as an operation of several commands.
   */
  runsScript?: 'script' | 'sha1' | 'function';
  /** The command's argument becomes the database of the session (SELECT). */
  selectsDatabase?: true;
  /** An idle master sends the command regularly, so it does not wake a replica from idle mode (PING). */
  isHeartbeat?: true;
  /** The command begins a transaction (MULTI). */
  opensTransaction?: true;
  /** The command runs the commands queued since MULTI (EXEC). */
  runsTransaction?: true;
  /**
   * Set for commands that are not queued inside MULTI: the command runs immediately, ends the transaction, or is
   * rejected.
   */
  duringMulti?: 'runs' | 'ends' | 'refused';
  /**
   * The command runs even on the thread that is executing a slow script. Other `allow_busy` commands on that thread
   * wait until the script finishes.
   */
  duringScript?: true;
  /** RESP2 clients may send the command while they have subscriptions. */
  forSubscribers?: true;
  /** A client that reads the change stream may send the command, as an acknowledgement. */
  forStreamReaders?: true;
  /** The next request must not run if this command is rejected (CLIENT ONCE). */
  guardsNextRequest?: true;
  /**
   * While writes are rejected because of a disk error, the command replies with that error, because clients use it as a
   * health check (PING).
   */
  reportsDiskErrors?: true;
  /**
   * The command reads the replication stream. It must therefore run on the node that has the stream, and its reply
   * reveals data although it latches no shard.
   */
  showsStream?: true;
  /** The command does not consume a preceding CLIENT CACHING, which then applies to the next command. */
  keepsCachingChoice?: true;
  /**
   * The command takes a few microseconds regardless of data size, so only a sample of its calls is timed, as with the
   * `fast` flag.
   */
  isQuick?: true;
  /**
   * The number of arguments per key, including the key. Set for commands that treat each key independently (DEL, MSET),
   * so that their records can be split by key.
   */
  argumentsPerKey?: 1 | 2 | 3;
  /**
   * For MOVE and COPY: key argument `key` is modified in another database. `number` returns that database, or -1 if it
   * is the client's selected database.
   */
  otherDatabase?: { key: number; number: (args: Args) => number };
  /** Subcommands, with their short names: 'get', not 'config|get'. */
  subcommands?: readonly CommandFacts[];
  /** COMMAND and the statistics show only the container (DEBUG). */
  hiddenSubcommands?: true;
}
