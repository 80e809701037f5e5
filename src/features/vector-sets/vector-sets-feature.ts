/** The vector sets feature, which provides the V commands of Redis 8. */
import type { Feature } from '../../server/main/feature.ts';
import { graphMaintenance } from '../vectors/graph-maintenance.ts';
import { VECTOR_SET_COMMANDS } from './vector-set-commands.ts';
import { VECTOR_SET_TYPE } from './vector-set-type.ts';

export const VECTOR_SETS: Feature = {
  isOn: () => true,
  module: { name: 'vectorset', version: 1 },
  types: [VECTOR_SET_TYPE],
  commands: VECTOR_SET_COMMANDS,
  main: async () => ({
    createPart({ features }) {
      // A snapshot does not store the EF of VADD, so saved graphs cannot be matched to a loaded set by efConstruction.
      features.graphCache?.addOwner({ arenaOf: (ks) => ks.arena, isFilling: () => false, knowsEfConstruction: false });
      return {};
    },
  }),
  worker: async (worker) => graphMaintenance(worker, 'vector sets', (ks) => ks.arena),
};
