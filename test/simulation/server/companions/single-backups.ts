/**
 * Runs `skein backup FILE` again and again. The file must always be a state of the master, with every write that was
 * acknowledged before the last successful command began.
 */
import { chooseSource } from '../../../../src/tools/backup/archiver.ts';
import { backUp } from '../../../../src/tools/backup/single-backup.ts';
import type { ToolHost } from '../../../../src/tools/backup/tool-host.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { State } from '../oracles/values.ts';
import type { Run } from '../run.ts';
import type { Companion } from './list.ts';
import { hasOneStream } from './servers.ts';
import { DIRECTORY, ToolMachine, withReplicationSettings } from './tool-machine.ts';

const PATH = `${DIRECTORY}/dump.rdb`;

export class SingleBackups implements Companion {
  static readonly actionsPerRound = 8;
  static fits = hasOneStream;
  static prepare = withReplicationSettings;
  private readonly run: Run;
  private readonly tool: ToolMachine;
  private attempt: Promise<unknown> | null = null;
  private hasSucceeded = false;
  /** The file must have the writes that were acknowledged before this time. */
  private completeMs = 0;
  private readonly files: { state: State; fromMs: number; toMs: number }[] = [];

  constructor(run: Run) {
    this.run = run;
    this.tool = new ToolMachine(run, 'backup', '192.0.2.101');
  }

  act(choice: SeededChoice): void {
    if (choice.chance(0.3)) this.tool.injectFault(choice);
    this.attempt ??= this.backUp(choice.chance(0.5), choice.chance(0.5)).then(() => (this.attempt = null));
  }

  async endRound(): Promise<void> {
    await this.tool.repaired();
    await this.attempt;
    await this.run.until('a backup', () => this.backUp(true, true), 'backup');
  }

  check(): void {
    const { history } = this.run;
    for (const { state, fromMs, toMs } of this.files.splice(0)) {
      history.reach('a backup is compared with the history');
      const found = this.tool.masters.findViolation(state, fromMs, toMs);
      if (found !== null)
        history.fail('backup', `the backup is no state between ${fromMs} and ${toMs} ms: ${found.text}`, found.keys);
    }
  }

  /** Runs the command, and then reads the file. Returns why the command has failed, or null. */
  private async backUp(replaces: boolean, losesPower: boolean): Promise<string | null> {
    const { run, tool } = this;
    const { history, scheduler } = run;
    const beganMs = scheduler.nowMs;
    const ending = await tool.start(async (host) => {
      const say: ToolHost['say'] = (text) => {
        // The file may be replaced even if the command then fails.
        if (text.includes('may lack the latest writes')) {
          this.completeMs = -1;
          history.reach('a backup says that it may lack the latest writes');
        }
        host.say(text);
      };
      this.completeMs = Math.max(this.completeMs, 0);
      await backUp({ ...host, say }, await chooseSource(host, tool.sources), PATH, replaces);
    });
    const hasSucceeded = ending.how === 'exit' && ending.code === 0;
    if (hasSucceeded && this.completeMs >= 0) this.completeMs = beganMs;
    this.hasSucceeded ||= hasSucceeded;
    if (losesPower) tool.machine.losePower();
    const reading = await tool.start((host) => {
      if (this.hasSucceeded || host.files.exists(PATH))
        this.files.push({ state: tool.read(host, PATH), fromMs: this.completeMs, toMs: scheduler.nowMs });
    });
    if (reading.how === 'exit' && reading.code !== 0)
      history.fail('backup', `the backup cannot be read: ${reading.cause}`);
    return hasSucceeded ? null : JSON.stringify(ending);
  }
}
