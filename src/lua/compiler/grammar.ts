/**
 * Shared parts of the grammar rules: expected tokens, the nesting limit, and a model of when Lua emits bytecode.
 *
 * Lua emits bytecode while it parses, which scripts can observe in two ways. First, a runtime error reports the line of
 * the last token that had been read when the failing instruction was emitted. Second, all values that are live at the
 * same time in a function must fit into 250 registers.
 */
import type { Expression } from './ast.ts';
import type { Lexer } from './lexer.ts';
import type { Names } from './names.ts';
import { textOfToken } from './tokens.ts';

/** The maximum combined nesting depth of blocks and expressions. */
export const MAX_LEVELS = 200;
const REGISTERS = 250;

/** The lowest layer of the parser. Its methods throw LuaSyntaxError, with Lua's own messages. */
export abstract class Grammar {
  protected readonly lexer: Lexer;
  protected readonly names: Names;
  /** The number of nested blocks and expressions around the current position. */
  protected level = 0;
  /** The number of registers in use by local variables and by intermediate values of the current expression. */
  protected registers = 0;
  /** The most recent operation on numeric constants, such as 60 * 60. Lua folds it into a constant at compile time. */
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

  /** Consumes the token that closes `opening`, or throws. `line` is the line of `opening`, for the error message. */
  protected expectClosing(token: number, opening: number, line: number): void {
    if (this.skip(token)) return;
    if (line === this.lexer.line) this.expect(token);
    const begin = `'${textOfToken(opening)}' at line ${line}`;
    this.lexer.unexpected(`'${textOfToken(token)}' expected (to close ${begin})`);
  }

  protected enterLevel(): void {
    if (++this.level > MAX_LEVELS) this.lexer.fail('chunk has too many syntax levels');
  }

  /** Frees all registers except those of local variables, as Lua does between statements. */
  protected freeRegisters(): void {
    this.registers = this.names.localCount();
  }

  protected reserve(registers: number): void {
    this.registers += registers;
    if (this.registers >= REGISTERS) this.lexer.unexpected('function or expression too complex');
  }

  /**
   * Marks the point at which Lua emits the instruction that reads a global or an index, and sets the expression's line,
   * which is 0 until then. `before` is the number of registers in use before the expression.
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

  /** Allocates a register for an operand if Lua needs one. Constants and the current function's locals need none. */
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
