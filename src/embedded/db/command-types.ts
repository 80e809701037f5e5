/**
 * Writes the types of the methods from the command table: `npx node src/embedded/db/command-types.ts >
 * src/embedded/db/db-commands.ts`. A test checks that the committed file is up to date.
 */
import { FLAG } from '../../engine/api/spec/spec.ts';
import { blocksOnRequest, roleInTransaction } from './command-forms.ts';
import {
  isCount,
  isOneWord,
  isOpenBlock,
  nameInPair,
  type Parameter,
  propertyOf,
  type Signature,
} from './signature.ts';
import { allSignatures } from './typed-methods.ts';
import type { MethodArgument } from './values/method-arguments.ts';

const PREAMBLE = `/** The methods of \`server.db\`. Generated from the command table (command-types.ts): do not edit. */
import type { Form, Result } from './db-api.ts';
import type { AggregateResult, Coordinates, Double, GroupEntry, HashEntry, Integer, JsonInput, JsonValue, List, Named, PendingEntry, PendingSummary, Place, Reply, Scored, SearchFields, SearchResult, StreamEntry, Value } from './values/value-types.ts';
`;
const RESERVED = /^(function|default|new|in|delete|class)$/;

/** One way to call a method. `head` has its type parameters and its parameters. */
export interface Overload {
  readonly head: string;
  readonly result: string;
}

/** Returns the type of one element of an argument. */
function elementType(argument: MethodArgument): string {
  const { type, name, encoding, arguments: inner } = argument;
  if (encoding === 'attributes') return 'object | null';
  if (encoding === 'json') return type === 'double' ? 'number | bigint' : 'JsonInput';
  if (type === 'pure-token') return 'boolean';
  if (type === 'integer' || type === 'unix-time') return name === 'cursor' ? 'Value' : 'Integer';
  if (type === 'double') return /^(start|stop|min|max)$/.test(name) ? 'Value' : 'Double';
  if (inner === undefined) return 'Value';
  if (type === 'block' && isCount(inner[0], inner[1])) return listType(inner[1], false);
  if (isOpenBlock(argument)) return 'Value | readonly Value[]';
  if (type === 'block') return blockType(argument);
  if (!isOneWord(argument)) return 'readonly Value[]';
  return inner.every(({ token }) => token !== undefined) ? inner.map(({ token }) => `'${token}'`).join(' | ') : 'Value';
}

/** See `partsOf` in method-words.ts. */
function blockType(block: MethodArgument): string {
  const parts = block.arguments!.map((one) => `${propertyOf(one)}: ${elementType(one)}`);
  return nameInPair(block) === 1 ? objectType(block) : `readonly [${parts.join(', ')}] | ${objectType(block)}`;
}

function objectType({ arguments: inner }: MethodArgument): string {
  const parts = inner!.map((one) => `${propertyOf(one)}: ${elementType(one)}`);
  const isPlace = inner!.map(propertyOf).join() === 'longitude,latitude,member';
  return `{ ${parts.join('; ')} }${isPlace ? ' | { member: Value; coordinates: Coordinates }' : ''}`;
}

/** Only a parameter can be of an interface, because that takes the type parameter `D`. */
function listType(argument: MethodArgument, isParameter: boolean): string {
  const element = elementType(argument);
  if (argument.type !== 'block' || isOpenBlock(argument))
    return element.startsWith('readonly') ? `Iterable<${element}>` : `List<${element}>`;
  const all = `Iterable<${element}>`;
  const nameAt = nameInPair(argument);
  if (nameAt < 0) return `${all} | ${objectType(argument)}`;
  if (nameAt === 1) return `${all} | Scored<string | Uint8Array> | ReadonlyMap<Value, Double> | Named<D, number>`;
  const value = elementType(argument.arguments![1]);
  return `${all} | ${isParameter ? `Named<D, ${value}>` : `Readonly<Record<string, ${value}>>`}`;
}

function typeOf(argument: MethodArgument, isParameter = false): string {
  return argument.multiple === true ? listType(argument, isParameter) : elementType(argument);
}

