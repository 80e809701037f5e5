/**
 * Sets one seed for all fast-check properties, so that `npm test` is reproducible. The long runs use other seeds:
 *
 *   PROPERTY_SEED=random npx vitest run …    or a number; a failure prints its seed and path
 */
import fc from 'fast-check';

const wanted = process.env['PROPERTY_SEED'] ?? '20261121';
if (wanted !== 'random') fc.configureGlobal({ seed: Number(wanted) });

/**
 * Returns the seed for a test with its own random generator: the environment variable `name`, or else one based on
 * PROPERTY_SEED.
 */
export function seedOf(name: string): number {
  return Number(process.env[name] ?? (wanted === 'random' ? Date.now() : Number(wanted)) % 100_000);
}
