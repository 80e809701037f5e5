/** How strongly the operators of Lua bind. */
import { NUMBER_OF_TOKENS, tokenOf } from './tokens.ts';

/** How strongly a token binds as an operator to its left operand, or 0 if it is not an operator. */
export const LEFT = new Uint8Array(NUMBER_OF_TOKENS);
/** The same for the right operand. */
export const RIGHT = new Uint8Array(NUMBER_OF_TOKENS);
/** How strongly the operators with one operand bind. */
export const UNARY = 8;
/** Operators on numbers bind at least so strongly. */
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
