import { describe } from 'vitest';
import { isInstalled } from './server-command.ts';

/**
 * `describe` for tests that need these programs. Without them the tests are skipped, and their title says why. CI
 * counts that as a failure.
 */
export function describeWith(programs: readonly string[], title: string, body: () => void): void {
  const missing = programs.filter((program) => !isInstalled(program));
  if (missing.length === 0) {
    describe(title, body);
  } else {
    describe.skip(`${title} (skipped: ${missing.join(', ')} not installed)`, body);
  }
}
