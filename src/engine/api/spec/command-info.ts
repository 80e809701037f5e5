/**
 * The run-time metadata of a command, available to all parts of the server. Only the dispatcher needs the handlers
 * (command.ts).
 */

import type { Args } from '../../../resp/args.ts';
import { GATE_BITS, READ_GATE_BITS } from '../../../storage/shard/shared-memory.ts';
import { CATEGORIES } from '../../acl/categories.ts';
import { KEY_USE } from '../../acl/selector.ts';
import type { NameTable } from './name-table.ts';
import { type CommandFacts, FLAG, type KeyFlag, type KeySpec } from './spec.ts';

/** Which shards a command latches, as numbers. */
export const REACH = { keys: 0, all: 1, chosen: 2 } as const;

/** A command or subcommand at run time: its spec, and values precomputed from the spec. */
export abstract class CommandInfo {
  readonly spec: CommandFacts;
  /** The index in CommandTable.byId and in the statistics. It also identifies the command between threads. */
  readonly id: number;
  /** 'get', or 'client|list' for a subcommand. */
  readonly fullName: string;
  readonly parent: CommandInfo | null;
  /** The id used for ACL checks. A hidden subcommand uses the id, and thus the permissions, of its container. */
  readonly aclId: number;
  /**
   * The command's original name in upper case, as written to journals. Clients may use a different name
   * (rename-command).
   */
  readonly ownName: Buffer;
  readonly arity: number;
  readonly flagBits: number;
  readonly categoryBits: number;
  readonly isWrite: boolean;
  /** True if the command reads or modifies keys, directly or through the commands that it runs. */
  abstract readonly usesData: boolean;
  /** True if the command only reads its key arguments, so it may run under shared latches. */
  abstract readonly readsOnlyKeys: boolean;
  /** True if the command runs in steps, each under one latch, and if these steps share their latches. */
  abstract readonly hasSteps: boolean;
  abstract readonly sharesSteps: boolean;
  /** True if the command has a data handler, which runs under latches. */
  abstract readonly hasDataHandler: boolean;
  /** True if the command has a session handler, which runs without latches. */
  abstract readonly hasSessionHandler: boolean;
  /** True if the command has subcommands and no handler of its own. */
  abstract readonly isContainer: boolean;
  readonly handsOut: boolean;
  /** The shards that it latches, as a value of REACH. */
  readonly reach: number;
  /** Positions of the keys for clients that do not know key specs. All three are 0 if there are no keys. */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /** True if it has exactly one key, argument `firstKey`. The arity ensures that this argument exists. */
  readonly oneKey: boolean;
  /** True if the command's key arguments are not real keys and only determine the slot, as with shard channels. */
  readonly namesNoKeys: boolean;
  /**
   * The KEY_USE mask for the command's single key. It is -1 if the access depends on the arguments, or if the command
   * does not have exactly one key.
   */
  readonly onlyKeyUse: number;
  /** True if the command needs its client's session, and thus never runs in a pipeline batch. */
  readonly runsOnClientThread: boolean;
  /** True if the command runs a script (src/engine/dispatch/atomic/scripts.ts). */
  readonly isScript: boolean;
  /** True if the command runs the commands queued since MULTI (src/engine/dispatch/atomic/transactions.ts). */
  readonly runsTransaction: boolean;
  /** True if this command does not consume a preceding CLIENT CACHING, which then applies to the next command. */
  readonly keepsCachingChoice: boolean;
  /**
   * The STATE bits that, if set, require the full admission check for this command (src/engine/dispatch/admit/gate.ts).
   */
  readonly gateBits: number;
  /** The index of the first argument of `storedValues`, or 0 if there is none. */
  readonly firstValue: number;
  /** The spec's `payloadArg`, or 0 if it has none. */
  readonly payloadArg: number;
  subcommands: NameTable<this> | null = null;
  /**
   * True if the first argument alone identifies the command: it has no subcommands and is not renamed. CommandTable can
   * then cache it as the last lookup.
   */
  isKnownByName: boolean;

  constructor(spec: CommandFacts, id: number, parent: CommandInfo | null) {
    const keys = legacyKeys(spec.keys);
    this.spec = spec;
    this.id = id;
    this.parent = parent;
    this.aclId = parent?.spec.hiddenSubcommands ? parent.id : id;
    this.fullName = parent === null ? spec.name : `${parent.fullName}|${spec.name}`;
    this.ownName = parent === null ? Buffer.from(spec.name.toUpperCase(), 'latin1') : parent.ownName;
    this.arity = spec.arity;
    this.flagBits = spec.flags.reduce((bits, flag) => bits | FLAG[flag], keys.movable ? FLAG.movablekeys : 0);
    this.categoryBits = categoryBits(spec, this.flagBits);
    this.isWrite = (this.flagBits & FLAG.write) !== 0;
    this.handsOut = spec.handsOut === true;
    this.reach = REACH[spec.reach ?? 'keys'];
    this.firstKey = keys.first;
    this.lastKey = keys.last;
    this.keyStep = keys.step;
    this.runsOnClientThread = spec.runsOnClientThread === true;
    this.isScript = spec.runsScript !== undefined;
    this.runsTransaction = spec.runsTransaction === true;
    this.keepsCachingChoice = (parent?.spec ?? spec).keepsCachingChoice === true;
    this.firstValue = spec.storedValues?.first ?? 0;
    this.payloadArg = spec.payloadArg ?? 0;
    this.oneKey = this.reach === REACH.keys && !keys.movable && keys.first > 0 && keys.first === keys.last;
    this.namesNoKeys = spec.keys.some(({ flags }) => flags.includes('not_key'));
    const isOnlyKey = this.oneKey && spec.keyUse === undefined && !this.namesNoKeys;
    this.onlyKeyUse = isOnlyKey ? keyUseOf(spec.keys[0].flags) : -1;
    this.isKnownByName = spec.subcommands === undefined;
    this.gateBits = (this.flagBits & (FLAG.write | FLAG.may_replicate)) === 0 ? READ_GATE_BITS : GATE_BITS;
  }

