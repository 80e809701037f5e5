/** The commands of one round: alone, in transactions, in scripts, and from clients that block. */
import type { SeededChoice } from '../differential/seeded-choice.ts';
import type { CommandGenerator } from './command-generator.ts';
import { TYPES, type Words } from './sample-keys.ts';

/** Commands that are sent together. A step with `blocks` uses its own connection. */
export interface Step {
  readonly commands: readonly Words[];
  readonly blocks?: true;
}

const STEPS_PER_ROUND = 80;
const SAMPLES_PER_DATABASE = 8;
/** In ARGV, each command is preceded by its word count. A script that fails halfway keeps its earlier writes. */
const RUN_COMMANDS = `local at = 1
while at <= #ARGV do
  local count = tonumber(ARGV[at])
  if count == 0 then error('halfway') end
  redis.pcall(unpack(ARGV, at + 1, at + count))
  at = at + count + 1
end`;

export class RoundSteps {
  private readonly choice: SeededChoice;
  private readonly generator: CommandGenerator;
  private db = '0';
  private onceSessions = 0;

  constructor(choice: SeededChoice, generator: CommandGenerator) {
    this.choice = choice;
    this.generator = generator;
  }

  next(): Step[] {
    const { generator } = this;
    generator.focus();
    const samples = ['1', '0'].map((db) => ({
      commands: [this.select(db), ...Array.from({ length: SAMPLES_PER_DATABASE }, () => generator.sample()).flat()],
    }));
    return [...samples, ...Array.from({ length: STEPS_PER_ROUND }, () => this.steps()).flat()];
  }

  private steps(): Step[] {
    const { choice, generator } = this;
    if (choice.chance(0.04)) return [{ commands: [this.select(choice.one(['0', '0', '1', '2']))] }];
    if (choice.chance(0.1)) return [{ commands: generator.sample() }];
    if (choice.chance(0.08)) return [{ commands: this.transaction() }];
    if (choice.chance(0.08)) return [{ commands: [...this.once(), this.script()] }];
    const command = generator.nextCommand();
    const words = generator.line(command);
    if (command.spec.flags.includes('blocking')) return this.blocked(words);
    return [{ commands: [...(command.isWrite ? this.once() : []), words] }];
  }

  private select(db: string): Words {
    this.db = db;
    return ['SELECT', db];
  }

  private once(): Words[] {
    return this.choice.chance(0.03) ? [['CLIENT', 'ONCE', `{a}${this.onceSessions++}`, '1']] : [];
  }

  /** Returns a few commands for a transaction or a script. They end in the database in which they began. */
  private batch(): Words[] {
    const { choice, generator } = this;
    const lines = Array.from({ length: choice.between(1, 5) }, () => generator.line(generator.nextCommand()));
    if (choice.chance(0.8)) return lines;
    return [...lines.toSpliced(choice.between(0, lines.length - 1), 0, ['SELECT', '1']), ['SELECT', this.db]];
  }

  private transaction(): Words[] {
    const { choice } = this;
    const commands = [['MULTI'], ...this.once(), ...this.batch(), ...(choice.chance(0.2) ? [this.script()] : [])];
    if (choice.chance(0.9)) return [...commands, ['EXEC']];
    return [['CLIENT', 'SNAPSHOT', 'ON'], ...commands, ['EXEC'], ['CLIENT', 'SNAPSHOT', 'OFF']];
  }

  /** A script that does not declare its keys may be undone and run again. */
  private script(): Words {
    const { choice } = this;
    const lines = this.batch();
    const keys = choice.chance(0.5) ? lines.flat().filter(typeOfKey) : [];
    const encoded = lines.flatMap((words) => [String(words.length), ...words]);
    return ['EVAL', RUN_COMMANDS, String(keys.length), ...keys, ...encoded, ...(choice.chance(0.1) ? ['0'] : [])];
  }

  /**
   * Usually the first key is emptied before the command and filled after it, so that the client waits and is then
   * served.
   */
  private blocked(words: Words): Step[] {
    const step: Step = { commands: [['SELECT', this.db], words], blocks: true };
    const key = words.find(typeOfKey);
    if (key === undefined || this.choice.chance(0.3)) return [step];
    const type = typeOfKey(key)!;
    if (type === 'stream') return [step, { commands: [['XADD', key, '*', 'a', '1']] }];
    return [{ commands: [['DEL', key]] }, step, { commands: this.generator.sample(type, key) }];
  }
}

function typeOfKey(word: string): string | undefined {
  const type = /^\w+:([\w-]+)\{\w\}$/.exec(word)?.[1];
  return TYPES.find((known) => known === type);
}
