/** The syntax of commands, from the arguments that COMMAND DOCS describes. */
import type { Reply } from '../../resp/reply-decoder.ts';

export interface Argument {
  /** The type, such as `key`, `oneof`, `block` or `pure-token`. */
  readonly type: string;
  readonly name: string;
  /** The keyword that precedes the argument, such as `EX`, or ''. */
  readonly token: string;
  readonly isOptional: boolean;
  readonly isMultiple: boolean;
  /** True if the token is repeated before each occurrence of the argument. */
  readonly repeatsToken: boolean;
  readonly parts: readonly Argument[];
}

/** Returns the fields of a map, which is an array in RESP2. */
export function fieldsOf(reply: Reply | undefined): Map<string, Reply> {
  const fields = new Map<string, Reply>();
  const items = reply?.items ?? [];
  for (let i = 0; i + 1 < items.length; i += 2) fields.set(items[i].text, items[i + 1]);
  return fields;
}

/** Converts the field `arguments` of COMMAND DOCS, with all nested ones. Without that field the list is empty. */
export function argumentsOf(list: Reply | undefined): Argument[] {
  return (list?.items ?? []).map((item) => {
    const fields = fieldsOf(item);
    const text = (name: string): string => fields.get(name)?.text ?? '';
    const flags = (fields.get('flags')?.items ?? []).map((flag) => flag.text);
    return {
      type: text('type'),
      name: text('display_text') || text('name'),
      token: fields.has('token') ? text('token') || '""' : '',
      isOptional: flags.includes('optional'),
      isMultiple: flags.includes('multiple'),
      repeatsToken: flags.includes('multiple_token'),
      parts: argumentsOf(fields.get('arguments')),
    };
  });
}

/** Returns the syntax of the arguments, such as `key value [NX|XX]`. */
export function syntaxOf(list: readonly Argument[]): string {
  return list.map(argumentSyntax).join(' ');
}

function argumentSyntax(argument: Argument): string {
  const { type, token, isOptional, isMultiple, repeatsToken, parts, name } = argument;
  const value =
    type === 'pure-token'
      ? ''
      : type === 'oneof'
        ? parts.map(argumentSyntax).join('|')
        : type === 'block'
          ? syntaxOf(parts)
          : name;
  const withToken = [token, value].filter((part) => part !== '').join(' ');
  const once = isMultiple ? `${withToken} [${repeatsToken ? withToken : value} ...]` : withToken;
  return isOptional ? `[${once}]` : once;
}

/** Returns the arguments that are still missing after `words`. */
export function missingArguments(list: readonly Argument[], words: readonly string[]): readonly Argument[] {
  const missing = [...list];
  let at = 0;
  while (at < words.length && missing.length > 0) {
    // Adjacent optional arguments may be given in any order.
    const firstRequired = missing.findIndex((argument) => !argument.isOptional);
    const optional = firstRequired < 0 ? missing : missing.slice(0, firstRequired);
    const found = optional.findIndex((argument) => beginsWith(argument, words[at]));
    if (found < 0 && firstRequired < 0) break;
    if (found < 0) missing.splice(0, firstRequired);
    const next = Math.max(0, found);
    const argument = missing[next];
    const later = missing.toSpliced(next, 1);
    do at += countedWords(argument, words[at + 1]) ?? wordsOf(argument, words[at]);
    while (argument.isMultiple && at < words.length && !later.some((one) => hasToken(one, words[at])));
    // Keep a repeatable argument in the result, because the user may type it again.
    if (argument.isMultiple && at >= words.length) break;
    missing.splice(next, 1);
  }
  return missing;
}

/** Returns true if the argument, or one of its alternatives, begins with a token that is this word. */
function hasToken({ type, token, parts }: Argument, word: string): boolean {
  if (token !== '') return token.toUpperCase() === word.toUpperCase();
  return type === 'oneof' ? parts.some((part) => hasToken(part, word)) : type === 'block' && hasToken(parts[0], word);
}

/** Works like `hasToken`, but also returns true if the argument begins with a value, which can be any word. */
function beginsWith(argument: Argument, word: string): boolean {
  const { type, token, parts } = argument;
  if (token !== '' || hasToken(argument, word)) return hasToken(argument, word);
  return type === 'oneof' || type === 'block' ? parts.some((part) => beginsWith(part, word)) : true;
}

/**
 * Returns the total number of words in a counted list such as `PREFIX 2 a b`, where `count` is the second word. Returns
 * null if the argument is not a counted list.
 */
function countedWords({ type, token, parts }: Argument, count = ''): number | null {
  const isCounted = type === 'block' && token !== '' && parts[0].name === 'nargs';
  return isCounted && /^\d+$/.test(count) ? 2 + Number(count) : null;
}

/** Returns the number of words that the argument takes if it begins with `word`. */
function wordsOf({ type, token, parts }: Argument, word: string): number {
  const own = token === '' ? 0 : 1;
  if (type === 'pure-token') return own;
  if (type === 'block') return own + parts.reduce((sum, part) => sum + (part.isOptional ? 0 : wordsOf(part, word)), 0);
  if (type !== 'oneof') return own + 1;
  const chosen = parts.find((part) => beginsWith(part, word));
  return own + (chosen === undefined ? 1 : Math.max(1, wordsOf(chosen, word)));
}
