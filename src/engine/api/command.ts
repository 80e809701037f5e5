/**
 * The run-time representation of commands: `Command` extends CommandInfo with the handlers, and `CommandTable` contains
 * all commands.
 */

import type { Args } from '../../resp/args.ts';
import { COMMAND_CAPACITY } from '../stats/command-stats.ts';
import type { CommandSpec, DataHandler, SessionHandler } from './command-spec.ts';
import { HTTP_WORDS } from './session/http-request.ts';
import { type CommandDirectory, CommandInfo, REACH } from './spec/command-info.ts';
import { NameTable } from './spec/name-table.ts';
import { FLAG } from './spec/spec.ts';

const REMEMBERED_NAME_BYTES = 16;
const MAX_RECORDED_NAME_BYTES = 64;

/** A command or subcommand with its handlers, as the dispatcher runs it. */
export class Command extends CommandInfo {
  declare readonly spec: CommandSpec;
  declare readonly parent: Command | null;
  readonly run: DataHandler | null;
  readonly session: SessionHandler | null;
  readonly usesData: boolean;
  readonly hasDataHandler: boolean;
  readonly hasSessionHandler: boolean;
  readonly isContainer: boolean;
  /**
   * True if the command has one key and may run in a pipeline batch, which holds its latches across several commands
   * (src/engine/dispatch/pipeline/pipeline-batch.ts).
   */
  readonly fitsPipelineBatch: boolean;
  /** The same for a command with any number of keys. It must do little work for each key, like MSET, MGET and DEL. */
  readonly joinsPipelineBatch: boolean;
  readonly opensTransaction: boolean;
  readonly hasSteps: boolean;
  readonly sharesSteps: boolean;
  readonly copiesValue: boolean;
  readonly padsValue: boolean;
  /**
   * True if the command only reads its key arguments, so it may run under a shared latch
   * (src/engine/dispatch/run/executor.ts).
   */
  readonly readsOnlyKeys: boolean;
  /** For a command with `usesLinkedKeys`, the same command with the reach 'all'. Otherwise null. */
  readonly wide: Command | null;

  constructor(spec: CommandSpec, id: number, parent: Command | null) {
    super(spec, id, parent);
    this.run = spec.run ?? null;
    this.session = spec.session ?? null;
    this.hasDataHandler = this.run !== null;
    this.hasSessionHandler = this.session !== null;
    this.usesData = this.hasDataHandler || this.isScript || this.runsTransaction;
    this.isContainer = spec.subcommands !== undefined && this.run === null && this.session === null;
    const isPlain = !this.isContainer && !this.runsOnClientThread && (this.flagBits & FLAG.protected) === 0;
    this.opensTransaction = spec.opensTransaction === true;
    this.hasSteps = spec.steps !== undefined;
    this.sharesSteps = spec.sharesSteps === true;
    this.copiesValue = spec.copiesValue !== undefined;
    this.padsValue = spec.paddedBytes !== undefined;
    const isRead = (this.flagBits & (FLAG.readonly | FLAG.may_replicate)) === FLAG.readonly;
    const hasKeys = this.reach === REACH.keys && spec.keys.length > 0;
    const { usesLinkedKeys, ...withoutLinks } = spec;
    this.wide = usesLinkedKeys === undefined ? null : new Command({ ...withoutLinks, reach: 'all' }, id, parent);
    const isBatched = isPlain && this.run !== null && this.session === null && !this.isScript && this.wide === null;
    const isBrief = (this.flagBits & FLAG.fast) !== 0 || spec.argumentsPerKey !== undefined;
    this.fitsPipelineBatch = isBatched && this.oneKey;
    this.joinsPipelineBatch = isBatched && hasKeys && !this.oneKey && isBrief && !this.hasSteps && !this.copiesValue;
    this.readsOnlyKeys = isRead && hasKeys && isPlain && this.run !== null && !this.hasSteps;
  }
}

/**
 * Casts a CommandInfo that a session has stored back to a Command, so that it can be run. The cast is safe because
 * Command is the only subclass of CommandInfo.
 */
export function withHandlers(command: CommandInfo): Command {
  return command as Command;
}

/** All commands of the server. */
export class CommandTable implements CommandDirectory {
  /** Top-level commands that clients can call, by family. */
  topLevel: readonly Command[];
  /** All commands and subcommands, by id. */
  readonly byId: readonly Command[];
  /** Top-level commands by their original names, which journals use. */
  private readonly ownNames: NameTable<Command>;
  /** Top-level commands by the names that clients use; the same table if none is renamed. */
  private names: NameTable<Command>;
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
      throw new Error(`${commands.length} commands exceed the capacity of ${COMMAND_CAPACITY}`);
    this.byId = commands;
    this.names = this.ownNames = new NameTable(this.topLevel);
  }

  /**
   * Returns a table that shares the same Command objects but has its own names, so that renaming commands in it does
   * not affect this table. Servers in the same thread share the Command objects.
   */
  copy(): CommandTable {
    return new CommandTable(this);
  }

  /**
   * Applies rename-command: clients must call the command as `newName`, and an empty `newName` disables it. Journals
   * keep the original name. Returns an error message, or null.
   */
  rename(name: string, newName: string): string | null {
    const command = this.byName(name);
    if (command === null || command.parent !== null) return `there is no command '${name}'`;
    const wanted = newName.toLowerCase();
    if (HTTP_WORDS.includes(wanted)) return `'${newName}' is how HTTP requests begin, which are always rejected`;
    const commands = this.topLevel.filter((other) => other !== command || wanted !== '');
    const bytes = Buffer.from(wanted, 'latin1');
    const isTaken = wanted !== '' && ![null, command].includes(this.names.find(bytes, 0, bytes.length));
    if (isTaken) return `there is a command '${newName}' already`;
    this.newNames.set(command, wanted);
    command.isKnownByName = false;
    this.topLevel = commands;
    this.names = new NameTable(commands, this.newNames);
    this.lastLength = 0;
    return null;
  }

  // Cache of the last lookup, because pipelines mostly repeat one command with the same spelling.
  private readonly lastName = new Uint8Array(REMEMBERED_NAME_BYTES);
  private lastLength = 0;
  private lastCommand: Command | null = null;

  /**
   * Returns the command or subcommand that a client's `args` call, or null if it does not exist. For a renamed command
   * it clears `args.frameStart` and `args.frameEnd`, so that journals do not copy the request verbatim with the new
   * name.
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
    if (this.newNames.has(command)) args.frameStart = args.frameEnd = -1;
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

  /**
   * Like `lookupOwn`, for records from another server, which may use additional command names (CommandSpec.recordedAs).
   * For such a name it clears the frame range, as `lookup` does for a renamed command.
   */
  lookupForeign(args: Args): Command | null {
    const command = this.lookupOwn(args);
    if (command !== null) return command;
    args.frameStart = args.frameEnd = -1;
    const name = args.textPrefix(0, MAX_RECORDED_NAME_BYTES).toLowerCase();
    return this.byId.find(({ spec }) => spec.recordedAs?.includes(name)) ?? null;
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

/**
 * Creates the subcommands and appends them to `commands`. Hidden subcommands also get an id, because blocked commands
 * are stored by id.
 */
function addSubcommands(parent: Command, commands: Command[]): Command[] {
  return parent.spec.subcommands!.map((spec) => {
    const command = new Command(spec, commands.length, parent);
    commands.push(command);
    return command;
  });
}
