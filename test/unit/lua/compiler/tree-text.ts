/** Formats parse trees as short text: operators and calls in parentheses, as in (+ a 1), and statements in braces. */
import type { Expression, FunctionBody, Statement, Variable } from '../../../../src/lua/compiler/ast.ts';
import { parse } from '../../../../src/lua/compiler/parser.ts';

/** Formats the statements of a chunk. */
export function treeOf(source: string): string {
  return statements(parse(source, 'test').main.body);
}

/** Formats one expression. */
export function expressionTree(source: string): string {
  return treeOf(`return ${source}`).slice('{return '.length, -1);
}

export function messageOf(source: string): string {
  try {
    parse(source, 'test');
    return 'accepted';
  } catch (error) {
    return (error as Error).message;
  }
}

const statements = (list: readonly Statement[]) => list.map(statement).join(' ');
const names = (list: readonly Variable[]) => list.map(variable).join(' ');
const variable = ({ name, id }: Variable) => `${name}${id}`;
const list = (expressions: readonly Expression[]) => expressions.map((one) => ` ${expression(one)}`).join('');

function statement(s: Statement): string {
  switch (s.type) {
    case 'local':
      return `{local ${names(s.variables)} =${list(s.values)}}`;
    case 'localFunction':
      return `{local ${variable(s.variable)} ${functionText(s.body)}}`;
    case 'assign':
      return `{set${list(s.targets)} =${list(s.values)}}`;
    case 'call':
      return `{${expression(s.call)}}`;
    case 'do':
      return `{do ${statements(s.body)}}`;
    case 'while':
      return `{while ${expression(s.condition)} ${statements(s.body)}}`;
    case 'repeat':
      return `{repeat ${statements(s.body)} until ${expression(s.condition)}}`;
    case 'if': {
      const clauses = s.clauses.map(({ condition, body }) => `${expression(condition)} ${statements(body)}`);
      return `{if ${clauses.join(' elseif ')}${s.otherwise === null ? '' : ` else ${statements(s.otherwise)}`}}`;
    }
    case 'for':
      return `{for ${variable(s.variable)} =${list([s.start, s.end, ...(s.step ? [s.step] : [])])} ${statements(s.body)}}`;
    case 'forIn':
      return `{for ${names(s.variables)} in${list(s.values)} ${statements(s.body)}}`;
    case 'return':
      return `{return${list(s.values)}}`;
    case 'break':
      return '{break}';
  }
}

function expression(e: Expression): string {
  switch (e.type) {
    case 'nil':
      return 'nil';
    case 'vararg':
      return '...';
    case 'boolean':
    case 'number':
      return String(e.value);
    case 'string':
      return JSON.stringify(e.value);
    case 'local':
      return variable(e.variable);
    case 'global':
      return e.name;
    case 'index':
      return `${expression(e.object)}[${expression(e.key)}]`;
    case 'call':
      return `(${expression(e.callee)}${list(e.args)})`;
    case 'method':
      return `(${expression(e.object)}:${e.name}${list(e.args)})`;
    case 'function':
      return functionText(e.body);
    case 'logical':
    case 'binary':
      return `(${e.operator} ${expression(e.left)} ${expression(e.right)})`;
    case 'unary':
      return `(${e.operator} ${expression(e.operand)})`;
    case 'table': {
      const items = e.items.map(({ key, value }) => `${key === null ? '' : `${expression(key)}=`}${expression(value)}`);
      return `<${items.join(' ')}>`;
    }
    case 'single':
      return `(1 ${expression(e.expression)})`;
  }
}

function functionText({ parameters, isVararg, argTable, body }: FunctionBody): string {
  const rest = argTable !== null ? ` ${variable(argTable)}=...` : isVararg ? ' ...' : '';
  return `(function ${names(parameters)}${rest} ${statements(body)})`;
}
