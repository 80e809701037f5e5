/**
 * Commands at run time: `Command` has the numbers and bits that follow from a spec, `CommandTable` finds a command by the bytes of its
 * name.
 */

import type { Args } from '../../resp/args.ts';
import { GATE_BITS, READ_GATE_BITS } from '../../storage/shard/shared-memory.ts';
import { CATEGORIES } from '../acl/categories.ts';
import { KEY_USE } from '../acl/selector.ts';
import { COMMAND_CAPACITY } from '../stats/command-stats.ts';
import { HTTP_WORDS } from './http-request.ts';
import { type CommandSpec, type DataHandler, FLAG, type KeyFlag, type KeySpec, type SessionHandler } from './spec.ts';

/** Which shards a command latches, as numbers. */
export const REACH = { keys: 0, all: 1, chosen: 2 } as const;

const QUOTED_BYTES = 128;
const REMEMBERED_NAME_BYTES = 16;

/** A command or subcommand at run time: its spec, and the numbers and bits that are computed from it once. */
export class Command {
  readonly spec: CommandSpec;
  /** Index in CommandTable.byId and in the statistics. Other threads know the command by it. */
  readonly id: number;
  /** 'get', or 'client|list' for a subcommand. */
  readonly fullName: string;
  readonly parent: Command | null;
  /** Id of the command that ACL rules name: hidden subcommands have the rights of their container. */
  readonly aclId: number;
  /** Its name in journals, in capitals. Clients may use another (rename-command). */
  readonly ownName: Buffer;
  readonly arity: number;
  readonly flagBits: number;
  readonly categoryBits: number;
  readonly isWrite: boolean;
  readonly handsOut: boolean;
  /** The shards that it latches, as a value of REACH. */
  readonly reach: number;
  readonly run: DataHandler | null;
  readonly session: SessionHandler | null;
  /** It only has subcommands. */
  readonly isContainer: boolean;
  /** Positions of the keys for clients that do not know key specs. All three are 0 if there are no keys. */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /** True if it has exactly one key, argument `firstKey`. The arity ensures that this argument exists. */
  readonly oneKey: boolean;
  /** True if its key arguments only stand for slots, as shard channels do. */
  readonly namesNoKeys: boolean;
  /** What it does with its only key, as bits of KEY_USE. It is -1 if that depends on the arguments, or if there is not exactly one key. */
  readonly onlyKeyUse: number;
  /** It is never forwarded to another thread. */
  readonly runsOnClientThread: boolean;
  /** It runs a script (src/engine/dispatch/scripts.ts). */
  readonly isScript: boolean;
  /** It runs what MULTI has queued (src/engine/dispatch/transactions.ts). */
  readonly runsTransaction: boolean;
  /** CLIENT CACHING still applies to the command after this one. */
  readonly keepsCachingChoice: boolean;
  /** The gate checks nothing of its form except the number of arguments. */
  readonly isPlain: boolean;
  /** The bits of STATE that make the command go through the whole gate (src/engine/dispatch/gate.ts). */
  readonly gateBits: number;
  /** It may run under a latch that is kept over several commands of a pipeline: src/engine/dispatch/pipeline-batch.ts. */
  readonly fitsPipelineBatch: boolean;
  /** The index of the first argument of `storedValues`, or 0 if there is none. */
  readonly firstValue: number;
  /** The spec's `payloadArg`, or 0 if it has none. */
  readonly payloadArg: number;
  readonly hasSteps: boolean;
  subcommands: NameTable | null = null;
  /** Clients use another name (rename-command). */
  isRenamed = false;
  /** Its name is enough to find it: it has no subcommands and no new name. So CommandTable can remember it as the last command. */
  isKnownByName: boolean;

