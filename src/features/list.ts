/** The single registry of features. A feature may import only the features listed before it. */
import { declareFeatures } from '../server/main/feature.ts';
import { ARRAYS } from './arrays/arrays-feature.ts';
import { BLOOM_FILTERS } from './bloom/bloom-feature.ts';
import { CLUSTER, CLUSTER_PORTS } from './cluster/cluster-feature.ts';
import { HTTP } from './http/http-feature.ts';
import { JSON_DOCUMENTS } from './json/json-feature.ts';
import { MIGRATE } from './migrate/migrate-feature.ts';
import { NODES } from './nodes/nodes-feature.ts';
import { RAFT } from './raft/raft-feature.ts';
import { REPLICATION } from './replication/replication-feature.ts';
import { SEARCH } from './search/search-feature.ts';
import { SKETCHES } from './sketches/sketches-feature.ts';
import { TIME_SERIES } from './time-series/time-series-feature.ts';
import { VECTOR_SETS } from './vector-sets/vector-sets-feature.ts';
import { VECTORS } from './vectors/vectors-feature.ts';

export const FEATURES = declareFeatures([
  NODES,
  MIGRATE,
  REPLICATION,
  RAFT,
  CLUSTER,
  CLUSTER_PORTS,
  JSON_DOCUMENTS,
  BLOOM_FILTERS,
  SKETCHES,
  VECTORS,
  SEARCH,
  VECTOR_SETS,
  TIME_SERIES,
  ARRAYS,
  HTTP,
]);

/** All commands of this build. */
export const COMMANDS = FEATURES.commands;
