/** The runtime options of KNN and VECTOR_RANGE, which tune the HNSW search. */
import { EXACT } from '../../vectors/vector-search.ts';
import { numberOf } from '../argument-cursor.ts';
import { SearchError, shown } from '../search-error.ts';
import type { VectorQuery } from './syntax.ts';

/**
 * Applies the option `name`, which must be lower case. Returns false if this kind of query has no such option. Throws
 * SearchError if the value is invalid.
 */
export function tuneSearch(query: VectorQuery, name: string, value: string): boolean {
  const check = (isValid: boolean): void => {
    if (!isValid)
      throw new SearchError(
        `Error parsing vector similarity parameters: Invalid value ${shown(value)} of ${name.toUpperCase()}`,
      );
  };
  const number = numberOf(value);
  if (name === 'ef_runtime' || name === 'batch_size') {
    check(Number.isInteger(number) && number > 0);
    query[name === 'ef_runtime' ? 'efRuntime' : 'batchSize'] = number;
  } else if (name === 'epsilon' && 'radius' in query) {
    check(number > 0);
    query.epsilon = number;
  } else if (name === 'hybrid_policy') {
    check(/^(adhoc_bf|batches)$/i.test(value));
    query.isExact = value.toLowerCase() === 'adhoc_bf';
  } else return false;
  return true;
}

/**
 * Returns the `ef` for a VectorSearch: the larger of EF_RUNTIME and BATCH_SIZE, or EXACT for a FLAT field or a
 * brute-force query.
 */
export function efOf({ field, efRuntime, batchSize = 0, isExact }: VectorQuery): number {
  const { graph } = field.vector!;
  return graph === null || isExact === true ? EXACT : Math.max(efRuntime ?? graph.efRuntime, batchSize);
}
