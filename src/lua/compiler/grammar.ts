/**
 * What all rules of Lua's grammar share: expected tokens, nesting, and when Lua generates code.
 *
 * Lua generates code while it parses, and two things that scripts can see depend on that. An error names the line of
 * the last token that was read when the failing instruction was generated. And all that a function needs at the same
 * time must fit into 250 registers.
 */
import type { Expression } from './ast.ts';
import type { Lexer } from './lexer.ts';
import type { Names } from './names.ts';
import { textOfToken } from './tokens.ts';

/** The max nesting of blocks and expressions together. */
export const MAX_LEVELS = 200;
const REGISTERS = 250;

/** The lowest layer of the parser. Its methods throw LuaSyntaxError, with Lua's own messages. */
export abstract class Grammar {
  protected readonly lexer: Lexer;
  protected readonly names: Names;
  /** The number of nested blocks and expressions around the current position. */
  protected level = 0;
  /** The number of registers in use by local variables and by values that wait for the rest of an expression. */
  protected registers = 0;
  /** The newest operation on numbers only, which Lua computes at once: 60 * 60. */
  protected folded: Expression | null = null;

  constructor(lexer: Lexer, names: Names) {
    this.lexer = lexer;
    this.names = names;
  }

  protected skip(token: number): boolean {
    if (this.lexer.token !== token) return false;
    this.lexer.next();
    return true;
  }

  protected expect(token: number): void {
    if (this.lexer.token !== token) this.lexer.unexpected(`'${textOfToken(token)}' expected`);
    this.lexer.next();
  }

  /** Expects the token that closes `opening`, which stands on `line`. */
  protected expectClosing(token: number, opening: number, line: number): void {
    if (this.skip(token)) return;
    if (line === this.lexer.line) this.expect(token);
    const begin = `'${textOfToken(opening)}' at line ${line}`;
    this.lexer.unexpected(`'${textOfToken(token)}' expected (to close ${begin})`);
  }

  protected enterLevel(): void {
    if (++this.level > MAX_LEVELS) this.lexer.fail('chunk has too many syntax levels');
  }

  /** Frees all registers but those of local variables, as between statements. */
  protected freeRegisters(): void {
    this.registers = this.names.localCount();
  }

  protected reserve(registers: number): void {
    this.registers += registers;
    if (this.registers >= REGISTERS) this.lexer.unexpected('function or expression too complex');
  }

  /**
   * Notes that a global or an index is read now. Until then its line is 0. `before` is the number of registers in use
   * before the expression.
   */
  protected read(expression: Expression, before: number): void {
    const { type } = expression;
    if (type !== 'global' && type !== 'index') return;
    if (expression.line === 0) expression.line = this.lexer.lastLine;
    this.registers = before;
  }

  /** Puts a value into the next register, as for an element of a list. */
  protected toRegister(expression: Expression, before: number): void {
    this.read(expression, before);
    this.registers = before;
    this.reserve(1);
  }

  /** Makes a value an operand. Constants and the function's own variables need no register. */
  protected toOperand(expression: Expression, before: number): void {
    switch (expression.type) {
      case 'nil':
      case 'boolean':
      case 'number':
      case 'string':
        return;
      case 'local':
        if (this.names.isOwn(expression.variable)) return;
        break;
      case 'binary':
      case 'unary':
        if (expression === this.folded) return;
    }
    this.toRegister(expression, before);
  }

  protected isNumber(expression: Expression): boolean {
    return expression.type === 'number' || expression === this.folded;
  }
}
