/**
 * Tokens are numbers, as in Lua: a single-character token is its character code, and all other tokens are numbered from
 * 257.
 */

const FIRST = 257;
const TEXTS = (
  'and break do else elseif end false for function if in local nil not or repeat return then true until while ' +
  '.. ... == >= <= ~= <number> <name> <string> <eof>'
).split(' ');

/** Returns the token of a keyword or operator. Any other text yields the code of its first character. */
export function tokenOf(text: string): number {
  return TEXTS.includes(text) ? FIRST + TEXTS.indexOf(text) : text.charCodeAt(0);
}

export const LENGTH = tokenOf('#');
export const OPEN = tokenOf('(');
export const CLOSE = tokenOf(')');
export const PLUS = tokenOf('+');
export const COMMA = tokenOf(',');
export const MINUS = tokenOf('-');
export const DOT = tokenOf('.');
export const COLON = tokenOf(':');
export const SEMICOLON = tokenOf(';');
export const LESS = tokenOf('<');
export const ASSIGN = tokenOf('=');
export const GREATER = tokenOf('>');
export const OPEN_INDEX = tokenOf('[');
export const CLOSE_INDEX = tokenOf(']');
export const OPEN_TABLE = tokenOf('{');
export const CLOSE_TABLE = tokenOf('}');

export const AND = tokenOf('and');
export const BREAK = tokenOf('break');
export const DO = tokenOf('do');
export const ELSE = tokenOf('else');
export const ELSEIF = tokenOf('elseif');
export const END = tokenOf('end');
export const FALSE = tokenOf('false');
export const FOR = tokenOf('for');
export const FUNCTION = tokenOf('function');
export const IF = tokenOf('if');
export const IN = tokenOf('in');
export const LOCAL = tokenOf('local');
export const NIL = tokenOf('nil');
export const NOT = tokenOf('not');
export const OR = tokenOf('or');
export const REPEAT = tokenOf('repeat');
export const RETURN = tokenOf('return');
export const THEN = tokenOf('then');
export const TRUE = tokenOf('true');
export const UNTIL = tokenOf('until');
export const WHILE = tokenOf('while');
export const CONCATENATE = tokenOf('..');
export const DOTS = tokenOf('...');
export const EQUAL = tokenOf('==');
export const NOT_LESS = tokenOf('>=');
export const NOT_GREATER = tokenOf('<=');
export const NOT_EQUAL = tokenOf('~=');
export const NUMBER = tokenOf('<number>');
export const NAME = tokenOf('<name>');
export const STRING = tokenOf('<string>');
export const END_OF_SOURCE = tokenOf('<eof>');

export const NUMBER_OF_TOKENS = FIRST + TEXTS.length;

export const KEYWORDS: ReadonlyMap<string, number> = new Map(
  TEXTS.slice(0, TEXTS.indexOf('while') + 1).map((word) => [word, tokenOf(word)]),
);

/** Returns a token as error messages show it. */
export function textOfToken(token: number): string {
  if (token >= FIRST) return TEXTS[token - FIRST]!;
  return token < 32 || token === 127 ? `char(${token})` : String.fromCharCode(token);
}
