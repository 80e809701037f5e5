/**
 * A set of permissions: which commands, keys, channels and databases. Each user has one, and may have more. A user may
 * run a command if one of the selectors allows all of it.
 *
 * The command rules are kept in order, because later rules override earlier ones: so `text` describes the selector
 * without loss.
 */
import { isAbsent } from './absent-commands.ts';
import type { CommandCatalog, NamedCommand } from './command-catalog.ts';
import { DatabaseSet } from './database-set.ts';
import { NamePattern } from './name-pattern.ts';
import { AclRuleError, SYNTAX } from './rule-error.ts';

/** What a command does with a key, as bits. */
export const KEY_USE = { read: 1, write: 2 } as const;

interface KeyPattern {
  readonly pattern: NamePattern;
  /** Bits of KEY_USE. */
  readonly use: number;
}

const UNKNOWN = 'Unknown command or category name in ACL';
const PATTERN_AFTER_ALL_KEYS =
  "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns";
const PATTERN_AFTER_ALL_CHANNELS =
  "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels";
const FIRST_ARG_OF_SUBCOMMAND = 'Allowing first-arg of a subcommand is not supported';

/**
 * These bytes separate the words of a user's text, or end it. The class \s would also reject bytes of UTF-8 letters.
 */
const SEPARATOR = /[ \t-\r\0]/;

/** Returns true if `latin1` can be written into a user's text without becoming several words. */
export function isOneWord(latin1: string): boolean {
  return !SEPARATOR.test(latin1);
}

/** What one list of ACL rules allows. A new one allows no commands and no keys, in all databases. */
export class Selector {
  databases: DatabaseSet;
  private readonly catalog: CommandCatalog;
  /** One bit for each command id. */
  private readonly commands: Int32Array;
  /**
   * Maps a command id to the first arguments, in lower case, that are allowed although the command is not
   * (`+select|0`).
   */
  private readonly firstArgs = new Map<number, string[]>();
  private allKeys = false;
  private keyPatterns: KeyPattern[] = [];
  private allChannels: boolean;
  private channelPatterns: NamePattern[] = [];
  /** True if `rules` start from all commands, false if they start from none. */
  private beginsWithAll = false;
  private rules: string[] = [];

  constructor(catalog: CommandCatalog, allChannels: boolean, databaseCount: number) {
    this.databases = new DatabaseSet(databaseCount);
    this.catalog = catalog;
    this.allChannels = allChannels;
    this.commands = new Int32Array(Math.ceil(catalog.ids / 32));
  }

  /** True if everything is allowed, so nothing needs to be checked. */
  get allowsAll(): boolean {
    return this.allKeys && this.allChannels && this.allowsAllCommands && this.databases.isComplete;
  }

  get allowsAllCommands(): boolean {
    return this.beginsWithAll && this.rules.length === 0;
  }

  get allowsAllKeys(): boolean {
    return this.allKeys;
  }

  get allowsAllChannels(): boolean {
    return this.allChannels;
  }

  allowsCommand(id: number): boolean {
    return (this.commands[id >>> 5] & (1 << (id & 31))) !== 0;
  }

  hasFirstArgs(id: number): boolean {
    return this.firstArgs.has(id);
  }

  /**
   * Returns true if the command is allowed with this first argument, although it is not in general. `firstArg` is in
   * lower case.
   */
  allowsFirstArg(id: number, firstArg: string): boolean {
    return this.firstArgs.get(id)?.includes(firstArg) === true;
  }

  /**
   * Checks the key's name only; DerivedKeys.allows makes the whole decision. `use` has the bits of KEY_USE that the
   * command needs.
   */
  allowsKey(buf: Buffer, start: number, end: number, use: number): boolean {
    if (this.allKeys) return true;
    const { keyPatterns } = this;
    for (let i = 0; i < keyPatterns.length; i++) {
      const one = keyPatterns[i];
      if ((one.use & use) === use && one.pattern.matches(buf, start, end)) return true;
    }
    return false;
  }

