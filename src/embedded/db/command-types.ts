/**
 * Writes the types of the methods from the command table: `npx node src/embedded/db/command-types.ts >
 * src/embedded/db/db-commands.ts`. A test checks that the committed file is up to date.
 */
import { CORE_RESULTS } from '../../commands/command-results.ts';
import { type CommandDocArgument, FLAG } from '../../engine/api/spec/spec.ts';
import { blocksOnRequest } from './command-forms.ts';
import { isCount, isOneWord, isOpenBlock, nameInPair, type Parameter, type Signature } from './signature.ts';
import { allSignatures } from './typed-methods.ts';

const PREAMBLE = `/** The methods of \`server.db\`. Generated from the command table (command-types.ts): do not edit. */
import type { Double, Form, Integer, List, Reply, Result, StreamEntry, Value } from './db-api.ts';
`;
const RESERVED = /^(function|default|new|in|delete|class)$/;

/**
 * Returns the type of the result for each parameter or option that changes it, and last for the rest, under the name
 * `otherwise`.
 */
function resultsOf({ command }: Signature): [condition: string, type: string][] {
  const result = command.spec.result ?? CORE_RESULTS.get(command.fullName) ?? 'Reply<S>';
  return typeof result === 'string' ? [['otherwise', result]] : Object.entries(result);
}

/** Returns the type of one element of an argument. */
function elementType(argument: CommandDocArgument): string {
  const { type, name, arguments: inner } = argument;
  if (type === 'pure-token') return 'boolean';
  if (type === 'integer' || type === 'unix-time') return name === 'cursor' ? 'Value' : 'Integer';
  if (type === 'double') return 'Double';
  if (inner === undefined) return 'Value';
  if (type === 'block' && isCount(inner[0], inner[1])) return listType(inner[1]);
  if (isOpenBlock(argument)) return 'Value | readonly Value[]';
  if (type === 'block') return `readonly [${inner.map((one) => `${nameOf(one)}: ${elementType(one)}`).join(', ')}]`;
  if (!isOneWord(argument)) return 'readonly Value[]';
  return inner.every(({ token }) => token !== undefined) ? inner.map(({ token }) => `'${token}'`).join(' | ') : 'Value';
}

function listType(argument: CommandDocArgument): string {
  const element = elementType(argument);
  if (!element.startsWith('readonly')) return `List<${element}>`;
  const nameAt = nameInPair(argument);
  const record = nameAt < 0 ? '' : ` | Readonly<Record<string, ${elementType(argument.arguments![1 - nameAt])}>>`;
  return `Iterable<${element}>${record}`;
}

function typeOf(argument: CommandDocArgument): string {
  return argument.multiple === true ? listType(argument) : elementType(argument);
}

function nameOf({ name }: { name: string }): string {
  const word = name.replace(/\W+(.?)/g, (_, next: string) => next.toUpperCase());
  return RESERVED.test(word) ? `${word}Name` : word;
}

/** Returns the ways to write a parameter: as it is, and a list also element by element. */
function formsOf(signature: Signature, parameter: Parameter, isOptional: boolean): string[] {
  const { argument } = parameter;
  const whole = `${nameOf(parameter)}${isOptional ? '?' : ''}: ${typeOf(argument)}`;
  if (argument.multiple !== true || argument.type === 'oneof' || isOpenBlock(argument)) return [whole];
  if (argument.type === 'block')
    return [whole, argument.arguments!.map((one) => `${uniqueName(signature, one)}: ${elementType(one)}`).join(', ')];
  return signature.hasRest ? [`...${nameOf(parameter)}: ${elementType(argument)}[]`, whole] : [whole];
}

function uniqueName({ parameters }: Signature, argument: CommandDocArgument): string {
  const name = nameOf(argument);
  return parameters.some((parameter) => parameter.name === name) ? `${name}2` : name;
}

/**
 * Returns the lists of parameters with which the result has the type for `condition`. `earlier` are the conditions that
 * have precedence.
 */
