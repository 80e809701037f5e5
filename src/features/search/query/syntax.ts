/** The syntax tree of a parsed query. All strings are latin1. */
import type { Field } from '../definitions/schema.ts';
import type { ScorerName } from '../search-settings.ts';

/** The numbers of the TEXT fields to which a term is restricted, or null for all fields. */
export type Scope = ReadonlySet<number> | null;

export interface WordNode {
  readonly kind: 'word';
  readonly text: string;
  /** The stem to expand, or null if only the exact word matches. */
  readonly stem: string | null;
  /** The terms of the word's synonym groups. They match only as they are spelled. */
  readonly synonyms?: ReadonlySet<string>;
  readonly scope: Scope;
}

/** A prefix, suffix, infix, wildcard or fuzzy pattern over words or tags. Every match starts with `prefix`. */
export interface PatternNode {
  readonly kind: 'pattern';
  readonly space: number;
  readonly scope: Scope;
  readonly prefix: string;
  readonly fits: (text: string) => boolean;
  /** See WordPattern. */
  readonly passes?: number;
  readonly notation: string;
}

export interface VectorQuery {
  readonly field: Field;
  readonly vector: Float64Array;
  /** The name of the parameter that contains the vector, including its `$`. */
  readonly parameter: string;
  /** The name of the distance in replies, or null. */
  distanceName: string | null;
  /**
   * The query's EF_RUNTIME, BATCH_SIZE and EPSILON, if given. `isExact` is true for HYBRID_POLICY ADHOC_BF, which
   * forces a brute-force scan.
   */
  efRuntime?: number;
  batchSize?: number;
  epsilon?: number;
  isExact?: boolean;
}

export interface VectorRangeNode extends VectorQuery {
  readonly kind: 'vectorRange';
  readonly radius: number;
}

export interface RangeNode {
  readonly kind: 'range';
  readonly field: Field;
  readonly min: number;
  readonly max: number;
  readonly excludesMin: boolean;
  readonly excludesMax: boolean;
}

export interface CircleNode {
  readonly kind: 'circle';
  readonly field: Field;
  readonly longitude: number;
  readonly latitude: number;
  readonly meters: number;
}

export type Node =
  | { readonly kind: 'all' | 'none' }
  | { readonly kind: 'and' | 'or'; readonly children: readonly Node[] }
  | { readonly kind: 'not' | 'optional'; readonly child: Node }
  | { readonly kind: 'weighted'; readonly child: Node; readonly weight: number }
  | { readonly kind: 'phrase'; readonly words: readonly WordNode[]; readonly scope: Scope }
  | { readonly kind: 'terms'; readonly space: number; readonly texts: readonly string[] }
  | { readonly kind: 'keys'; readonly keys: readonly string[] }
  | WordNode
  | PatternNode
  | RangeNode
  | CircleNode
  | VectorRangeNode;

export interface Scoring {
  readonly name: ScorerName;
  /** BM25STD.TANH divides the score by this factor before applying tanh. */
  readonly tanhFactor: number;
}

export interface Query {
  readonly filter: Node;
  readonly nearest: (VectorQuery & { readonly count: number }) | null;
  /** The vector queries whose distances are returned as fields of each hit, and the names of those fields. */
  readonly distances: readonly VectorQuery[];
  readonly distanceNames: readonly string[];
  readonly timeoutMs: number;
  readonly scoring: Scoring;
}
