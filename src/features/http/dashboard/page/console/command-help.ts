/**
 * Names, arguments and summaries of all commands, from COMMAND DOCS: for completion, and for the line below the input.
 */
import { pairsOf, type Reply, type ServerApi } from '../server-api.ts';

export interface CommandHelp {
  /** The name in ACL rules: `config|get`. */
  readonly fullName: string;
  /** The name in capitals, with its subcommand: `CONFIG GET`. */
  readonly name: string;
  readonly syntax: string;
  readonly summary: string;
}

/** Returns the commands sorted by name, with subcommands in place of their container. Rejects as `api.run` does. */
export async function readCommandHelp(api: ServerApi): Promise<CommandHelp[]> {
  const docs = pairsOf(await api.run(['COMMAND', 'DOCS']));
  return docs.flatMap(([name, doc]) => helpOf(name, new Map(pairsOf(doc)))).sort((a, b) => (a.name < b.name ? -1 : 1));
}

function helpOf(name: string, doc: ReadonlyMap<string, Reply>): CommandHelp[] {
  const subcommands = pairsOf(doc.get('subcommands') ?? null);
  if (subcommands.length > 0) return subcommands.flatMap(([sub, subDoc]) => helpOf(sub, new Map(pairsOf(subDoc))));
  const syntax = argumentsText(doc.get('arguments') ?? null, ' ');
  return [
    { fullName: name, name: name.replace('|', ' ').toUpperCase(), syntax, summary: String(doc.get('summary') ?? '') },
  ];
}

function argumentsText(list: Reply, separator: string): string {
  return Array.isArray(list) ? list.map((one) => argumentText(new Map(pairsOf(one)))).join(separator) : '';
}

function argumentText(argument: ReadonlyMap<string, Reply>): string {
  const flags = (argument.get('flags') ?? []) as string[];
  const token = argument.get('token');
  const type = argument.get('type');
  let text = String(argument.get('display_text') ?? argument.get('name'));
  if (type === 'pure-token') text = '';
  if (type === 'oneof') text = argumentsText(argument.get('arguments') ?? null, ' | ');
  if (type === 'block') text = argumentsText(argument.get('arguments') ?? null, ' ');
  if (type === 'oneof' && !flags.includes('optional')) text = `<${text}>`;
  const once = [token, text].filter((part) => part !== undefined && part !== null && part !== '').join(' ');
  const repeated = flags.includes('multiple_token') ? once : text;
  const all = flags.includes('multiple') ? `${once} [${repeated} …]` : once;
  return flags.includes('optional') ? `[${all}]` : all;
}

/** Returns the commands to which the line can be completed. */
export function completionsOf(help: readonly CommandHelp[], line: string): CommandHelp[] {
  const typed = line.trimStart().toUpperCase();
  return typed === '' ? [] : help.filter(({ name }) => name.startsWith(typed) && name !== typed);
}

/** Returns the command that the line begins with. */
export function helpFor(help: readonly CommandHelp[], line: string): CommandHelp | undefined {
  const typed = `${line.trimStart().toUpperCase().replace(/\s+/g, ' ')} `;
  return help.findLast(({ name }) => typed.startsWith(`${name} `));
}
