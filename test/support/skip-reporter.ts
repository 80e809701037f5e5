/** A vitest reporter that adds to the summary how many tests were skipped for lack of the outside data. */
import type { Reporter, TestModule } from 'vitest/node';
import { WITHOUT_DATA } from './outside-data.ts';

export const skipReporter: Reporter = {
  onTestRunEnd(modules: readonly TestModule[]) {
    const skipped = modules.flatMap(({ children }) => [...children.allTests('skipped')]);
    const { length } = skipped.filter(({ fullName }) => fullName.includes(WITHOUT_DATA));
    if (length > 0) console.log(`${length} tests were ${WITHOUT_DATA}. See CONTRIBUTING.md.`);
  },
};
