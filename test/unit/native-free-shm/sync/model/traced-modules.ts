/**
 * Loads source files for the model checker. They keep their logic, but each function reports its position and its live
 * variables to a Tracer, and `Atomics` is the tracer's. Time is abstracted: the clock is constant, and each comparison
 * with a deadline (a name that ends in `Ms`) asks the tracer, which explores both answers.
 */
import { readFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { type ESTree, parseSync } from 'rolldown/utils';
import { childrenOf, LiveVariables } from './live-variables.ts';

const ROOT = join(import.meta.dirname, '../../../../..');
/** The counter of a spin loop is not part of the state. That is exact if every iteration checks the deadline. */
const SPIN_COUNTER = 'spins';
/** The replacements of the modules that know the time. */
const WITHOUT_TIME: Record<string, object> = {
  'node:perf_hooks': { performance: { now: () => 1 } },
  './real-timers.ts': { realTimer: () => null },
};

/** Replaces `text`, which must occur exactly once in `file`. The path is relative to the project. */
export interface Edit {
  readonly file: string;
  readonly text: string;
  readonly replacement: string;
}

/** What the loaded code calls. */
export interface Tracer {
  readonly atomics: object;
  enter(self: unknown): void;
  /** Called before each full expression, with the values of the live variables. */
  at(position: string, values: unknown[]): void;
  returns(value: unknown): unknown;
  leave(): void;
  isBefore(deadlineMs: number): boolean;
}

/** Returns the JavaScript `source` of `file` with the calls of the tracer. */
function instrument(file: string, source: string): string {
  const lineStarts = [...source.matchAll(/^/gm)].map(({ index }) => index);
  const positionOf = ({ start }: ESTree.Node): string => {
    const line = lineStarts.findLastIndex((index) => index <= start);
    return `${basename(file)}:${line + 1}:${start - lineStarts[line] + 1}`;
  };

  function print(node: ESTree.Node, live: LiveVariables | null): string {
    const names = live?.before.get(node);
    if (names === undefined) return printParts(node, live);
    const values = [...names].filter((name) => name !== SPIN_COUNTER);
    return `($tracer.at('${positionOf(node)}', [${values}]), ${printParts(node, live)})`;
  }

  function printParts(node: ESTree.Node, live: LiveVariables | null): string {
    if (node.type === 'ReturnStatement' && node.argument)
      return `return $tracer.returns(${print(node.argument, live)});`;
    if ('params' in node && 'body' in node && node.body) {
      const body = print(node.body, new LiveVariables(node.params, node.body));
      const block = node.body.type === 'BlockStatement' ? body : `{ return $tracer.returns(${body}); }`;
      return `${source.slice(node.start, node.body.start)}{ $tracer.enter(this); try ${block} finally { $tracer.leave(); } }`;
    }
    if (node.type === 'BinaryExpression' && /^[<>]=?$/.test(node.operator) && /Ms\b/.test(print(node.right, live)))
      return `${node.operator.startsWith('>') ? '!' : ''}$tracer.isBefore(${print(node.right, live)})`;
    let text = '';
    let at = node.start;
    for (const child of childrenOf(node)) {
      // The key and the value of a shorthand property are the same text.
      if (child.start < at) continue;
      text += source.slice(at, child.start) + print(child, live);
      at = child.end;
    }
    return text + source.slice(at, node.end);
  }

  return print(parseSync('module.js', source).program, null);
}

function edited(source: string, { file, text, replacement }: Edit): string {
  const parts = source.split(text);
  if (parts.length !== 2) throw new Error(`${file} contains ${parts.length - 1} times: ${text}`);
  return parts.join(replacement);
}

/** Function bodies by their TypeScript source, because most files are the same in every exploration. */
const compiled = new Map<string, string>();

/** Returns the body of a function that runs the module and returns its exports. */
function compile(file: string, typeScript: string): string {
  const source = instrument(file, stripTypeScriptTypes(typeScript));
  const exported = [...source.matchAll(/^export (?:const|function|class) (\w+)/gm)].map(([, name]) => name);
  const body = source
    .replace(/^import (\{[^}]*\}) from ('.*');/gm, 'const $1 = $import($2);')
    .replace(/^export /gm, '');
  return `'use strict'; ${body}; return { ${exported} };`;
}

/** Loads `entry` and everything that it imports, and returns its exports. */
export function loadTraced<Exports>(entry: string, edits: readonly Edit[], tracer: Tracer): Exports {
  const modules = new Map<string, unknown>();
  function load(path: string): unknown {
    if (modules.has(path)) return modules.get(path);
    const source = edits.filter(({ file }) => join(ROOT, file) === path).reduce(edited, readFileSync(path, 'utf8'));
    if (!compiled.has(source)) compiled.set(source, compile(path, source));
    const importOne = (name: string) => WITHOUT_TIME[name] ?? load(join(dirname(path), name));
    const run = new Function('$tracer', '$import', 'Atomics', 'process', compiled.get(source)!);
    // The architecture is fixed so that the number of states is the same on every machine.
    modules.set(path, run(tracer, importOne, tracer.atomics, { arch: 'x64' }));
    return modules.get(path);
  }
  return load(entry) as Exports;
}