  /** Returns true if the command accepts `count` arguments. The count includes the name. */
  arityFits(count: number): boolean {
    return this.arity >= 0 ? count === this.arity : count >= -this.arity;
  }

  /** Returns the subcommand that the second argument names, or this command. */
  withSubcommand(args: Args): this {
    if (this.subcommands === null || args.count < 2) return this;
    return this.subcommands.find(args.buf, args.starts[1], args.ends[1]) ?? this;
  }

  /** The name shown in CLIENT LIST and INFO. A hidden subcommand shows the name of its container. */
  get shownName(): string {
    return this.parent?.spec.hiddenSubcommands ? this.parent.fullName : this.fullName;
  }

  /** Returns the subcommands that COMMAND shows, in the order of the spec. */
  shownSubcommands(): readonly this[] {
    return this.subcommands === null || this.spec.hiddenSubcommands ? [] : this.subcommands.commands;
  }
}

/**
 * A read-only view of the server's commands, without their handlers. CommandTable implements it and documents the
 * members.
 */
export interface CommandDirectory {
  readonly topLevel: readonly CommandInfo[];
  readonly byId: readonly CommandInfo[];
  lookup(args: Args): CommandInfo | null;
  lookupOwn(args: Args): CommandInfo | null;
  byName(fullName: string): CommandInfo | null;
}

/**
 * Converts key spec flags to a KEY_USE mask. Returns 0 if the command only reveals metadata, such as whether the key
 * exists or its length; any permission on the key is then sufficient.
 */
export function keyUseOf(flags: readonly KeyFlag[]): number {
  const isWritten = flags.some((flag) => flag === 'update' || flag === 'insert' || flag === 'delete');
  return (flags.includes('access') ? KEY_USE.read : 0) | (isWritten ? KEY_USE.write : 0);
}

function categoryBits(spec: CommandFacts, flagBits: number): number {
  let bits = 0;
  for (let i = 0; i < spec.acl.length; i++) bits |= categoryBit(spec, spec.acl[i]);
  if ((flagBits & FLAG.write) !== 0) bits |= categoryBit(spec, 'write');
  if ((flagBits & FLAG.readonly) !== 0 && !spec.acl.includes('scripting')) bits |= categoryBit(spec, 'read');
  if ((flagBits & FLAG.admin) !== 0) bits |= categoryBit(spec, 'admin') | categoryBit(spec, 'dangerous');
  if ((flagBits & FLAG.pubsub) !== 0) bits |= categoryBit(spec, 'pubsub');
  if ((flagBits & FLAG.blocking) !== 0) bits |= categoryBit(spec, 'blocking');
  return bits | categoryBit(spec, (flagBits & FLAG.fast) !== 0 || spec.acl.includes('fast') ? 'fast' : 'slow');
}

function categoryBit(spec: CommandFacts, name: string): number {
  const bit = CATEGORIES.indexOf(name);
  if (bit < 0) throw new Error(`${spec.name}: no ACL category ${name}`);
  return 1 << bit;
}

/**
 * Computes the legacy (first, last, step) key range that COMMAND reports for older clients. `movable` is true if that
 * range does not describe all keys.
 */
function legacyKeys(keys: readonly KeySpec[]): { first: number; last: number; step: number; movable: boolean } {
  const none = { first: 0, last: 0, step: 0 };
  if (keys.length === 0) return { ...none, movable: false };
  let movable = keys.some(
    (key) => key.flags.includes('incomplete') || key.find.kind !== 'range' || key.keyword !== undefined,
  );
  if (keys.length === 1 && keys[0].find.kind === 'range' && keys[0].keyword === undefined) {
    const { last, step } = keys[0].find;
    return { first: keys[0].begin, last: last >= 0 ? keys[0].begin + last : last, step, movable };
  }
  let first = 0;
  let last = 0;
  for (const key of keys) {
    if (key.find.kind !== 'range' || key.keyword !== undefined) continue;
    if (key.find.step !== 1 || (last !== 0 && last !== key.begin - 1)) {
      movable = true;
      continue;
    }
    if (first === 0) first = key.begin;
    last = key.find.last >= 0 ? key.begin + key.find.last : key.find.last;
  }
  return first === 0 ? { ...none, movable: true } : { first, last, step: 1, movable };
}
