/**
 * Makes command lines from the argument descriptions of the command table, so a new command is fuzzed without an edit
 * here.
 */

import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { PAYLOAD_TAIL_BYTES } from '../../../src/storage/keyspace/rdb/rdb-payload.ts';
import { RdbWriter } from '../../../src/storage/types/encodings/rdb-writer.ts';
import type { SeededChoice } from '../differential/seeded-choice.ts';
import { poolOf, valueFrom } from './argument-values.ts';
import { ODD_KEYS, type Payloads, PREFIXES, samplesOf, TAGS, TYPES, typeOfGroup, type Words } from './sample-keys.ts';

/** Commands that write but are not generated, each with the reason. */
export const LEFT_OUT: Readonly<Record<string, string>> = {
  migrate: 'It connects to the host that it is given. Its record is a DEL.',
  'debug|populate': 'The table does not describe its arguments. Its records are SETs.',
  trimslots: 'Only a master can send it. Its records are DELs.',
  'cluster|flushslot': 'It needs a cluster. Its records are DELs.',
  'ts._apply': 'It occurs only in records, which the compaction rules of the samples write.',
};

const mayWrite = ({ spec }: Command): boolean => spec.flags.includes('write') || spec.flags.includes('may_replicate');

export const WRITE_COMMANDS = COMMANDS.byId.filter((command) => mayWrite(command) && !(command.fullName in LEFT_OUT));
/** Reads matter because they remove expired keys. */
const READ_COMMANDS = COMMANDS.byId.filter(
  ({ spec, namesNoKeys }) => spec.flags.includes('readonly') && spec.keys.length > 0 && !namesNoKeys,
);

function argumentCount(list: readonly CommandDocArgument[] = []): number {
  return list.reduce((sum, argument) => sum + 1 + argumentCount(argument.arguments), 0);
}

/**
 * A command with more arguments has more forms, so it is drawn more often. So is one that moves data between keys or
 * databases, because each side has its own shard and rules. Commands without keys, which flush, stay rare.
 */
export function weightOf({ spec }: Command): number {
  if (spec.keys.length === 0) return 1;
  const forms = 3 + Math.min(argumentCount(spec.arguments), 12);
  return forms * (spec.keys.length > 1 ? 2 : 1) * (spec.otherDatabase === undefined ? 1 : 4);
}

const WEIGHTED_WRITES = WRITE_COMMANDS.flatMap((command) => Array.from({ length: weightOf(command) }, () => command));

/** What all arguments of one command line share. */
export interface LineContext {
  readonly command: Command;
  readonly type: string;
  /** The length of each repeated argument, and the value of `numkeys` and similar counts. */
  readonly repeats: number;
  readonly extremeShare: number;
}

export class CommandGenerator {
  private readonly choice: SeededChoice;
  private readonly payloads: Payloads;
  private types = TYPES;
  private writes = WEIGHTED_WRITES;

  constructor(choice: SeededChoice, payloads: Payloads) {
    this.choice = choice;
    this.payloads = payloads;
  }

  /** Restricts the next commands to a few types, so that they hit the same few keys. */
  focus(types = [this.choice.one(TYPES), this.choice.one(TYPES)]): void {
    this.types = types;
    this.writes = WEIGHTED_WRITES.filter((command) => this.isInFocus(command));
  }

  private isInFocus({ spec }: Command): boolean {
    const type = typeOfGroup(spec.group);
    return type === undefined || this.types.includes(type);
  }

  /** Returns the commands that give a key a new value of its type. */
  sample(type = this.choice.one(this.types), key = this.keyOf(type)): Words[] {
    return this.choice.one(samplesOf(type, key));
  }

  nextCommand(): Command {
    const { choice } = this;
    return choice.one(choice.chance(0.05) ? READ_COMMANDS.filter((command) => this.isInFocus(command)) : this.writes);
  }

  line(command: Command): Words {
    const { choice } = this;
    const context: LineContext = {
      command,
      type: typeOfGroup(command.spec.group) ?? choice.one(this.types),
      repeats: choice.one([1, 1, 1, 2, 2, 3, 4]),
      // A read with an extreme count can ask for a reply of any size, and leaves no record.
      extremeShare: mayWrite(command) ? choice.one([0, 0.15, 0.5]) : 0,
    };
    const groups = (command.spec.arguments ?? []).map((argument) => this.wordsOf(argument, context));
    if (groups.length > 1 && choice.chance(context.extremeShare / 3)) this.disorder(groups, context);
    return [...command.fullName.toUpperCase().split('|'), ...groups.flat()];
  }

  /** Parsers accept more than the table describes: options in another order, or twice with different values. */
  private disorder(groups: Words[], context: LineContext): void {
    const { choice } = this;
    const index = choice.between(1, groups.length - 1);
    const again = this.wordsOf({ ...context.command.spec.arguments![index], optional: false }, context);
    if (choice.chance(0.5)) groups[index] = [];
    groups.splice(choice.chance(0.5) ? groups.length : choice.between(1, groups.length), 0, again);
  }

  private wordsOf(argument: CommandDocArgument, context: LineContext): Words {
    if (argument.optional && this.choice.chance(0.55)) return [];
    const token = argument.token === undefined ? [] : [argument.token];
    const values = Array.from({ length: argument.multiple ? context.repeats : 1 }, () =>
      this.valuesOf(argument, context),
    );
    return argument.multipleToken ? values.flatMap((value) => [...token, ...value]) : [...token, ...values.flat()];
  }

  protected valuesOf(argument: CommandDocArgument, context: LineContext): Words {
    const { choice, payloads } = this;
    const { command } = context;
    if (argument.type === 'pure-token') return [];
    if (argument.type === 'oneof') return this.wordsOf(choice.one(argument.arguments!), context);
    if (argument.type === 'block') return argument.arguments!.flatMap((part) => this.wordsOf(part, context));
    if (argument.type === 'key') return [this.anyKey(context.type)];
    if (/^(num|nargs)/.test(argument.name)) return [String(context.repeats)];
    if (argument.name === 'sha1') return [payloads.scriptSha];
    if (argument.name === 'serialized-value')
      return [command.spec.group === 'scripting' ? payloads.libraries : this.payload(context.extremeShare)];
    return [valueFrom(poolOf(command.fullName, argument), choice, context.extremeShare)];
  }

  private keyOf(type: string): string {
    return `${this.choice.one(PREFIXES)}${type}${this.choice.one(TAGS)}`;
  }

  private anyKey(type: string): string {
    const { choice } = this;
    if (choice.chance(0.02)) return choice.one(ODD_KEYS);
    return this.keyOf(choice.chance(0.05) ? choice.one(this.types) : type);
  }

  /**
   * Some payloads have a changed byte and a correct checksum: what RESTORE accepts of them must be saved and loaded,
   * too.
   */
  protected payload(extremeShare: number): string {
    const { choice } = this;
    const payload = choice.one(this.payloads.values);
    if (!choice.chance(extremeShare)) return payload;
    const bytes = Buffer.from(payload, 'latin1');
    const bodyLength = bytes.length - PAYLOAD_TAIL_BYTES;
    bytes[choice.between(0, bodyLength - 1)] = choice.one([0, 1, 0x7f, 0x80, 0xff, choice.between(0, 255)]);
    const out = new RdbWriter();
    for (const byte of bytes.subarray(0, bodyLength)) out.byte(byte);
    out.sealPayload(0, bytes.readUInt16LE(bodyLength));
    return out.buf.toString('latin1', 0, out.pos);
  }
}
