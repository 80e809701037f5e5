/**
 * Reads a JSON report of vitest for `.ci/run`: `node .ci/vitest-report.ts FILE EXIT-STATUS`. Prints the numbers of passed, failed and skipped
 * tests, and names the failed ones on standard error. A skipped test counts as failed, because CI has all that a test can need.
 */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { JsonTestResults } from 'vitest/node';

const [path, status] = process.argv.slice(2);
const report = JSON.parse(readFileSync(path, 'utf8')) as JsonTestResults;
const failures: string[] = [];
for (const { name, status, message, assertionResults } of report.testResults) {
  const bad = assertionResults.filter((test) => test.status !== 'passed');
  const file = relative('.', name);
  for (const test of bad)
    failures.push(`${test.status}: ${file}: ${test.fullName}\n${test.failureMessages?.[0] ?? ''}`);
  // A file that cannot be loaded fails without a test of its own.
  if (status === 'failed' && bad.length === 0) failures.push(`failed: ${file}\n${message}`);
}
if (status !== '0' && failures.length === 0) failures.push(`vitest has ended with status ${status}`);
for (const failure of failures) console.error(failure.slice(0, 2000));
console.log(`${report.numPassedTests} ${failures.length} 0`);