  constructor(spec: CommandSpec, id: number, parent: Command | null) {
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
    this.run = spec.run ?? null;
    this.session = spec.session ?? null;
    this.isContainer = spec.subcommands !== undefined && this.run === null && this.session === null;
    this.firstKey = keys.first;
    this.lastKey = keys.last;
    this.keyStep = keys.step;
    this.runsOnClientThread = spec.runsOnClientThread === true;
    this.isScript = spec.runsScript === true;
    this.runsTransaction = spec.runsTransaction === true;
    this.keepsCachingChoice = (parent?.spec ?? spec).keepsCachingChoice === true;
    this.isPlain = !this.isContainer && !this.runsOnClientThread && (this.flagBits & FLAG.protected) === 0;
    this.firstValue = spec.storedValues?.first ?? 0;
    this.payloadArg = spec.payloadArg ?? 0;
    this.hasSteps = spec.steps !== undefined;
    this.oneKey = this.reach === REACH.keys && !keys.movable && keys.first > 0 && keys.first === keys.last;
    this.namesNoKeys = spec.keys.some(({ flags }) => flags.includes('not_key'));
    const isOnlyKey = this.oneKey && spec.keyUse === undefined && !this.namesNoKeys;
    this.onlyKeyUse = isOnlyKey ? keyUseOf(spec.keys[0].flags) : -1;
    this.isKnownByName = spec.subcommands === undefined;
    this.gateBits = (this.flagBits & (FLAG.write | FLAG.may_replicate)) === 0 ? READ_GATE_BITS : GATE_BITS;
    this.fitsPipelineBatch =
      this.isPlain && this.oneKey && this.run !== null && this.session === null && !this.isScript;
  }

  /** Returns true if the command accepts `count` arguments. The count includes the name. */
  arityFits(count: number): boolean {
    return this.arity >= 0 ? count === this.arity : count >= -this.arity;
  }

  /** Returns the subcommand that the second argument names, or this command. */
  withSubcommand(args: Args): Command {
    if (this.subcommands === null || args.count < 2) return this;
    return this.subcommands.find(args.buf, args.starts[1], args.ends[1]) ?? this;
  }

  /** The name in CLIENT LIST and INFO. Hidden subcommands have that of their container. */
  get shownName(): string {
    return this.parent?.spec.hiddenSubcommands ? this.parent.fullName : this.fullName;
  }

  /** Returns the subcommands that COMMAND shows, in the order of the spec. */
  shownSubcommands(): readonly Command[] {
    return this.subcommands === null || this.spec.hiddenSubcommands ? [] : this.subcommands.commands;
  }
}

/** Returns true if the command reads or changes keys, itself or through the commands that it runs. */
export function usesData(command: Command): boolean {
  return command.run !== null || command.isScript || command.runsTransaction;
}

/** Longest name that fits into the two words of the quick table. */
const QUICK_BYTES = 8;
const ONLY_LETTERS = /^[a-z]+$/;
const NO_NAME = new Uint8Array(0);

/**
 * Finds commands by name, ignoring case, without making a string.
 *
 * Names of up to 8 letters, which most commands have, are compared as two words of bytes with bit 5 set. For letters this is exactly a
 * comparison that ignores case. Other names are compared byte by byte.
 */
export class NameTable {
  readonly commands: readonly Command[];
  private readonly mask: number;
  private readonly quickCommands: (Command | null)[];
  private readonly quickLow: Int32Array;
  private readonly quickHigh: Int32Array;
  private readonly slowCommands: (Command | null)[];
  private readonly slowNames: Uint8Array[];

  /** `newNames` has the names of renamed commands. */
  constructor(commands: readonly Command[], newNames: ReadonlyMap<Command, string> = new Map()) {
    let size = 4;
    while (size < commands.length * 4) size *= 2;
    this.commands = commands;
    this.mask = size - 1;
    this.quickCommands = new Array(size).fill(null);
    this.quickLow = new Int32Array(size);
    this.quickHigh = new Int32Array(size);
    this.slowCommands = this.quickCommands.slice();
    this.slowNames = new Array(size).fill(NO_NAME);
    for (const command of commands) this.add(command, newNames.get(command) ?? command.spec.name);
  }

