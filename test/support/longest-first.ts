/**
 * Orders the test files: server tests before unit tests, and the longest first. That way no long file runs alone at the
 * end while the other core is idle, and files that share processes run consecutively.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** Small files that run for many minutes. In a fresh clone, their size would schedule them near the end. */
const LONG_FILES = /\/(budgets\/command-table|life-cycle\/life-cycle|server\/simulation)\.test\.ts$/;

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // The base class sorts by the duration of the last run, or by file size.
    const sorted = await super.sort(files);
    const rank = ({ project, moduleId }: TestSpecification): number =>
      Number(project.name.endsWith('parts')) - Number(LONG_FILES.test(moduleId));
    return sorted.sort((a, b) => rank(a) - rank(b));
  }
}
