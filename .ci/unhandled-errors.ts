/**
 * A vitest reporter for CI. An unhandled error fails the run, but is missing from the JSON report. This reporter
 * appends such errors to the file named by FAILURES_FILE, so that they appear in the summary at the end of the run.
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
