/**
 * Summarizes a vitest JSON report for CI: `node .ci/vitest-report.ts FILE EXIT-STATUS DIRECTORY`. Appends to three
 * files in DIRECTORY: the numbers of passed, failed and skipped tests to `counts`, the failed tests to `failures`, and
 * the duration of each test file in seconds to `files`. A skipped test counts as failed, because CI installs everything
 * that tests need. The only exception is a test that is skipped because the external test data is missing.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { JsonTestResults } from 'vitest/node';
import { WITHOUT_DATA } from '../test/support/outside-data.ts';

const [path, status, directory] = process.argv.slice(2);
const append = (name: string, line: string): void => appendFileSync(join(directory, name), `${line}\n`);
const report = JSON.parse(readFileSync(path, 'utf8')) as JsonTestResults;
const failures: string[] = [];
let skipped = 0;
for (const { name, status, message, assertionResults, startTime, endTime } of report.testResults) {
  const file = relative('.', name);
  const others = assertionResults.filter((test) => test.status !== 'passed');
  const bad = others.filter((test) => test.status === 'failed' || !test.fullName.includes(WITHOUT_DATA));
  skipped += others.length - bad.length;
  if (bad.length < others.length) console.log(`${file}: ${others.length - bad.length} ${WITHOUT_DATA}`);
  for (const test of bad)
    failures.push(`${test.status}: ${file}: ${test.fullName}\n${test.failureMessages?.[0] ?? ''}`);
  // A test file that cannot be loaded fails without containing a failed test.
  if (status === 'failed' && bad.length === 0) failures.push(`failed: ${file}\n${message}`);
  append('files', `${((endTime - startTime) / 1000).toFixed(1)} s: ${file}`);
}
if (status !== '0' && failures.length === 0) failures.push(`vitest has ended with status ${status}`);
for (const failure of failures) append('failures', failure.slice(0, 2000));
// The last two columns are the adapted tests, and the tests that lacked the outside data.
append('counts', `${report.numPassedTests} ${failures.length} ${skipped} 0 ${skipped}`);
