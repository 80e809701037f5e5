/** The precedence of Lua's operators. A higher number binds more tightly. */
import { NUMBER_OF_TOKENS, tokenOf } from './tokens.ts';

/** The left precedence of each token, or 0 if the token is not a binary operator. */
export const LEFT = new Uint8Array(NUMBER_OF_TOKENS);
/** The right precedence of each token. It is lower than the left precedence for right-associative operators. */
export const RIGHT = new Uint8Array(NUMBER_OF_TOKENS);
/** The precedence of the unary operators. */
export const UNARY = 8;
/** The lowest precedence of an arithmetic operator. */
export const ARITHMETIC = 6;
const PRIORITIES: [operators: string, left: number, right: number][] = [
  ['or', 1, 1],
  ['and', 2, 2],
  ['== ~= < <= > >=', 3, 3],
  ['..', 5, 4],
  ['+ -', 6, 6],
  ['* / %', 7, 7],
  ['^', 10, 9],
];
for (const [operators, left, right] of PRIORITIES) {
  for (const operator of operators.split(' ')) {
    const token = tokenOf(operator);
    LEFT[token] = left;
    RIGHT[token] = right;
  }
}
