import type { Command } from '../../src/engine/api/command.ts';

/**
 * Returns true if Redis 7.0, the reference of the tests, lacks this command. Skein's own commands have
 * `since: 'skein …'`, and those of modules have the version of their module.
 */
export function isNewerThanStock({ spec, parent }: Command): boolean {
  return spec.since > '7.0.999' || (parent?.spec ?? spec).module !== undefined;
}
