/** The syntax tree of a parsed path. */
import type { Text } from '../text/compact-text.ts';

export interface Path {
  /** True for the legacy syntax (no leading `$`), for which commands reply with a single value or an error. */
  readonly isLegacy: boolean;
  readonly segments: readonly Segment[];
  /** The path in JSONPath syntax (with `$`), as shown in error messages. */
  readonly shown: string;
  /** The estimated heap usage of the parsed path, which can be a hundred times the length of its source. */
  readonly heapBytes: number;
  /** The cost of parsing the path, in budget work units. */
  readonly work: number;
}

export interface Segment {
  /** True for a descendant segment (`..`): the selectors apply to the value and to all its descendants. */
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

/** A path inside a filter expression, relative to the current value (`@`) or to the root (`$`). */
export interface Query {
  readonly kind: 'current' | 'root';
  readonly segments: readonly Segment[];
}

export type Operand = Query | { readonly kind: 'literal'; readonly text: Text };

/** Returns true if the segment names one member or one element. */
export function isSingular({ isDeep, selectors }: Segment): boolean {
  return !isDeep && selectors.length === 1 && (selectors[0].kind === 'name' || selectors[0].kind === 'index');
}