function parameterLists(signature: Signature, condition: string, earlier: readonly string[]): string[] {
  const { parameters, options } = signature;
  const isByOption = options.has(condition);
  // The optional parameters that would have selected an earlier type are left out.
  const end = parameters.findIndex(({ name }) => earlier.includes(name) && !options.has(name));
  const shown =
    end < 0
      ? parameters
      : parameters.slice(
          0,
          parameters.findIndex(({ isOptional }) => isOptional),
        );
  const selected = isByOption ? shown.length : shown.findIndex(({ name }) => name === condition) + 1;
  // A parameter that precedes a required one cannot be left out.
  const needed = Math.max(selected, shown.findLastIndex(({ isOptional }) => !isOptional) + 1);
  let lists: string[][] = [[]];
  for (const [i, parameter] of shown.entries()) {
    const forms = formsOf(signature, parameter, parameter.isOptional && i >= needed);
    lists = forms.flatMap((form) => lists.map((list) => [...list, form]));
  }
  if (options.size === 0 || end >= 0) return lists.map((list) => list.join(', '));
  const isFlag = (name: string): boolean => options.get(name)!.argument.type === 'pure-token';
  const fixed = earlier.map((name) => `${name}?: ${isFlag(name) ? 'false' : 'undefined'}`);
  if (isByOption) fixed.push(`${condition}: ${isFlag(condition) ? 'true' : typeOf(options.get(condition)!.argument)}`);
  const type = `${optionsName(signature)}${fixed.length === 0 ? '' : ` & { ${fixed.join('; ')} }`}`;
  return lists.map((list) => [...list, `options${isByOption ? '' : '?'}: ${type}`].join(', '));
}

function optionsName({ name }: Signature): string {
  return `${name[0].toUpperCase()}${name.slice(1)}Options`;
}

function optionsType(signature: Signature): string {
  const fields = [...signature.options.values()].map(({ name, argument }) => `${name}?: ${typeOf(argument)}`);
  return fields.length === 0 ? '' : `export type ${optionsName(signature)} = { ${fields.join('; ')} };\n`;
}

/**
 * Returns a method's overloads. They share a line, and each has the comment, because editors show that of the overload
 * in use.
 */
function methodType(signature: Signature): string {
  const { spec, fullName } = signature.command;
  const deprecation = spec.replacedBy === undefined ? '' : ` @deprecated Use ${spec.replacedBy}.`;
  const text = `${fullName.replace('|', ' ').toUpperCase()}: ${spec.summary} Takes ${spec.complexity.replace(/\.$/, '')}.${deprecation}`;
  const comment = `/** ${text.replaceAll('*/', '*\\/')} */`;
  const results = resultsOf(signature);
  const overloads = results.flatMap(([condition, type], i) => {
    const earlier = results.slice(0, i).map(([name]) => name);
    return parameterLists(signature, condition, earlier).map((list) => [list, type]);
  });
  // An option that is known only at run time can give any of the types.
  if (results.some(([condition]) => signature.options.has(condition))) {
    const any = [...new Set(results.map(([, type]) => type))].join(' | ');
    for (const list of parameterLists(signature, 'otherwise', [])) overloads.push([list, any]);
  }
  return `  ${overloads.map(([list, type]) => `${comment} ${signature.name}(${list}): Result<S, F, ${type}>;`).join(' ')}\n`;
}

/** Returns the whole source text of db-commands.ts. */
export function commandTypes(): string {
  const signatures = allSignatures();
  const alwaysBlocks = ({ command }: Signature) =>
    (command.flagBits & FLAG.blocking) !== 0 && !blocksOnRequest(command);
  const methods = (name: string, list: readonly Signature[]): string =>
    `export interface ${name}<S, F extends Form> {\n${list.map(methodType).join('')}}\n`;
  return [
    PREAMBLE,
    signatures.map(optionsType).join(''),
    methods(
      'Commands',
      signatures.filter((signature) => !alwaysBlocks(signature)),
    ),
    methods('BlockingCommands', signatures.filter(alwaysBlocks)),
  ].join('\n');
}

if (import.meta.main) process.stdout.write(commandTypes());
