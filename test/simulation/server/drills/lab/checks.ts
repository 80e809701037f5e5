/** Commands with the replies that a plain model expects. */
import type { Words } from '../../../../e2e/fuzz/sample-keys.ts';
import type { Reply } from '../../../../support/reply-reader.ts';
import { shownCommands } from '../../history.ts';
import { checkStructures } from '../../oracles/structures.ts';
import { type Lab, textOf } from './lab.ts';

export type Word = string | number | bigint;

/** Collects commands with the replies that a model expects, and sends them as one pipeline. */
export class Checks {
  private readonly checks: { words: Words; expected?: string; isSorted: boolean }[] = [];

  /** A set stands for an array in any order. Without `expected`, any reply but an error is right. */
  add(words: readonly Word[], expected?: Reply | Set<Word>): void {
    const isSorted = expected instanceof Set;
    const reply = isSorted ? [...expected].map(String).sort() : expected;
    this.checks.push({ words: words.map(String), expected: reply === undefined ? reply : textOf(reply), isSorted });
  }

  async run(lab: Lab): Promise<void> {
    const replies = await lab.send(this.checks.map(({ words }) => words));
    for (const [i, { words, expected, isSorted }] of this.checks.splice(0).entries()) {
      const text = textOf(isSorted && Array.isArray(replies[i]) ? replies[i].toSorted() : replies[i]);
      if (expected === undefined ? text.startsWith('-') : text !== expected)
        lab.require(
          false,
          `${shownCommands([words])} gets\n  ${text.slice(0, 300)}\nnot\n  ${expected?.slice(0, 300)}`,
        );
    }
    checkStructures(lab.server.life);
  }
}
