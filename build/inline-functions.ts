/**
 * Replaces calls of small arithmetic functions with their bodies, which rolldown does only for constants. V8 would
 * inline such calls too, but only in optimized code, and each would count against the caller's inlining budget.
 *
 * A function qualifies if its body consists of arithmetic operators, numeric constants and exactly one use of its only
 * parameter. The argument is then still evaluated once and in the same order, and no name can be captured. Anything
 * that cannot be inlined fails the build, because a remaining call would slow down commands unnoticed.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import type { Plugin } from 'rolldown';
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';

/** The source text of a function's body, before and after the use of its parameter. */
type Body = readonly [before: string, after: string];

const ARITHMETIC = new Set(['+', '-', '*', '&', '|', '^', '<<', '>>', '>>>']);
/** Stands for the parameter in the text of a body. */
const PARAMETER = '#';

/**
 * Returns a plugin that inlines all functions that the module at the absolute `path` exports. The module may contain
 * only types, numeric constants and arrow functions. Other modules must import the functions by name and call them.
 */
export function inlineFunctions(path: string): Plugin {
  const bodies = bodiesOf(path);
  // Most modules are part of several bundles, so the result for each text is cached.
  const results = new Map<string, string | null>();
  return {
    name: 'inline functions',
    transform: {
      filter: { code: basename(path) },
      handler(code, id) {
        if (!results.has(id + code)) results.set(id + code, withoutCalls(code, id, path, bodies));
        return results.get(id + code);
      },
    },
    // The transform removes the imports that it has handled, so any other reference to the module ends up here.
    moduleParsed({ id, importedIds, dynamicallyImportedIds }) {
      if ([...importedIds, ...dynamicallyImportedIds].includes(path))
        throw new Error(`${id}: the functions of ${basename(path)} can be inlined only if they are imported by name`);
    },
  };
}

function parse(path: string, code: string): ESTree.Program {
  const { program, errors } = parseSync(path, code, { preserveParens: false });
  if (errors.length > 0) throw new Error(`${path}: ${errors[0].message}`);
  return program;
}

function refuse(path: string, code: string, { start, end }: ESTree.Span, reason: string): never {
  const line = code.slice(0, start).split('\n').length;
  throw new Error(`${path}:${line}: cannot inline \`${code.slice(start, end)}\`: ${reason}`);
}

/** Returns the bodies of the module's functions by name, with the values of constants in place of their names. */
function bodiesOf(path: string): Map<string, Body> {
  const code = readFileSync(path, 'utf8');
  const constants = new Map<string, string>();
  const bodies = new Map<string, Body>();
  const textOf = (node: ESTree.Node, parameter?: string): string => {
    if (node.type === 'TSAsExpression') return textOf(node.expression, parameter);
    if (node.type === 'Literal' && typeof node.value === 'number') return String(node.value);
    if (node.type === 'Identifier' && node.name === parameter) return PARAMETER;
    if (node.type === 'Identifier' && constants.has(node.name)) return constants.get(node.name)!;
    if (node.type === 'BinaryExpression' && ARITHMETIC.has(node.operator))
      return `(${textOf(node.left, parameter)} ${node.operator} ${textOf(node.right, parameter)})`;
    return refuse(path, code, node, 'it is not arithmetic on constants and the parameter');
  };
  for (const statement of parse(path, code).body) {
    const node = (statement.type === 'ExportNamedDeclaration' && statement.declaration) || statement;
    if (node.type === 'TSTypeAliasDeclaration' || node.type === 'TSInterfaceDeclaration') continue;
    if (node.type !== 'VariableDeclaration' || node.kind !== 'const') refuse(path, code, node, 'it is not a constant');
    for (const { id, init } of node.declarations) {
      if (id.type !== 'Identifier' || init === null) refuse(path, code, id, 'it is not a name with a value');
      if (init.type !== 'ArrowFunctionExpression') {
        constants.set(id.name, textOf(init));
        continue;
      }
      const [parameter, ...others] = init.params;
      if (parameter?.type !== 'Identifier' || others.length > 0 || init.async)
        refuse(path, code, id, 'it must be synchronous and have one plain parameter');
      const [before, ...after] = textOf(init.body, parameter.name).split(PARAMETER);
      if (after.length !== 1) refuse(path, code, id, 'it must use its parameter exactly once');
      bodies.set(id.name, [before, after[0]]);
    }
  }
  return bodies;
}

/** Returns the code of the module `id` without its imports from `path`, and with the imported functions inlined. */
function withoutCalls(code: string, id: string, path: string, bodies: ReadonlyMap<string, Body>): string | null {
  const program = parse(id, code);
  const imported = new Map<string, Body>();
  const edits: { start: number; end: number; text: string }[] = [];
  const body = program.body.filter((node) => {
    if (node.type !== 'ImportDeclaration' || resolve(dirname(id), node.source.value) !== path) return true;
    for (const name of node.importKind === 'type' ? [] : node.specifiers) {
      if (name.type !== 'ImportSpecifier') refuse(id, code, name, 'it is not imported by name');
      if (name.importKind === 'type') continue;
      const found = bodies.get(name.imported.type === 'Identifier' ? name.imported.name : name.imported.value);
      imported.set(name.local.name, found ?? refuse(id, code, name, 'it is not a function'));
    }
    edits.push({ start: node.start, end: node.end, text: '' });
    return false;
  });
  if (edits.length === 0) return null;

  // Parents are visited first, and record the identifiers that are callees or property names. Any other identifier with
  // an imported name uses the function as a value or shadows it, so no scope analysis is needed.
  const explained = new Set<ESTree.Node>();
  const explainKey = (node: { key: ESTree.Node; computed: boolean; shorthand?: boolean }): void => {
    if (!node.computed && !node.shorthand) explained.add(node.key);
  };
  new Visitor({
    CallExpression(call) {
      const inlined = call.callee.type === 'Identifier' && imported.get(call.callee.name);
      if (!inlined) return;
      const [argument, ...others] = call.arguments;
      if (argument === undefined || argument.type === 'SpreadElement' || others.length > 0)
        refuse(id, code, call, 'it must have exactly one argument');
      explained.add(call.callee);
      // The argument's own text is not replaced, because it may contain further calls.
      edits.push({ start: call.start, end: argument.start, text: `${inlined[0]}(` });
      edits.push({ start: argument.end, end: call.end, text: `)${inlined[1]}` });
    },
    MemberExpression: ({ property, computed }) => explainKey({ key: property, computed }),
    MethodDefinition: explainKey,
    Property: explainKey,
    PropertyDefinition: explainKey,
    Identifier(node) {
      if (imported.has(node.name) && !explained.has(node)) refuse(id, code, node, 'it is shadowed or used as a value');
    },
  }).visit({ ...program, body });

  edits.sort((a, b) => b.start - a.start);
  return edits.reduce((rest, { start, end, text }) => rest.slice(0, start) + text + rest.slice(end), code);
}
