/**
 * Parses the arguments of FT.AGGREGATE after the query, and builds the pipeline stages. Expressions are parsed last,
 * because PARAMS may follow them.
 */

import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../../../engine/api/command-steps.ts';
import { ArgumentCursor } from '../argument-cursor.ts';
import type { IndexDefinition } from '../definitions/schema.ts';
import { KEY_FIELD } from '../query/load-fields.ts';
import type { QueryOptions } from '../query/query-options.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { parseExpression } from './expression.ts';
import { reducerFor } from './reducers.ts';
import { applyStage, filterStage, GroupStage, LimitStage, type SortKey, SortStage, type Stage } from './stages.ts';

export const SCORE_PROPERTY = '__score';
const MAX_STEPS = 128;
/** The maximum number of properties and reducers in one step, and of fields in LOAD. */
const MAX_PROPERTIES = 1024;
/** SORTBY without MAX and LIMIT keeps this many rows, as in Redis. */
const DEFAULT_SORTED_ROWS = 10;
const DEFAULT_CURSOR_ROWS = 1000;

interface Reduction {
  readonly name: string;
  readonly args: readonly string[];
  readonly alias: string;
}

type Step =
  | { readonly kind: 'APPLY'; readonly text: string; readonly name: string }
  | { readonly kind: 'FILTER'; readonly text: string }
  | { readonly kind: 'GROUPBY'; readonly words: readonly string[]; readonly reductions: readonly Reduction[] }
  | { readonly kind: 'SORTBY'; readonly keys: readonly SortKey[]; readonly max: number | null }
  | { readonly kind: 'LIMIT'; readonly offset: number; readonly count: number };

export interface CursorOptions {
  readonly count: number;
  readonly idleMs: number;
}

/**
 * The parsed arguments of FT.AGGREGATE. The constructor consumes all remaining arguments, and stores the query options
 * in `options`.
 */
export class AggregateRequest {
  /** Maps each property name to the field or path from which it is loaded. */
  readonly loads = new Map<string, string>();
  /** The properties whose values are lower-cased: `isNormalized` fields that a step uses but no LOAD requests. */
  readonly normalized = new Set<string>();
  loadsAll = false;
  addsScores = false;
  /** Set by WITHCOUNT: count all rows, even after a LIMIT is satisfied. */
  countsAll = false;
  cursor: CursorOptions | null = null;
  readonly steps: Step[] = [];

  /** Throws SearchError if the arguments are not valid. */
  constructor(words: ArgumentCursor, options: QueryOptions) {
    while (!words.isDone) {
      if (words.takes('LOAD')) this.readLoad(words);
      else if (words.takes('ADDSCORES')) this.addsScores = true;
      else if (words.takes('WITHCOUNT')) this.countsAll = true;
      else if (words.takes('WITHOUTCOUNT')) this.countsAll = false;
      else if (words.takes('WITHCURSOR')) this.cursor = readCursor(words, options.maxIdleMs);
      else if (!options.take(words)) this.addStep(readStep(words));
    }
    if (this.steps.some((step) => step.kind === 'LIMIT' && step.count > options.maxRows))
      throw new SearchError(`LIMIT exceeds maximum of ${options.maxRows}`);
  }

  private readLoad(words: ArgumentCursor): void {
    if (this.steps.some(({ kind }) => kind === 'GROUPBY'))
      throw new SearchError('LOAD cannot be applied after GROUPBY');
    if (words.takes('*')) this.loadsAll = true;
    else
      for (const list = new ArgumentCursor(words.list('LOAD')); !list.isDone;) {
        const source = withoutAt(list.next('LOAD'));
        this.loads.set(list.takes('AS') ? list.next('AS') : source, source);
        checkCount(this.loads.size, 'LOAD');
      }
  }

  private addStep(step: Step): void {
    const { steps } = this;
    if (steps.length === MAX_STEPS) throw new SearchError(`An aggregation can have at most ${MAX_STEPS} steps`);
    const last = steps.at(-1);
    if (step.kind === 'LIMIT') this.addLimit(step);
    // Apply a LIMIT that directly precedes SORTBY after the sort. Query builders emit clauses in call order, but mean
    // the first rows of the sorted result.
    else if (step.kind === 'SORTBY' && last?.kind === 'LIMIT' && steps.at(-2)?.kind !== 'SORTBY')
      steps.splice(-1, 1, { ...step, max: null }, { ...last, count: step.max ?? last.count });
    else steps.push(step);
  }

  /**
   * Appends a LIMIT step. It replaces a directly preceding LIMIT and overrides the MAX of the preceding SORTBY, because
   * Redis keeps only the last row count.
   */
  private addLimit(limit: Extract<Step, { kind: 'LIMIT' }>): void {
    const { steps } = this;
    if (steps.at(-1)?.kind === 'LIMIT') steps.pop();
    const at = steps.findLastIndex(({ kind }) => kind !== 'APPLY' && kind !== 'FILTER');
    const sort = steps[at];
    if (sort?.kind === 'SORTBY' && sort.max !== null) steps[at] = { ...sort, max: limit.offset + limit.count };
    steps.push(limit);
  }
}

const withoutAt = (word: string): string => (word[0] === '@' ? word.slice(1) : word);

function checkCount(count: number, what: string): void {
  if (count > MAX_PROPERTIES)
    throw new SearchError(`Bad arguments for ${what}: more than ${MAX_PROPERTIES} properties`);
}

