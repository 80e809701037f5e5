/**
 * A reporter of vitest for CI. An error that no test has caught fails the run, but is not in the JSON report. This
 * appends such errors to the file that FAILURES_FILE names, so that they stand in the last lines of the run.
 */
import { appendFileSync } from 'node:fs';
import type { Reporter } from 'vitest/node';

export default class UnhandledErrors implements Reporter {
  readonly onTestRunEnd: Reporter['onTestRunEnd'] = (_, errors) => {
    for (const error of errors) {
      const place = `${error['VITEST_TEST_PATH'] ?? 'vitest'}, in or after "${error['VITEST_TEST_NAME'] ?? 'no test'}"`;
      const text = `unhandled error: ${place}\n${error.stack ?? error.message}`;
      appendFileSync(process.env['FAILURES_FILE']!, `${text.slice(0, 2000)}\n`);
    }
  };
}
