/** Command lines with odd and surplus arguments, which the lenient parsers of Redis and Valkey may still accept. */
import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import type { ReferenceName } from '../../support/server-command.ts';
import type { SeededChoice } from '../differential/seeded-choice.ts';
import { CommandGenerator } from './command-generator.ts';
import type { Payloads, Words } from './sample-keys.ts';

const ODD_SHARE = 0.4;
const SURPLUS = ['', 'x', '0', '1', '-1', 'NX', 'REPLACE', 'FORCE'];
const LEX_WRITES = [
  ['ZREMRANGEBYLEX', '_', 'min', 'max'],
  ['ZRANGESTORE', 'plain:sorted-set{a}', '_', 'min', 'max', 'BYLEX'],
  ['ZRANGESTORE', 'cache:sorted-set{b}', '_', 'max', 'min', 'BYLEX', 'REV', 'LIMIT', '1', '2'],
];
const LEX_BOUNDS: Readonly<Record<string, string[]>> = {
  min: ['-', '[', '[1', '(12', '[a', '(a', '+'],
  max: ['+', '(', '(5', '[99', '[b', '(c', '-'],
};
const RESPELLINGS: readonly ((word: string) => string)[] = [
  (word) => word.toLowerCase(),
  (word) => word.toUpperCase(),
  (word) => `${word}\0x`,
  (word) => `${word}x`,
  (word) => ` ${word}`,
  (word) => `${word} `,
  (word) => `+${word}`,
  (word) => `0${word}`,
  (word) => `${word}.0`,
];

export function tokensOf(list: readonly CommandDocArgument[] = []): string[] {
  return list.flatMap(({ token, arguments: parts }) => [...(token === undefined ? [] : [token]), ...tokensOf(parts)]);
}

/** Returns true for a line whose result at the peer is undefined or broken, and so says nothing about the replica. */
export function isExcluded(words: Words, peer: ReferenceName): boolean {
  const indexesOf = (option: RegExp): number[] =>
    words.flatMap((word, i) => (option.test(word.split('\0')[0].toLowerCase()) ? [i] : []));
  const has = (...options: RegExp[]): boolean => options.every((option) => indexesOf(option).length > 0);
  return (
    // Elements with equal weights stay in the order of the set's hash table. The peer's own replicas differ, too.
    has(/^by$/, /^alpha$/, /^store$/) ||
    // With different scores the range depends on the random levels of the skiplist. The peer's own replicas differ,
    // too. `sample` generates these commands for equal scores.
    has(/^(zremrangebylex|bylex)$/) ||
    // Valkey 9.1 counts a negative offset from the end, but only in a skiplist. Its own replicas differ, too, because a
    // read can change the encoding.
    (peer === 'valkey-9.1' && has(/^zrangestore$/) && indexesOf(/^limit$/).some((i) => Number(words[i + 1]) < 0)) ||
    // The last two bits of a distance depend on the sin, cos and asin of the C library.
    has(/^storedist$/) ||
    // Redis 8.8 sends two replies to a SET with GET and a digest of the wrong length.
    (has(/^get$/) && indexesOf(/^ifd(eq|ne)$/).some((i) => words[i + 1]?.length !== 16))
  );
}

/** Generates the commands that a peer has, and changes the arguments of some. */
export class OddCommandGenerator extends CommandGenerator {
  private readonly random: SeededChoice;
  private readonly peer: ReferenceName;
  private readonly names: ReadonlySet<string>;

  /** `names` is the peer's COMMAND LIST, in lower case. */
  constructor(choice: SeededChoice, payloads: Payloads, peer: ReferenceName, names: ReadonlySet<string>) {
    super(choice, payloads);
    this.random = choice;
    this.peer = peer;
    this.names = names;
  }

  override nextCommand(): Command {
    for (;;) {
      const command = super.nextCommand();
      if (this.names.has(command.fullName) && command.fullName !== 'zremrangebylex') return command;
    }
  }

  /** The peers restore some corrupt values, such as streams with wrong counters. Skein refuses them on purpose. */
  protected override payload(): string {
    return super.payload(0);
  }

  /** Some sorted sets get equal scores, and then a write with a lexicographical range. */
  override sample(type?: string, key?: string): Words[] {
    const { random } = this;
    const commands = super.sample(type, key);
    const [name, sampleKey, ...pairs] = commands[1];
    if (name !== 'ZADD' || random.chance(0.7)) return commands;
    const write = random
      .one(LEX_WRITES)
      .map((word) => (word === '_' ? sampleKey : random.one(LEX_BOUNDS[word] ?? [word])));
    return [commands[0], [name, sampleKey, ...pairs.map((word, i) => (i % 2 === 0 ? '0' : word))], write];
  }

  override line(command: Command): Words {
    for (;;) {
      const words = this.oddLine(command);
      if (!isExcluded(words, this.peer)) return words;
    }
  }

  private oddLine(command: Command): Words {
    const { random } = this;
    const words = super.line(command);
    // The first key stays: Valkey 9.1 drops a key that is named like an option from its record of HSETEX.
    const args = words.splice(command.fullName.split('|').length + Number(command.spec.arguments?.[0]?.type === 'key'));
    const extra = (): string => random.one([...SURPLUS, ...tokensOf(command.spec.arguments)]);
    while (random.chance(ODD_SHARE)) {
      const at = random.between(0, Math.max(args.length - 1, 0));
      random.one([
        () => args.push(extra()),
        () => args.push(extra(), extra()),
        () => args.push(...args.slice(at, at + 2)),
        () => args.splice(at + 1, 0, extra()),
        () => args.splice(at, 1),
        () => args.splice(at, 1, random.one(RESPELLINGS)(args[at] ?? '')),
      ])();
    }
    return [...words, ...args];
  }
}