function nameOf({ name }: { name: string }): string {
  const word = name.replace(/\W+(.?)/g, (_, next: string) => next.toUpperCase());
  return RESERVED.test(word) ? `${word}Name` : word;
}

/** Returns the ways to write a parameter: as it is, and a list also element by element. */
function formsOf(signature: Signature, parameter: Parameter, isOptional: boolean): string[] {
  const { argument } = parameter;
  const whole = `${nameOf(parameter)}${isOptional ? '?' : ''}: ${typeOf(argument, true)}`;
  if (argument.multiple !== true || argument.type === 'oneof' || isOpenBlock(argument)) return [whole];
  if (argument.type === 'block')
    return [whole, argument.arguments!.map((one) => `${uniqueName(signature, one)}: ${elementType(one)}`).join(', ')];
  const rest = `...${nameOf(parameter)}: ${elementType(argument)}[]`;
  if (argument.encoding !== undefined) return [rest];
  return signature.hasRest ? [rest, whole] : [whole];
}

function uniqueName({ parameters }: Signature, argument: MethodArgument): string {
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

/** Returns the declaration of the type of a method's options, or '' if it has none. */
export function optionsType(signature: Signature): string {
  const fields = [...signature.options.values()].map(({ name, argument }) => `${name}?: ${typeOf(argument)}`);
  return fields.length === 0 ? '' : `type ${optionsName(signature)} = { ${fields.join('; ')} };`;
}

/** Returns the ways to call a method. The last ones serve for arguments that are known only at run time. */
export function overloadsOf(signature: Signature): { exact: Overload[]; general: Overload[] } {
  const { results } = signature;
  const overloads = (lists: string[], result: string): Overload[] =>
    lists.map((list) => ({ head: `${typeParameters(list, result)}(${list})`, result }));
  const general = parameterLists(signature, 'otherwise', []);
  const anyResult = [...new Set(results.map(({ type }) => type))].join(' | ');
  if (results[0].condition === 'bigint') {
    const exact = ['number', 'bigint'].flatMap((type) => overloads([general[0].replace(/Integer$/, type)], type));
    return { exact, general: overloads(general, anyResult) };
  }
  const exact = results.flatMap(({ condition, type }, i) => {
    const earlier = results.slice(0, i).map((one) => one.condition);
    return overloads(parameterLists(signature, condition, earlier), type);
  });
  const isByOption = results.some(({ condition }) => signature.options.has(condition));
  return { exact, general: isByOption ? overloads(general, anyResult) : [] };
}

function typeParameters(list: string, result: string): string {
  if (list.includes('Named<D')) return '<D>';
  if (!/\bT\b/.test(result)) return '';
  return result.startsWith('SearchResult') ? '<T = SearchFields<S>>' : '<T = JsonValue>';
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
  const { exact, general } = overloadsOf(signature);
  const declare = ({ head, result }: Overload) => `${comment} ${signature.name}${head}: Result<S, F, ${result}>;`;
  return `  ${[...exact, ...general].map(declare).join(' ')}\n`;
}

/** Returns true if only `db.async` has the method. */
export function alwaysBlocks({ command }: Signature): boolean {
  return (command.flagBits & FLAG.blocking) !== 0 && !blocksOnRequest(command);
}

/** Returns the whole source text of db-commands.ts. */
export function commandTypes(): string {
  const signatures = allSignatures();
  const immediate = signatures.filter((signature) => !alwaysBlocks(signature));
  const methods = (name: string, list: readonly Signature[]): string =>
    `export interface ${name}<S, F extends Form> {\n${list.map(methodType).join('')}}\n`;
  const namesOf = (role: string): string =>
    immediate.flatMap(({ name, command }) => (roleInTransaction(command) === role ? [`'${name}'`] : [])).join(' | ');
  const options = signatures.map(optionsType).filter((type) => type !== '');
  return [
    PREAMBLE,
    options.map((type) => `export ${type}\n`).join(''),
    methods('Commands', immediate),
    methods('BlockingCommands', signatures.filter(alwaysBlocks)),
    `export type ReadMethod = ${namesOf('read')};\nexport type WriteMethod = ${namesOf('write')};\n`,
  ].join('\n');
}

if (import.meta.main) process.stdout.write(commandTypes());
