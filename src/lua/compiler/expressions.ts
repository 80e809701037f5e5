/** Parses expressions. */
import type { BinaryOperator, Expression, FunctionBody } from './ast.ts';
import { Grammar } from './grammar.ts';
import { ARITHMETIC, LEFT, RIGHT, UNARY } from './precedence.ts';
import * as t from './tokens.ts';

/**
 * Lua stores the positional items of a table constructor in batches of this size (LFIELDS_PER_FLUSH). Until then each
 * item occupies a register.
 */
const FIELDS_PER_FLUSH = 50;

type TableItem = Extract<Expression, { type: 'table' }>['items'][number];

/**
 * The parser layer above Grammar, which parses expressions and counts registers as Lua does. A subclass parses function
 * bodies.
 */
export abstract class ExpressionParser extends Grammar {
  /** Parses the parameter list and body that follow the keyword `function` and the function name. */
  protected abstract functionBody(isMethod: boolean, line: number): FunctionBody;

  protected name(): string {
    const { text } = this.lexer;
    this.expect(t.NAME);
    return text;
  }

  /** Parses a comma-separated list of expressions. The caller must allocate a register for the last expression. */
  private list(): Expression[] {
    const before = this.registers;
    const list = [this.expression(0)];
    while (this.skip(t.COMMA)) {
      this.toRegister(list.at(-1)!, before + list.length - 1);
      list.push(this.expression(0));
    }
    return list;
  }

  /** Parses an expression that is not part of a list. */
  protected value(): Expression {
    const before = this.registers;
    const value = this.expression(0);
    this.toRegister(value, before);
    return value;
  }

  /** Parses a list of expressions that are assigned to `targets` variables. */
  protected values(targets: number): Expression[] {
    const before = this.registers;
    const list = this.list();
    const last = list.at(-1)!;
    if (list.length === targets) {
      this.toOperand(last, before + targets - 1);
    } else {
      this.toRegister(last, before + list.length - 1);
      this.reserve(Math.max(targets - list.length, 0));
    }
    return list;
  }

  /**
   * Parses an expression by precedence climbing: consumes binary operators while their precedence is higher than
   * `limit`.
   */
  private expression(limit: number): Expression {
    const { lexer, registers } = this;
    this.enterLevel();
    let left = this.operand();
    for (let token = lexer.token; LEFT[token]! > limit; token = lexer.token) {
      lexer.next();
      const isLogical = token === t.AND || token === t.OR;
      left = isLogical ? this.logical(left, token, registers) : this.binary(left, token, registers);
    }
    this.level--;
    return left;
  }

  private logical(left: Expression, token: number, before: number): Expression {
    // In a chain of `and` and `or`, Lua tests the most recent operand in place.
    this.toOperand(left.type === 'logical' ? left.right : left, before);
    this.registers = before;
    const right = this.expression(RIGHT[token]!);
    this.read(right, before);
    return { type: 'logical', operator: token === t.AND ? 'and' : 'or', left, right };
  }

  private binary(left: Expression, token: number, before: number): Expression {
    const isConcatenation = token === t.CONCATENATE;
    const isNumber = this.isNumber(left);
    if (isConcatenation) this.toRegister(left, before);
    else this.toOperand(left, before);
    const between = this.registers;
    const right = this.expression(RIGHT[token]!);
    if (isConcatenation) this.toRegister(right, between);
    else this.toOperand(right, between);
    this.registers = before;
    const operator = t.textOfToken(token) as BinaryOperator;
    const expression: Expression = { type: 'binary', operator, left, right, line: this.lexer.lastLine };
    if (isNumber && LEFT[token]! >= ARITHMETIC && this.isNumber(right)) this.folded = expression;
    return expression;
  }

  private operand(): Expression {
    const { lexer, names, registers } = this;
    switch (lexer.token) {
      case t.NOT:
        return this.unary('not');
      case t.MINUS:
        return this.unary('-');
      case t.LENGTH:
        return this.unary('#');
      case t.NUMBER:
        return this.constant({ type: 'number', value: lexer.number });
      case t.STRING:
        return this.constant({ type: 'string', value: lexer.text });
      case t.NIL:
        return this.constant({ type: 'nil' });
      case t.TRUE:
        return this.constant({ type: 'boolean', value: true });
      case t.FALSE:
        return this.constant({ type: 'boolean', value: false });
      case t.DOTS:
        if (!names.current.isVararg) lexer.unexpected("cannot use '...' outside a vararg function");
        names.current.usesVararg = true;
        return this.constant({ type: 'vararg' });
      case t.OPEN_TABLE:
        return this.table();
      case t.FUNCTION:
        lexer.next();
        return { type: 'function', body: this.functionBody(false, lexer.line) };
      default:
        return this.suffixes(this.prefix(), registers);
    }
  }

  private constant(expression: Expression): Expression {
    this.lexer.next();
    return expression;
  }

