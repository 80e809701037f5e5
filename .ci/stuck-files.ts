/**
 * A reporter of vitest for CI. The timeout of a test cannot fire while the test blocks its thread, so the run would go
 * on until it is killed, and leave no report. This appends the name of such a file to the file that FAILURES_FILE
 * names, and ends the run.
 */
import { appendFileSync } from 'node:fs';
import type { Reporter, TestCase, TestModule } from 'vitest/node';

/** This exceeds the default timeouts of a test and its hooks together. A longer test must print its progress. */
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
    // The result of a last test can arrive after the end of its file.
    if (this.ended.has(file.id)) return;
    const giveUp = (): void => {
      appendFileSync(process.env['FAILURES_FILE']!, `stuck: ${file.relativeModuleId}, after ${lastNews}\n`);
      process.exit(1);
    };
    clearTimeout(this.timers.get(file.id));
    this.timers.set(file.id, setTimeout(giveUp, SILENCE_MS).unref());
  }
}
