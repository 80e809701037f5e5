/** The value types that the features in list.ts add, for threads that read or write values but need no commands. */
import type { DataType } from '../storage/keyspace/data-type.ts';
import { ARRAY_TYPE } from './arrays/array-type.ts';
import { BLOOM_TYPE } from './bloom/bloom-type.ts';
import { JSON_TYPE } from './json/json-type.ts';
import { SUGGESTIONS_TYPE } from './search/suggestions/suggestions-type.ts';
import { SKETCH_TYPES } from './sketches/sketch-types.ts';
import { TIME_SERIES_TYPE } from './time-series/series-type.ts';
import { VECTOR_SET_TYPE } from './vector-sets/vector-set-type.ts';

export const FEATURE_TYPES: readonly DataType[] = [
  JSON_TYPE,
  BLOOM_TYPE,
  ...SKETCH_TYPES,
  SUGGESTIONS_TYPE,
  VECTOR_SET_TYPE,
  TIME_SERIES_TYPE,
  ARRAY_TYPE,
];