  /** Adds a command under the name `text`, which must be in lower case. */
  private add(command: Command, text: string): void {
    const name = Buffer.from(text, 'latin1');
    if (this.find(name, 0, name.length) !== null) throw new Error(`two commands are called ${text}`);
    if (name.length <= QUICK_BYTES && ONLY_LETTERS.test(text)) {
      const low = foldedWord(name, 0, Math.min(name.length, 4));
      const high = foldedWord(name, 4, name.length);
      let slot = this.quickHome(low, high);
      while (this.quickCommands[slot] !== null) slot = (slot + 1) & this.mask;
      this.quickCommands[slot] = command;
      this.quickLow[slot] = low;
      this.quickHigh[slot] = high;
    } else {
      let slot = this.slowHome(name, 0, name.length);
      while (this.slowCommands[slot] !== null) slot = (slot + 1) & this.mask;
      this.slowCommands[slot] = command;
      this.slowNames[slot] = name;
    }
  }

  private quickHome(low: number, high: number): number {
    const mixed = Math.imul(low, 0x9e3779b1) ^ Math.imul(high, 0x85ebca6b);
    return (mixed ^ (mixed >>> 15)) & this.mask;
  }

  private slowHome(bytes: Uint8Array, start: number, end: number): number {
    let hash = end - start;
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (bytes[i] | 0x20)) | 0;
    return (hash ^ (hash >>> 11)) & this.mask;
  }

  find(bytes: Uint8Array, start: number, end: number): Command | null {
    if (end - start <= QUICK_BYTES) {
      // Words of different length always differ, because no folded byte is 0.
      const middle = Math.min(end, start + 4);
      const low = foldedWord(bytes, start, middle);
      const high = foldedWord(bytes, middle, end);
      for (let slot = this.quickHome(low, high); ; slot = (slot + 1) & this.mask) {
        const command = this.quickCommands[slot];
        if (command === null) break;
        if (this.quickLow[slot] === low && this.quickHigh[slot] === high) return command;
      }
    }
    return this.findSlow(bytes, start, end);
  }

  private findSlow(bytes: Uint8Array, start: number, end: number): Command | null {
    const length = end - start;
    for (let slot = this.slowHome(bytes, start, end); ; slot = (slot + 1) & this.mask) {
      const command = this.slowCommands[slot];
      if (command === null) return null;
      const name = this.slowNames[slot];
      if (name.length !== length) continue;
      let i = 0;
      while (i < length && lowerCase(bytes[start + i]) === name[i]) i++;
      if (i === length) return command;
    }
  }
}

/** Returns up to four bytes as one word, with bit 5 of each set. */
function foldedWord(bytes: Uint8Array, start: number, end: number): number {
  let word = 0;
  for (let i = start; i < end; i++) word = (word << 8) | bytes[i] | 0x20;
  return word;
}

function lowerCase(byte: number): number {
  return byte >= 65 && byte <= 90 ? byte | 0x20 : byte;
}

/** All commands of the server. */
export class CommandTable {
  /** Top-level commands that clients can call, by family. */
  topLevel: readonly Command[];
  /** All commands and subcommands, by id. */
  readonly byId: readonly Command[];
  /** Top-level commands by their original names, which journals use. */
  private readonly ownNames: NameTable;
  /** Top-level commands by the names that clients use; the same table if none is renamed. */
  private names: NameTable;
  private readonly newNames = new Map<Command, string>();

  constructor(specs: readonly CommandSpec[] | CommandTable) {
    if (specs instanceof CommandTable) {
      this.topLevel = specs.topLevel;
      this.byId = specs.byId;
      this.names = this.ownNames = specs.ownNames;
      return;
    }
    const commands: Command[] = [];
    this.topLevel = specs.map((spec) => {
      const command = new Command(spec, commands.length, null);
      commands.push(command);
      if (spec.subcommands !== undefined) command.subcommands = new NameTable(addSubcommands(command, commands));
      return command;
    });
    if (commands.length > COMMAND_CAPACITY)
      throw new Error(`${commands.length} commands, room for ${COMMAND_CAPACITY}`);
    this.byId = commands;
    this.names = this.ownNames = new NameTable(this.topLevel);
  }

