import type { Command } from '../../src/engine/api/command.ts';

/** Does the stock server of the tests, Redis 7.0, lack this command? Commands of Skein alone have `since: 'skein …'`. */
export function isNewerThanStock({ spec }: Command): boolean {
  return spec.since > '7.0.999';
}
