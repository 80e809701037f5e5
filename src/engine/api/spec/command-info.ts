/**
 * What all parts of the server may know of a command at run time. Only the dispatcher needs its handlers (command.ts).
 */

import type { Args } from '../../../resp/args.ts';
import { GATE_BITS, READ_GATE_BITS } from '../../../storage/shard/shared-memory.ts';
import { CATEGORIES } from '../../acl/categories.ts';
import { KEY_USE } from '../../acl/selector.ts';
import type { NameTable } from './name-table.ts';
import { type CommandFacts, FLAG, type KeyFlag, type KeySpec } from './spec.ts';

/** Which shards a command latches, as numbers. */
export const REACH = { keys: 0, all: 1, chosen: 2 } as const;

/** A command or subcommand at run time: its facts, and the numbers and bits that are computed from it once. */
export abstract class CommandInfo {
  readonly spec: CommandFacts;
  /** Index in CommandTable.byId and in the statistics. Other threads know the command by it. */
  readonly id: number;
  /** 'get', or 'client|list' for a subcommand. */
  readonly fullName: string;
  readonly parent: CommandInfo | null;
  /** Id of the command that ACL rules name: hidden subcommands have the rights of their container. */
  readonly aclId: number;
  /** Its name in journals, in capitals. Clients may use another (rename-command). */
  readonly ownName: Buffer;
  readonly arity: number;
  readonly flagBits: number;
  readonly categoryBits: number;
  readonly isWrite: boolean;
  /** It reads or changes keys, itself or through the commands that it runs. */
  abstract readonly usesData: boolean;
  /** It has a data handler, which runs under latches. */
  abstract readonly hasDataHandler: boolean;
  /** It has a session handler, which runs without them. */
  abstract readonly hasSessionHandler: boolean;
  /** It only has subcommands. */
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
  /** True if its key arguments only stand for slots, as shard channels do. */
  readonly namesNoKeys: boolean;
  /**
   * What it does with its only key, as bits of KEY_USE. It is -1 if that depends on the arguments, or if there is not
   * exactly one key.
   */
  readonly onlyKeyUse: number;
  /** It is never forwarded to another thread. */
  readonly runsOnClientThread: boolean;
  /** It runs a script (src/engine/dispatch/atomic/scripts.ts). */
  readonly isScript: boolean;
  /** It runs what MULTI has queued (src/engine/dispatch/atomic/transactions.ts). */
  readonly runsTransaction: boolean;
  /** CLIENT CACHING still applies to the command after this one. */
  readonly keepsCachingChoice: boolean;
  /** The bits of STATE that make the command go through the whole gate (src/engine/dispatch/gate.ts). */
  readonly gateBits: number;
  /** The index of the first argument of `storedValues`, or 0 if there is none. */
  readonly firstValue: number;
  /** The spec's `payloadArg`, or 0 if it has none. */
  readonly payloadArg: number;
  subcommands: NameTable<this> | null = null;
  /** Clients use another name (rename-command). */
  isRenamed = false;
  /**
   * Its name is enough to find it: it has no subcommands and no new name. So CommandTable can remember it as the last
   * command.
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
    this.isScript = spec.runsScript === true;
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

  /** The name in CLIENT LIST and INFO. Hidden subcommands have that of their container. */
  get shownName(): string {
    return this.parent?.spec.hiddenSubcommands ? this.parent.fullName : this.fullName;
  }

  /** Returns the subcommands that COMMAND shows, in the order of the spec. */
  shownSubcommands(): readonly this[] {
    return this.subcommands === null || this.spec.hiddenSubcommands ? [] : this.subcommands.commands;
  }
}

/** The commands of the server, to look at. CommandTable implements it, and describes the members. */
export interface CommandDirectory {
  readonly topLevel: readonly CommandInfo[];
  readonly byId: readonly CommandInfo[];
  lookup(args: Args): CommandInfo | null;
  lookupOwn(args: Args): CommandInfo | null;
  byName(fullName: string): CommandInfo | null;
}

/**
 * Returns bits of KEY_USE, or 0 if the command only tells whether a key exists or how long it is. Then any right for
 * the key is enough.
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
 * Returns first, last and step of the key arguments, as older clients expect them. `movable` means that they do not
 * describe all keys.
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