  /** Returns a table of the same commands, which can be renamed without a change of this one. Servers in one thread share the commands. */
  copy(): CommandTable {
    return new CommandTable(this);
  }

  /**
   * Applies rename-command: clients must use `newName`, and cannot use the command at all if it is empty. Journals keep the original name. Returns
   * the error, or null.
   */
  rename(name: string, newName: string): string | null {
    const command = this.byName(name);
    if (command === null || command.parent !== null) return `there is no command '${name}'`;
    const wanted = newName.toLowerCase();
    if (HTTP_WORDS.includes(wanted)) return `'${newName}' is how HTTP requests begin, which are always refused`;
    const commands = this.topLevel.filter((other) => other !== command || wanted !== '');
    const bytes = Buffer.from(wanted, 'latin1');
    const isTaken = wanted !== '' && ![null, command].includes(this.names.find(bytes, 0, bytes.length));
    if (isTaken) return `there is a command '${newName}' already`;
    this.newNames.set(command, wanted);
    command.isRenamed = true;
    command.isKnownByName = false;
    this.topLevel = commands;
    this.names = new NameTable(commands, this.newNames);
    this.lastLength = 0;
    return null;
  }

  // The last command is cached, because pipelines mostly repeat one command, spelled the same.
  private readonly lastName = new Uint8Array(REMEMBERED_NAME_BYTES);
  private lastLength = 0;
  private lastCommand: Command | null = null;

  /**
   * Returns a client's command or subcommand, or null if it does not exist. Clears the frame of a renamed command, so that journals do not copy it
   * with a name that only clients use.
   */
  lookup(args: Args): Command | null {
    const buf = args.buf;
    const start = args.starts[0];
    const length = args.ends[0] - start;
    if (length === this.lastLength) {
      const name = this.lastName;
      let i = 0;
      while (i < length && buf[start + i] === name[i]) i++;
      if (i === length) return this.lastCommand;
    }
    const command = this.names.find(buf, start, start + length);
    if (command === null) return null;
    if (command.isKnownByName) {
      if (length <= REMEMBERED_NAME_BYTES) this.remember(command, buf, start, length);
      return command;
    }
    if (command.isRenamed) args.frameStart = args.frameEnd = -1;
    return command.withSubcommand(args);
  }

  /** Finds a command by its name alone. Returns null if it does not exist, has subcommands, or has been renamed. */
  lookupName(args: Args): Command | null {
    const command = this.names.find(args.buf, args.starts[0], args.ends[0]);
    return command?.isKnownByName === true ? command : null;
  }

  /** Works like `lookup` for records of journals: it uses the original names, not those of rename-command. */
  lookupOwn(args: Args): Command | null {
    if (this.names === this.ownNames) return this.lookup(args);
    return this.ownNames.find(args.buf, args.starts[0], args.ends[0])?.withSubcommand(args) ?? null;
  }

  private remember(command: Command, buf: Buffer, start: number, length: number): void {
    for (let i = 0; i < length; i++) this.lastName[i] = buf[start + i];
    this.lastLength = length;
    this.lastCommand = command;
  }

  /** Finds a command for COMMAND INFO and similar. `fullName` is 'get' or 'client|list', in any case. */
  byName(fullName: string): Command | null {
    const bar = fullName.indexOf('|');
    const first = Buffer.from(bar < 0 ? fullName : fullName.slice(0, bar), 'latin1');
    const command = this.names.find(first, 0, first.length);
    if (bar < 0 || command === null) return command;
    if (command.subcommands === null || command.spec.hiddenSubcommands) return null;
    const second = Buffer.from(fullName.slice(bar + 1), 'latin1');
    return command.subcommands.find(second, 0, second.length);
  }
}

