/**
 * Sets the seed of all fast-check properties and other randomized tests. It is fixed by default, so that `npm test` is
 * reproducible. `.ci/full` and the long runs use new seeds:
 *
 *   PROPERTY_SEED=random npx vitest run …    or a number; vitest.config.ts replaces `random`, and prints the number
 */
import fc from 'fast-check';

export const PROPERTY_SEED = Number(process.env['PROPERTY_SEED'] ?? 20261121);
if (!Number.isInteger(PROPERTY_SEED)) throw new Error('PROPERTY_SEED must be an integer');
fc.configureGlobal({ seed: PROPERTY_SEED });

/**
 * Returns the seed for a test with its own random generator: the environment variable `name`, or else one based on
 * PROPERTY_SEED.
 */
export function seedOf(name: string): number {
  return Number(process.env[name] ?? PROPERTY_SEED % 100_000);
}
