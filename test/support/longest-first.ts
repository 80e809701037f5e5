/**
 * Orders the test files: server tests before unit tests, and the longest first. That way no long file runs alone at the
 * end while the other core is idle, and files that share processes run consecutively.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // The base class sorts by the duration of the last run, or by file size.
    const sorted = await super.sort(files);
    const isLast = ({ project }: TestSpecification) => project.name.endsWith('parts');
    return [...sorted.filter((file) => !isLast(file)), ...sorted.filter(isLast)];
  }
}
