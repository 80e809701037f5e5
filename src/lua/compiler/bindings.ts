/**
 * Resolves references to library values at compile time, such as `string.format`, including aliases like `local format
 * = string.format`. The library tables are read-only, so compiled code can refer to the function directly.
 */

import type { LuaFunction, LuaValue } from '../runtime/lua-values.ts';
import { LuaTable } from '../runtime/table.ts';
import type { Expression, FunctionBody, Statement, Variable } from './ast.ts';
import { countNode } from './chunk-limits.ts';
import type { StaticType } from './variable-types.ts';

export interface Library {
  globals: LuaTable;
  /** The globals of the main function (the code outside all functions), if they differ from `globals`. */
  mainGlobals?: LuaTable;
  /** Globals whose value changes from run to run, and which therefore cannot be resolved at compile time. */
  changing: ReadonlySet<string>;
  /**
   * Maps the path ('string.format') of each function that always returns exactly one value to the type of that value.
   */
  results: ReadonlyMap<string, StaticType>;
  /** Maps a function to a variant that is called instead when the results are discarded. */
  withoutResults?: ReadonlyMap<LuaFunction, LuaFunction>;
  /**
   * True if closures must describe themselves, and keep the variables that they assign in Cells (observed-values.ts).
   */
  describesClosures?: boolean;
}

export interface Binding {
  /** The dotted name, such as 'string.format'. */
  path: string;
  value: LuaValue;
}

const RESULTS: Record<string, readonly string[]> = {
  number: [
    ...['abs', 'ceil', 'cos', 'exp', 'floor', 'fmod', 'log', 'max', 'min', 'pow', 'random', 'sin', 'sqrt'].map(
      (name) => `math.${name}`,
    ),
    ...['band', 'bor', 'bxor', 'bnot', 'lshift', 'rshift', 'tobit'].map((name) => `bit.${name}`),
    'string.len',
    'table.getn',
  ],
  string: [
    ...['char', 'format', 'lower', 'rep', 'reverse', 'sub', 'upper'].map((name) => `string.${name}`),
    ...['type', 'table.concat', 'cjson.encode', 'cmsgpack.pack', 'struct.pack', 'bit.tohex'],
  ],
  boolean: ['rawequal'],
  table: ['setmetatable'],
};
const UNKNOWN = ['tostring', 'tonumber', 'rawget', 'getmetatable', 'cjson.decode'];

/** `Library.results` for Lua's standard libraries and for the libraries that Redis adds. */
export const STANDARD_RESULTS: ReadonlyMap<string, StaticType> = new Map([
  ...Object.entries(RESULTS).flatMap(([type, paths]) => paths.map((path) => [path, type as StaticType] as const)),
  ...UNKNOWN.map((path) => [path, null] as const),
]);

/** Resolves the expressions of one chunk to library values, and caches the results. */
export class Bindings {
  private readonly library: Library;
  /** Returns the only value that a local variable ever has, or null. */
  private readonly constantValue: (variable: Variable) => Expression | null;
  /** Functions of the chunk that are known, or provisionally assumed, to always return exactly one value. */
  private readonly single = new Set<FunctionBody>();
  private readonly notSingle = new Set<FunctionBody>();
  /** Caches the results of `resolve` for index chains (a.b.c…), which can be very long. */
  private readonly members = new Map<Expression, Binding | null>();

  constructor(library: Library, constantValue: (variable: Variable) => Expression | null) {
    this.library = library;
    this.constantValue = constantValue;
  }

  /** Returns the library value that an expression refers to, or null if the value is not known at compile time. */
  resolve(e: Expression): Binding | null {
    const { globals, mainGlobals, changing } = this.library;
    countNode();
    if (e.type === 'local') {
      const value = this.constantValue(e.variable);
      return value === null ? null : this.resolve(value);
    }
    if (e.type === 'global') {
      if (changing.has(e.name)) return null;
      return this.member({ path: '', value: e.isMain ? (mainGlobals ?? globals) : globals }, e.name);
    }
    if (e.type !== 'index' || e.key.type !== 'string') return null;
    const known = this.members.get(e);
    if (known !== undefined) return known;
    const table = this.resolve(e.object);
    const found = table === null ? null : this.member(table, e.key.value);
    this.members.set(e, found);
    return found;
  }

  private member(parent: Binding, name: string): Binding | null {
    const table = parent.value;
    if (!(table instanceof LuaTable) || !table.isReadonly) return null;
    const value = table.field(name);
    return value === undefined ? null : { path: parent.path === '' ? name : `${parent.path}.${name}`, value };
  }

  /**
   * Returns the library function that a call statement invokes, or null if it is not known at compile time. Returns the
   * function's `withoutResults` variant if there is one.
   */
  calledByStatement(callee: Expression): LuaFunction | null {
    const known = this.resolve(callee)?.value;
    return typeof known === 'function' ? (this.library.withoutResults?.get(known) ?? known) : null;
  }

  /**
   * Returns the type of the one value that a call returns, or null if that type is unknown. Returns undefined if the
   * call may return any number of values.
   */
  resultOf(callee: Expression): StaticType | undefined {
    const own = callee.type === 'local' ? this.constantValue(callee.variable) : null;
    if (own?.type === 'function') return this.returnsOne(own.body) ? null : undefined;
    const binding = this.resolve(callee);
    if (binding === null || typeof binding.value !== 'function') return undefined;
    return this.library.results.get(binding.path);
  }

  /** Returns true if a function of the chunk always returns exactly one value. */
  private returnsOne(body: FunctionBody): boolean {
    if (this.single.has(body)) return true;
    if (this.notSingle.has(body)) return false;
    // Provisionally assume a single result, so that a recursive call does not disprove it.
    this.single.add(body);
    const isSingle = body.body.at(-1)?.type === 'return' && body.body.every((one) => this.returnsOnlySingleValues(one));
    if (isSingle) return true;
    this.notSingle.add(body);
    // Other functions may have been added under the assumption that just failed, so clear the set.
    this.single.clear();
    return false;
  }

  /** Returns true if every `return` in a statement has exactly one value. */
  private returnsOnlySingleValues(s: Statement): boolean {
    countNode();
    const all = (statements: readonly Statement[]): boolean =>
      statements.every((one) => this.returnsOnlySingleValues(one));
    switch (s.type) {
      case 'return':
        return s.values.length === 1 && this.isOne(s.values[0]);
      case 'if':
        return s.clauses.every(({ body }) => all(body)) && all(s.otherwise ?? []);
      case 'do':
      case 'while':
      case 'repeat':
      case 'for':
      case 'forIn':
        return all(s.body);
      default:
        return true;
    }
  }

  private isOne(e: Expression): boolean {
    return e.type === 'call' ? this.resultOf(e.callee) !== undefined : e.type !== 'method' && e.type !== 'vararg';
  }
}
