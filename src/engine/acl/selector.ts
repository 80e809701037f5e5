/**
 * An ACL selector: a set of permitted commands, keys, channels and databases. Each user has a root selector and may
 * have additional selectors. A user may run a command if a single selector allows the command and everything that it
 * accesses.
 *
 * The command rules are stored in order, because later rules override earlier ones. This allows `text` to describe the
 * selector losslessly.
 */
import { isAbsent } from './absent-commands.ts';
import type { CommandCatalog, NamedCommand } from './command-catalog.ts';
import { DatabaseSet } from './database-set.ts';
import { NamePattern } from './name-pattern.ts';
import { AclRuleError, SYNTAX } from './rule-error.ts';

/** Bit flags for the kinds of access that a command needs to a key. */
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
 * The bytes that separate or terminate the words of a user's rule string. \s is not used because it would also match
 * bytes of multi-byte UTF-8 characters.
 */
const SEPARATOR = /[ \t-\r\0]/;

/** Returns true if `latin1` contains no separator, so that it remains a single word in a user's rule string. */
export function isOneWord(latin1: string): boolean {
  return !SEPARATOR.test(latin1);
}

/**
 * The permissions granted by one list of ACL rules. A new selector allows all databases, but no commands and no keys.
 */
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
  /** True if `rules` are applied on top of +@all, false if on top of -@all. */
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
   * Returns true if a first-argument rule such as `+select|0` allows this otherwise denied command. `firstArg` must be
   * in lower case.
   */
  allowsFirstArg(id: number, firstArg: string): boolean {
    return this.firstArgs.get(id)?.includes(firstArg) === true;
  }

  /**
   * Matches the key name against the key patterns. `use` is the KEY_USE mask that the command needs. For a complete
   * permission check, which also handles derived keys, call DerivedKeys.allows.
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

  /**
   * Returns true if the selector grants the KEY_USE mask `use` on all keys through the pattern `*`, as `~*` or `%R~*`
   * do.
   */
  allowsEveryKey(use: number): boolean {
    return this.allKeys || this.keyPatterns.some((one) => (one.use & use) === use && one.pattern.text === '*');
  }

  /**
   * Returns true if a single pattern grants the KEY_USE mask `use` on all keys that begin with `prefix` (latin1). Only
   * patterns that consist of literal text and a trailing `*` are considered.
   */
  allowsPrefix(prefix: string, use: number): boolean {
    const covers = (text: string): boolean => /^[^*?[\\]*\*$/.test(text) && prefix.startsWith(text.slice(0, -1));
    return this.allKeys || this.keyPatterns.some((one) => (one.use & use) === use && covers(one.pattern.text));
  }

  /** The key patterns with their KEY_USE masks. The pattern null stands for all keys. */
  get keyGrants(): readonly { readonly pattern: NamePattern | null; readonly use: number }[] {
    return this.allKeys ? [{ pattern: null, use: KEY_USE.read | KEY_USE.write }] : this.keyPatterns;
  }

  get writesSomeKeys(): boolean {
    return this.allKeys || this.keyPatterns.some((one) => (one.use & KEY_USE.write) !== 0);
  }

  /**
   * Returns true if the channel buf[start, end) is allowed. If `isPattern` is set, the bytes are a subscription
   * pattern, which must be identical to one of the allowed patterns.
   */
  allowsChannel(buf: Buffer, start: number, end: number, isPattern: boolean): boolean {
    if (this.allChannels) return true;
    if (!isPattern) return this.channelPatterns.some((one) => one.matches(buf, start, end));
    const wanted = buf.toString('latin1', start, end);
    return this.channelPatterns.some(({ text }) => text === wanted);
  }

  /** Applies one rule of ACL SETUSER. If the rule is invalid, throws AclRuleError and changes nothing. */
  apply(rule: string): void {
    const word = rule.toLowerCase();
    const databases = this.databases.withRule(word);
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

  /**
   * Appends a rule to `rules`, and removes earlier rules for the same command or category or for the command's
   * subcommands.
   */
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
        // Write `%RW~*` instead of `~*`, which would be parsed as allkeys and make any following pattern invalid.
        const prefix = pattern.text === '*' && PREFIXES[use] === '' ? '%RW' : PREFIXES[use];
        return `${prefix}~${pattern.text}`;
      })
      .join(' ');
  }

  get channelText(): string {
    return this.allChannels ? '&*' : this.channelPatterns.map(({ text }) => `&${text}`).join(' ');
  }

  /**
   * The rule string that recreates this selector, as in ACL LIST. `alldbs` is omitted because Redis cannot parse it.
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