  private unary(operator: '-' | '#' | 'not'): Expression {
    const before = this.registers;
    this.lexer.next();
    const operand = this.expression(UNARY);
    this.toOperand(operand, before);
    this.registers = before;
    const expression: Expression = { type: 'unary', operator, operand, line: this.lexer.lastLine };
    if (operator === '-' && this.isNumber(operand)) this.folded = expression;
    return expression;
  }

  /** Parses a name or a parenthesized expression. */
  protected prefix(): Expression {
    const { lexer, registers } = this;
    if (lexer.token === t.NAME) return this.variable();
    const { line } = lexer;
    if (!this.skip(t.OPEN)) lexer.unexpected('unexpected symbol');
    const expression = this.expression(0);
    this.expectClosing(t.CLOSE, t.OPEN, line);
    this.read(expression, registers);
    const { type } = expression;
    return type === 'call' || type === 'method' || type === 'vararg' ? { type: 'single', expression } : expression;
  }

  protected variable(): Expression {
    const name = this.name();
    const variable = this.names.find(name);
    return variable === null
      ? { type: 'global', name, isMain: this.names.current.outer === null, line: 0 }
      : { type: 'local', variable };
  }

  /**
   * Parses what follows a prefix: fields, indexes and arguments. `before` is the number of registers in use before the
   * prefix.
   */
  protected suffixes(expression: Expression, before: number): Expression {
    for (;;) {
      switch (this.lexer.token) {
        case t.DOT:
          expression = this.field(expression, before);
          break;
        case t.OPEN_INDEX: {
          this.toOperand(expression, before);
          const between = this.registers;
          const key = this.key();
          this.toOperand(key, between);
          expression = { type: 'index', object: expression, key, line: 0 };
          break;
        }
        case t.COLON:
          expression = this.method(expression, before);
          break;
        case t.OPEN:
        case t.STRING:
        case t.OPEN_TABLE: {
          const { line } = this.lexer;
          this.toRegister(expression, before);
          expression = { type: 'call', callee: expression, args: this.args(), line };
          this.registers = before + 1;
          break;
        }
        default:
          return expression;
      }
    }
  }

  /** Parses `.name`, or `:name` in the name of a function. */
  protected field(object: Expression, before: number): Expression {
    this.toOperand(object, before);
    this.lexer.next();
    return { type: 'index', object, key: { type: 'string', value: this.name() }, line: 0 };
  }

  private method(object: Expression, before: number): Expression {
    this.lexer.next();
    const name = this.name();
    this.toOperand(object, before);
    this.registers = before;
    this.reserve(2);
    const { line } = this.lexer;
    const args = this.args();
    this.registers = before + 1;
    return { type: 'method', object, name, args, line };
  }

  /** Parses `[key]`. */
  private key(): Expression {
    const before = this.registers;
    this.lexer.next();
    const key = this.expression(0);
    this.read(key, before);
    this.expect(t.CLOSE_INDEX);
    return key;
  }

  private args(): Expression[] {
    const { lexer, registers } = this;
    const { token, line } = lexer;
    if (token === t.STRING) return [this.constant({ type: 'string', value: lexer.text })];
    if (token === t.OPEN_TABLE) return [this.table()];
    if (token !== t.OPEN) lexer.unexpected('function arguments expected');
    if (line !== lexer.lastLine) lexer.unexpected('ambiguous syntax (function call x new statement)');
    lexer.next();
    if (this.skip(t.CLOSE)) return [];
    const args = this.list();
    this.expectClosing(t.CLOSE, t.OPEN, line);
    this.toRegister(args.at(-1)!, registers + args.length - 1);
    return args;
  }

  private table(): Expression {
    const { lexer } = this;
    const { line } = lexer;
    this.reserve(1);
    const { registers } = this;
    const items: TableItem[] = [];
    /** The most recent positional item, which has not been assigned a register yet. */
    let last: Expression | null = null;
    let waiting = 0;
    lexer.next();
    while (lexer.token !== t.CLOSE_TABLE) {
      if (last !== null) {
        this.toRegister(last, registers + waiting);
        waiting = (waiting + 1) % FIELDS_PER_FLUSH;
      }
      this.registers = registers + waiting;
      const hasKey = lexer.token === t.OPEN_INDEX || (lexer.token === t.NAME && lexer.peek() === t.ASSIGN);
      const item = hasKey ? this.itemWithKey() : { key: null, value: this.expression(0), line: 0 };
      items.push(item);
      last = hasKey ? null : item.value;
      if (!this.skip(t.COMMA) && !this.skip(t.SEMICOLON)) break;
    }
    this.expectClosing(t.CLOSE_TABLE, t.OPEN_TABLE, line);
    if (last !== null) this.toRegister(last, registers + waiting);
    this.registers = registers;
    return { type: 'table', items, line };
  }

  private itemWithKey(): TableItem {
    const before = this.registers;
    const key: Expression = this.lexer.token === t.OPEN_INDEX ? this.key() : { type: 'string', value: this.name() };
    this.expect(t.ASSIGN);
    this.toOperand(key, before);
    const between = this.registers;
    const value = this.expression(0);
    this.toOperand(value, between);
    return { key, value, line: this.lexer.lastLine };
  }
}
