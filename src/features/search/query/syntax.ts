/** The parts of a parsed query. All texts are latin1. */
import type { Field } from '../definitions/schema.ts';
import type { ScorerName } from '../search-settings.ts';

/** The numbers of the TEXT fields in which words count, or null for all. */
export type Scope = ReadonlySet<number> | null;

export interface WordNode {
  readonly kind: 'word';
  readonly text: string;
  /** It is null if only the word itself matches. */
  readonly stem: string | null;
  readonly scope: Scope;
}

/** Words or tags of a form. All of them begin with `prefix`. */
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
  /** The parameter that has the vector, with its `$`. */
  readonly parameter: string;
  /** The name of the distance in replies, or null. */
  distanceName: string | null;
  /** What the query says for EF_RUNTIME, BATCH_SIZE and EPSILON, and whether it wants a scan. */
  effort?: number;
  batchSize?: number;
  margin?: number;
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
  /** BM25STD.TANH divides by it. */
  readonly tanhFactor: number;
}

export interface Query {
  readonly filter: Node;
  readonly nearest: (VectorQuery & { readonly count: number }) | null;
  /** The vector queries whose distances the hits have as fields, and the names of those. */
  readonly distances: readonly VectorQuery[];
  readonly distanceNames: readonly string[];
  readonly timeoutMs: number;
  readonly scoring: Scoring;
}