  /** Returns true if the pattern `*` allows these bits of KEY_USE, as `~*` or `%R~*` do. */
  allowsEveryKey(use: number): boolean {
    return this.allKeys || this.keyPatterns.some((one) => (one.use & use) === use && one.pattern.text === '*');
  }

  /**
   * Returns true if one pattern allows these bits of KEY_USE for all keys that begin with `prefix` (latin1). It must be
   * plain text and a final `*`.
   */
  allowsPrefix(prefix: string, use: number): boolean {
    const covers = (text: string): boolean => /^[^*?[\\]*\*$/.test(text) && prefix.startsWith(text.slice(0, -1));
    return this.allKeys || this.keyPatterns.some((one) => (one.use & use) === use && covers(one.pattern.text));
  }

  get writesSomeKeys(): boolean {
    return this.allKeys || this.keyPatterns.some((one) => (one.use & KEY_USE.write) !== 0);
  }

  /**
   * Checks a channel. If `isPattern` is set, the client subscribes to a pattern, which must equal one of the allowed
   * patterns.
   */
  allowsChannel(buf: Buffer, start: number, end: number, isPattern: boolean): boolean {
    if (this.allChannels) return true;
    if (!isPattern) return this.channelPatterns.some((one) => one.matches(buf, start, end));
    const wanted = buf.toString('latin1', start, end);
    return this.channelPatterns.some(({ text }) => text === wanted);
  }

  /** Applies one rule of ACL SETUSER. Throws AclRuleError and changes nothing if that is not possible. */
  apply(rule: string): void {
    const word = rule.toLowerCase();
    const databases = this.databases.after(word);
    if (databases !== null) this.databases = databases;
    else if (word === 'allkeys' || word === '~*') this.setKeys(true);
    else if (word === 'resetkeys') this.setKeys(false);
    else if (word === 'allchannels' || word === '&*') this.setChannels(true);
    else if (word === 'resetchannels') this.setChannels(false);
    else if (word === 'allcommands' || word === '+@all') this.setAllCommands(true);
    else if (word === 'nocommands' || word === '-@all') this.setAllCommands(false);
    else if (rule.startsWith('~') || rule.startsWith('%')) this.addKeyPattern(rule);
    else if (rule.startsWith('&')) this.addChannelPattern(rule.slice(1));
    else if (/^[+-]/.test(rule) && isAbsent(word.slice(1), this.catalog))
      this.recordRule(word.slice(1), rule[0] === '+');
    else if (/^[+-]@/.test(rule)) this.setCategory(word.slice(2), rule[0] === '+');
    else if (rule.startsWith('+')) this.allow(word.slice(1));
    else if (rule.startsWith('-')) this.deny(word.slice(1));
    else throw new AclRuleError(SYNTAX);
  }

  // ---- commands

  private setAllCommands(on: boolean): void {
    this.commands.fill(on ? -1 : 0);
    this.firstArgs.clear();
    this.rules = [];
    this.beginsWithAll = on;
  }

  private setCategory(name: string, on: boolean): void {
    const commands = this.catalog.inCategory(name);
    if (commands === null) throw new AclRuleError(UNKNOWN);
    for (const command of commands) this.setCommand(command, on);
    this.recordRule(`@${name}`, on);
  }

  /** Allows a command (`get`), a subcommand (`config|get`), or a command with one first argument only (`select|0`). */
  private allow(name: string): void {
    const known = this.catalog.find(name);
    if (known !== null) this.setWithSubcommands(known, true);
    else this.allowFirstArg(name);
    this.recordRule(name, true);
  }

  private allowFirstArg(name: string): void {
    const bar = name.lastIndexOf('|');
    const command = bar < 0 ? null : this.catalog.find(name.slice(0, bar));
    if (command === null) throw new AclRuleError(UNKNOWN);
    if (command.parent !== null) throw new AclRuleError(FIRST_ARG_OF_SUBCOMMAND);
    if (this.catalog.hasSubcommands(command)) throw new AclRuleError(UNKNOWN);
    const firstArg = name.slice(bar + 1);
    if (firstArg === '' || !isOneWord(firstArg)) throw new AclRuleError(SYNTAX);
    const allowed = this.firstArgs.get(command.id) ?? [];
    if (!allowed.includes(firstArg)) this.firstArgs.set(command.id, [...allowed, firstArg]);
  }

  private deny(name: string): void {
    const command = this.catalog.find(name);
    if (command === null) throw new AclRuleError(UNKNOWN);
    this.setWithSubcommands(command, false);
    this.recordRule(name, false);
  }

  private setWithSubcommands(command: NamedCommand, on: boolean): void {
    this.setCommand(command, on);
    if (!this.catalog.hasSubcommands(command)) return;
    for (const one of this.catalog.commands) if (one.parent === command) this.setCommand(one, on);
  }

  private setCommand({ id }: NamedCommand, on: boolean): void {
    if (on) this.commands[id >>> 5] |= 1 << (id & 31);
    else this.commands[id >>> 5] &= ~(1 << (id & 31));
    this.firstArgs.delete(id);
  }

  /** Replaces older rules about the same command or category, and about its subcommands. */
  private recordRule(name: string, on: boolean): void {
    this.rules = this.rules.filter((rule) => rule.slice(1) !== name && !rule.startsWith(`${name}|`, 1));
    this.rules.push(`${on ? '+' : '-'}${name}`);
  }

  // ---- keys and channels

  private setKeys(all: boolean): void {
    this.allKeys = all;
    this.keyPatterns = [];
  }

  private setChannels(all: boolean): void {
    this.allChannels = all;
    this.channelPatterns = [];
  }

  /** Applies a rule `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`. As in Redis, `%RW` means `%RW~`. */
  private addKeyPattern(rule: string): void {
    const parts = /^(?:%(r|w|rw|wr))?(?:~|$)(.*)$/is.exec(rule);
    if (this.allKeys) throw new AclRuleError(PATTERN_AFTER_ALL_KEYS);
    if (parts === null) throw new AclRuleError(SYNTAX);
    const letters = (parts[1] ?? 'rw').toLowerCase();
    const use = (letters.includes('r') ? KEY_USE.read : 0) | (letters.includes('w') ? KEY_USE.write : 0);
    const pattern = patternOf(parts[2]);
    const old = this.keyPatterns.findIndex((one) => one.pattern.text === pattern.text);
    if (old < 0) this.keyPatterns.push({ pattern, use });
    else this.keyPatterns[old] = { pattern, use: this.keyPatterns[old].use | use };
  }

  private addChannelPattern(text: string): void {
    if (this.allChannels) throw new AclRuleError(PATTERN_AFTER_ALL_CHANNELS);
    const pattern = patternOf(text);
    if (!this.channelPatterns.some((one) => one.text === text)) this.channelPatterns.push(pattern);
  }

  // ---- description

  get commandText(): string {
    return [this.beginsWithAll ? '+@all' : '-@all', ...this.rules].join(' ');
  }

  get keyText(): string {
    if (this.allKeys) return '~*';
    return this.keyPatterns
      .map(({ pattern, use }) => {
        // `~*` would be read as allkeys, after which no other pattern is valid.
        const prefix = pattern.text === '*' && PREFIXES[use] === '' ? '%RW' : PREFIXES[use];
        return `${prefix}~${pattern.text}`;
      })
      .join(' ');
  }

  get channelText(): string {
    return this.allChannels ? '&*' : this.channelPatterns.map(({ text }) => `&${text}`).join(' ');
  }

  /**
   * The rules that turn a new selector into this one, as in ACL LIST. It omits `alldbs`, which Redis could not read.
   */
  get text(): string {
    const { keyText, channelText, databases, commandText } = this;
    const databaseText = databases.isDefault ? '' : databases.text || 'resetdbs';
    return [keyText, this.allChannels ? '' : 'resetchannels', channelText, databaseText, commandText]
      .filter(Boolean)
      .join(' ');
  }
}

/** The prefix of a key pattern, indexed by the bits of KEY_USE. */
const PREFIXES: readonly string[] = ['', '%R', '%W', ''];

function patternOf(latin1: string): NamePattern {
  if (!isOneWord(latin1)) throw new AclRuleError(SYNTAX);
  return new NamePattern(latin1);
}