/** Creates the subcommands and appends them to `commands`. Hidden ones get an id too, because commands are forwarded by id. */
function addSubcommands(parent: Command, commands: Command[]): Command[] {
  return parent.spec.subcommands!.map((spec) => {
    const command = new Command(spec, commands.length, parent);
    commands.push(command);
    return command;
  });
}

/** Returns bits of KEY_USE, or 0 if the command only tells whether a key exists or how long it is. Then any right for the key is enough. */
export function keyUseOf(flags: readonly KeyFlag[]): number {
  const isWritten = flags.some((flag) => flag === 'update' || flag === 'insert' || flag === 'delete');
  return (flags.includes('access') ? KEY_USE.read : 0) | (isWritten ? KEY_USE.write : 0);
}

function categoryBits(spec: CommandSpec, flagBits: number): number {
  let bits = 0;
  for (let i = 0; i < spec.acl.length; i++) bits |= categoryBit(spec, spec.acl[i]);
  if ((flagBits & FLAG.write) !== 0) bits |= categoryBit(spec, 'write');
  if ((flagBits & FLAG.readonly) !== 0 && !spec.acl.includes('scripting')) bits |= categoryBit(spec, 'read');
  if ((flagBits & FLAG.admin) !== 0) bits |= categoryBit(spec, 'admin') | categoryBit(spec, 'dangerous');
  if ((flagBits & FLAG.pubsub) !== 0) bits |= categoryBit(spec, 'pubsub');
  if ((flagBits & FLAG.blocking) !== 0) bits |= categoryBit(spec, 'blocking');
  return bits | categoryBit(spec, (flagBits & FLAG.fast) !== 0 ? 'fast' : 'slow');
}

function categoryBit(spec: CommandSpec, name: string): number {
  const bit = CATEGORIES.indexOf(name);
  if (bit < 0) throw new Error(`${spec.name}: no ACL category ${name}`);
  return 1 << bit;
}

/** Returns first, last and step of the key arguments, as older clients expect them. `movable` means that they do not describe all keys. */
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

/** Returns an argument as text for an error line. Line breaks, which would end the line, become blanks. */
function quotable(args: Args, index: number, maxBytes: number): string {
  const end = Math.min(args.ends[index], args.starts[index] + maxBytes);
  return args.buf.toString('latin1', args.starts[index], end).replace(/[\r\n]/g, ' ');
}

/** A pattern for names of commands in lower case, and what to tell a client that sends one. */
export type MissingCommands = readonly [names: RegExp, reason: string];
const missingCommands: MissingCommands[] = [];

/** Registers, for this thread, reasons that the error for an unknown command gives if its name matches. */
export function addMissingCommands(missing: readonly MissingCommands[]): void {
  missingCommands.push(...missing);
}

/** Returns the error text for an unknown command. It quotes the name and the first arguments, shortened as in Redis. */
export function unknownCommandError(args: Args): string {
  const name = quotable(args, 0, QUOTED_BYTES);
  const missing = missingCommands.find(([names]) => names.test(name.toLowerCase()));
  if (missing !== undefined) return `ERR unknown command '${name}': ${missing[1]}`;
  let shown = '';
  for (let i = 1; i < args.count && shown.length < QUOTED_BYTES; i++) {
    shown += `'${quotable(args, i, QUOTED_BYTES - shown.length)}' `;
  }
  return `ERR unknown command '${name}', with args beginning with: ${shown}`;
}

/** Returns the error text for an argument 1 that is not a subcommand of the container. */
export function unknownSubcommandError(args: Args): string {
  const container = quotable(args, 0, QUOTED_BYTES).toUpperCase();
  return `ERR unknown subcommand '${quotable(args, 1, QUOTED_BYTES)}'. Try ${container} HELP.`;
}

/** Returns the error text for a wrong number of arguments. */
export function arityError(command: Command): string {
  return `ERR wrong number of arguments for '${command.fullName}' command`;
}
