/** The parts of a parsed path. */
import type { Text } from '../text/compact-text.ts';

export interface Path {
  /** True for the syntax without `$`, whose commands reply with one value or an error. */
  readonly isLegacy: boolean;
  readonly segments: readonly Segment[];
  /** The path in the syntax with `$`, as errors show it. */
  readonly shown: string;
  /** What it takes of the heap, which can be a hundred times its text. */
  readonly heapBytes: number;
  /** The work of parsing it, in the units of a budget. */
  readonly work: number;
}

export interface Segment {
  /** True after `..`: the selectors apply to the value and to everything in it. */
  readonly isDeep: boolean;
  readonly selectors: readonly Selector[];
}

/** Names and literals are compact text. */
export type Selector =
  | { readonly kind: 'name'; readonly name: Text }
  | { readonly kind: 'index'; readonly index: number }
  | { readonly kind: 'all' }
  | { readonly kind: 'slice'; readonly start: number | null; readonly end: number | null; readonly step: number }
  | { readonly kind: 'filter'; readonly test: Test };

export type Comparison = '==' | '!=' | '<=' | '>=' | '<' | '>' | '=~';

export type Test =
  | { readonly kind: 'and' | 'or'; readonly tests: readonly Test[] }
  | { readonly kind: 'not'; readonly test: Test }
  | { readonly kind: 'exists'; readonly query: Query }
  | { readonly kind: 'compare'; readonly comparison: Comparison; readonly left: Operand; readonly right: Operand };

/** A path inside a filter. It begins at `@` or at `$`. */
export interface Query {
  readonly kind: 'current' | 'root';
  readonly segments: readonly Segment[];
}

export type Operand = Query | { readonly kind: 'literal'; readonly text: Text };

/** Returns true if the segment names one member or one element. */
export function isSingular({ isDeep, selectors }: Segment): boolean {
  return !isDeep && selectors.length === 1 && (selectors[0].kind === 'name' || selectors[0].kind === 'index');
}
