/**
 * Sets the seed of all fast-check properties and other randomized tests. It is fixed by default, so that `npm test` is
 * reproducible. `.ci/full` and the long runs use new seeds:
 *
 *   PROPERTY_SEED=random npx vitest run …    or a number; vitest.config.ts replaces `random`, and prints the number
 */
import * as fc from 'fast-check';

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

/**
 * Returns every `step`th case of a table whose cases are expensive. The seed selects the first, so nightly runs take
 * turns. With ALL_CASES=1, as in `.ci/weekly`, it returns the whole table.
 */
export function shareOf<Case>(cases: readonly Case[], step: number): readonly Case[] {
  return process.env['ALL_CASES'] === '1' ? cases : cases.filter((_, i) => i % step === PROPERTY_SEED % step);
}

/** Runs a property like `fc.assert`, but returns the outcome, so that the caller can describe a failure itself. */
export async function checkProperty<Ts>(
  property: fc.Property<Ts>,
  parameters: fc.Parameters<Ts>,
): Promise<fc.RunDetails<Ts>> {
  const outcome = Promise.withResolvers<fc.RunDetails<Ts>>();
  const plugins = [() => ({ onAllRunsComplete: outcome.resolve })];
  await fc.assert(property, { ...parameters, noDefaultPlugins: true, plugins });
  return outcome.promise;
}