function readCursor(words: ArgumentCursor, maxIdleMs: number): CursorOptions {
  let [count, idleMs] = [0, 0];
  for (;;) {
    if (words.takes('COUNT')) count = words.count('COUNT');
    else if (words.takes('MAXIDLE')) idleMs = words.count('MAXIDLE');
    else return { count: count || DEFAULT_CURSOR_ROWS, idleMs: Math.min(idleMs || maxIdleMs, maxIdleMs) };
  }
}

function readStep(words: ArgumentCursor): Step {
  if (words.takes('GROUPBY')) return readGroup(words);
  if (words.takes('SORTBY')) return readSort(words);
  if (words.takes('FILTER')) return { kind: 'FILTER', text: words.next('FILTER') };
  if (words.takes('LIMIT')) return { kind: 'LIMIT', offset: words.count('LIMIT'), count: words.count('LIMIT') };
  if (!words.takes('APPLY')) throw words.unknown();
  const text = words.next('APPLY');
  return { kind: 'APPLY', text, name: words.takes('AS') ? words.next('AS') : text };
}

function readGroup(words: ArgumentCursor): Step {
  const properties = words.list('GROUPBY');
  const reductions: Reduction[] = [];
  while (words.takes('REDUCE')) {
    const [name, args] = [words.next('REDUCE'), words.list('REDUCE')];
    const alias = words.takes('AS') ? words.next('AS') : `__generated_alias${name}${args.map(withoutAt)}`.toLowerCase();
    reductions.push({ name, args, alias });
  }
  checkCount(properties.length + reductions.length, 'GROUPBY');
  return { kind: 'GROUPBY', words: properties, reductions };
}

function readSort(words: ArgumentCursor): Step {
  const keys: SortKey[] = [];
  for (const list = new ArgumentCursor(words.list('SORTBY')); !list.isDone;) {
    const name = withoutAt(list.next('SORTBY'));
    keys.push({ name, isDescending: !list.takes('ASC') && list.takes('DESC') });
  }
  checkCount(keys.length, 'SORTBY');
  return { kind: 'SORTBY', keys, max: words.takes('MAX') ? words.count('MAX') || null : null };
}

/** Returns how many rows a SORTBY without MAX must keep, given the steps that follow it. */
function rowsToSort(later: readonly Step[]): number {
  const at = later.findIndex(({ kind }) => kind !== 'APPLY' && kind !== 'FILTER');
  const next = later[at];
  if (next?.kind !== 'LIMIT') return next === undefined ? DEFAULT_SORTED_ROWS : Number.POSITIVE_INFINITY;
  return later.slice(0, at).some(({ kind }) => kind === 'FILTER') ? Number.POSITIVE_INFINITY : next.offset + next.count;
}

export interface PlanParts {
  readonly index: IndexDefinition;
  /** The properties that every hit already provides, such as vector distances. */
  readonly given: readonly string[];
  /**
   * Properties that Redis provides but Skein does not. Using one is an error, because it would otherwise be treated as
   * a missing field.
   */
  readonly lacking?: readonly string[];
  readonly budget: Budget;
  parameter(name: string): string;
  random32(): number;
}

/** Builds the pipeline stages of a request, and adds the schema fields that they use to `request.loads`. */
export function* planStages(request: AggregateRequest, parts: PlanParts): Steps<Stage[]> {
  const { index, budget, parameter, random32 } = parts;
  let known = new Set([...parts.given, ...request.loads.keys(), ...(request.addsScores ? [SCORE_PROPERTY] : [])]);
  let isGrouped = false;
  const refuseLacking = (name: string): void => {
    if (parts.lacking?.includes(name) && !parts.given.includes(name) && index.field(name) === undefined)
      throw notSupported(`@${name}`);
  };
  for (const source of request.loads.values()) refuseLacking(source);
  const use = (name: string): string => {
    if (known.has(name)) return name;
    refuseLacking(name);
    if (!isGrouped && (name === KEY_FIELD || index.field(name) !== undefined)) {
      request.loads.set(name, name);
      if (index.field(name)?.isNormalized === true && !request.loadsAll) request.normalized.add(name);
    } else if (isGrouped || !request.loadsAll)
      throw new SearchError(`Property \`${shown(name)}\` not loaded nor in schema`);
    known.add(name);
    return name;
  };
  const property = (word: string): string => use(withoutAt(word));

  const stageOf = (step: Step, at: number): Stage => {
    switch (step.kind) {
      case 'LIMIT':
        return new LimitStage(step.offset, step.count);
      case 'FILTER':
        return filterStage(parseExpression(step.text, { use, parameter }, budget));
      case 'APPLY': {
        const expression = parseExpression(step.text, { use, parameter }, budget);
        known.add(step.name);
        return applyStage(step.name, expression);
      }
      case 'SORTBY':
        for (const { name } of step.keys) use(name);
        return new SortStage(step.keys, step.max ?? rowsToSort(request.steps.slice(at + 1)), budget);
      default: {
        const names = step.words.map(property);
        const scope = { budget, property, random32 };
        const reducers = step.reductions.map(
          ({ name, args, alias }) => [alias, reducerFor(name, args, scope)] as const,
        );
        known = new Set([...names, ...reducers.map(([alias]) => alias)]);
        if (known.size < names.length + reducers.length)
          throw new SearchError('A property of GROUPBY is specified more than once');
        isGrouped = true;
        return new GroupStage(names, reducers, budget);
      }
    }
  };
  const stages: Stage[] = [];
  for (const [at, step] of request.steps.entries()) {
    stages.push(stageOf(step, at));
    // Yield after each stage, because parsing a long expression takes a millisecond.
    yield NO_LATCH;
  }
  return stages;
}
