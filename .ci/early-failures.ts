/**
 * A vitest reporter for CI that prints each failure immediately. The default reporter prints failures at the end of the
 * run, which may be half an hour later, or never if the run is killed.
 */
import type { Reporter, TestCase } from 'vitest/node';

export default class EarlyFailures implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const result = test.result();
    if (result.state !== 'failed') return;
    for (const { stack, message } of result.errors)
      console.log(`FAILED ${test.module.relativeModuleId} > ${test.fullName}\n${(stack ?? message).slice(0, 2000)}`);
  }
}
