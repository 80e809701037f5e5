/** Command lines with odd and surplus arguments, which the lenient parsers of Redis and Valkey may still accept. */
import type { Command } from '../../../src/engine/api/command.ts';
import type { CommandDocArgument } from '../../../src/engine/api/spec/spec.ts';
import type { SeededChoice } from '../differential/seeded-choice.ts';
import { CommandGenerator } from './command-generator.ts';
import type { Payloads, Words } from './sample-keys.ts';

const ODD_SHARE = 0.4;
const SURPLUS = ['', 'x', '0', '1', '-1', 'NX', 'REPLACE', 'FORCE'];
/**
 * A replica computes these results again. The order of ties in SORT BY depends on each server's hash tables, the
 * last digit of a distance on its math library, and a range BYLEX of different scores on its skiplist.
 */
const UNREPEATABLE = /^(by|storedist|bylex|zremrangebylex)(\0|$)/i;
const RESPELLINGS: readonly ((word: string) => string)[] = [
  (word) => word.toLowerCase(),
  (word) => `${word}\0x`,
  (word) => `${word}x`,
  (word) => ` ${word}`,
  (word) => `${word} `,
  (word) => `+${word}`,
  (word) => `0${word}`,
  (word) => `${word}.0`,
];

function tokensOf(list: readonly CommandDocArgument[] = []): string[] {
  return list.flatMap(({ token, arguments: parts }) => [...(token === undefined ? [] : [token]), ...tokensOf(parts)]);
}

/** Generates the commands that a peer has, and changes the arguments of some. */
export class OddCommandGenerator extends CommandGenerator {
  private readonly random: SeededChoice;
  private readonly names: ReadonlySet<string>;

  /** `names` is the peer's COMMAND LIST, in lower case. */
  constructor(choice: SeededChoice, payloads: Payloads, names: ReadonlySet<string>) {
    super(choice, payloads);
    this.random = choice;
    this.names = names;
  }

  override nextCommand(): Command {
    for (;;) {
      const command = super.nextCommand();
      if (this.names.has(command.fullName) && !UNREPEATABLE.test(command.fullName)) return command;
    }
  }

  /** The peers restore some corrupt values, such as streams with wrong counters. Skein refuses them on purpose. */
  protected override payload(): string {
    return super.payload(0);
  }

  override line(command: Command): Words {
    for (;;) {
      const words = this.oddLine(command);
      const has = (pattern: RegExp): boolean => words.some((word) => pattern.test(word));
      // Redis 8.8 sends two replies to a SET with GET and an invalid digest.
      if (!has(UNREPEATABLE) && !(has(/^ifd(eq|ne)/i) && has(/^get/i))) return words;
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
