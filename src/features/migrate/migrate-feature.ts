/** The feature MIGRATE: moves keys to another server. */

import type { Feature } from '../../server/main/feature.ts';
import type { KeyMoves } from './key-moves.ts';
import { MIGRATE_COMMANDS } from './migrate-commands.ts';

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    migrate?: KeyMoves;
  }
}

export const MIGRATE: Feature = {
  isOn: () => true,
  commands: MIGRATE_COMMANDS,
  async worker(worker) {
    const moves = new (await import('./key-moves.ts')).KeyMoves(worker);
    worker.server.features.migrate = moves;
    return { isIdle: () => moves.isIdle };
  },
};
