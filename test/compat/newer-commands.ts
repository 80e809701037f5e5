import type { Command } from '../../src/engine/api/command.ts';

/**
 * Returns true if Redis 7.0, the reference server of the tests, lacks this command. Skein's own commands declare
 * `since: 'skein …'`, which sorts after every version number. Module commands declare their module's version, so they
 * are recognized by `spec.module` instead.
 */
export function isNewerThanStock({ spec, parent }: Command): boolean {
  return spec.since > '7.0.999' || (parent?.spec ?? spec).module !== undefined;
}
