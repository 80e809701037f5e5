/**
 * A vitest reporter for CI that detects stuck test files. A test's timeout cannot fire while the test blocks its
 * thread, so the run would continue until it is killed, and leave no report. When a test file shows no activity for
 * `SILENCE_MS`, this reporter appends its name to the file named by FAILURES_FILE and exits with status 1.
 */
import { appendFileSync } from 'node:fs';
import type { Reporter, TestCase, TestModule } from 'vitest/node';

/**
 * Longer than the default timeouts of a test and its hooks combined. A test that runs longer must print its progress.
 */
const SILENCE_MS = 12 * 60_000;

export default class StuckFiles implements Reporter {
  private readonly timers = new Map<string, NodeJS.Timeout>();
  private readonly ended = new Set<string>();
  private readonly running = new Map<string | undefined, TestCase>();

  onTestModuleQueued(file: TestModule): void {
    this.expectNews(file, 'its start');
  }

  onUserConsoleLog({ taskId }: { taskId?: string }): void {
    const test = this.running.get(taskId);
    if (test !== undefined) this.expectNews(test.module, `output of "${test.fullName}"`);
  }

  onTestCaseReady(test: TestCase): void {
    this.running.set(test.id, test);
    this.expectNews(test.module, `the start of "${test.fullName}"`);
  }

  onTestCaseResult(test: TestCase): void {
    this.running.delete(test.id);
    this.expectNews(test.module, `the end of "${test.fullName}"`);
  }

  onTestModuleEnd(file: TestModule): void {
    clearTimeout(this.timers.get(file.id));
    this.ended.add(file.id);
  }

  private expectNews(file: TestModule, lastNews: string): void {
    // The result of a file's last test can arrive after `onTestModuleEnd`, and must not restart the timer.
    if (this.ended.has(file.id)) return;
    const giveUp = (): void => {
      appendFileSync(process.env['FAILURES_FILE']!, `stuck: ${file.relativeModuleId}, after ${lastNews}\n`);
      process.exit(1);
    };
    clearTimeout(this.timers.get(file.id));
    this.timers.set(file.id, setTimeout(giveUp, SILENCE_MS).unref());
  }
}
