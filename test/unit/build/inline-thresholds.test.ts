import { expect, test } from 'vitest';
import { withThresholdValues } from '../../../build/inline-thresholds.ts';
import { FEATURE_THRESHOLDS } from '../../../src/features/thresholds.ts';
import { THRESHOLDS } from '../../../src/thresholds.ts';

const IMPORTS = `import { THRESHOLDS } from '../../thresholds.ts';
import { FEATURE_THRESHOLDS } from '../thresholds.ts';
`;

test('each threshold becomes its value, and the imports are removed', () => {
  const code = `${IMPORTS}f(-THRESHOLDS.workPerStep, FEATURE_THRESHOLDS.minGraphRows, OTHER_THRESHOLDS.x);`;
  expect(withThresholdValues('a.ts', code)).toBe(
    `\n\nf(-${THRESHOLDS.workPerStep}, ${FEATURE_THRESHOLDS.minGraphRows}, OTHER_THRESHOLDS.x);`,
  );
});

test.each(['const { workPerStep } = THRESHOLDS;', "THRESHOLDS['workPerStep']", 'THRESHOLDS.minGraphRows'])(
  '%s fails the build',
  (code) => {
    expect(() => withThresholdValues('a.ts', IMPORTS + code)).toThrow(/^a\.ts: THRESHOLDS.* is not the name/);
  },
);
