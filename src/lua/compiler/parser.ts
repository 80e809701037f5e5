/** Parses Lua 5.1: statements and functions. The limits and error messages are Lua's. */
import type { Chunk, Expression, FunctionBody, Statement, Target, Variable } from './ast.ts';
import { MAX_LEVELS } from './grammar.ts';
import { Lexer } from './lexer.ts';
import { LoopParser } from './loops.ts';
import { Names } from './names.ts';
import * as t from './tokens.ts';

/**
 * Parses a chunk, or throws LuaSyntaxError. `source` has one character per byte. `chunk` is its name in error messages,
 * for example user_script.
 */
export function parse(source: string, chunk: string): Chunk {
  const lexer = new Lexer(source, chunk);
  return new Parser(lexer, new Names(lexer)).chunk();
}

class Parser extends LoopParser {
  chunk(): Chunk {
    this.lexer.next();
    const body = this.statements();
    this.expect(t.END_OF_SOURCE);
    const main = { parameters: [], isVararg: true, argTable: null, upvalues: [], body, line: 0 };
    return { main, globals: this.names.globals };
  }

  protected statements(): Statement[] {
    const list: Statement[] = [];
    this.enterLevel();
    while (!this.isAtEndOfBlock()) {
      const statement = this.statement();
      list.push(statement);
      this.skip(t.SEMICOLON);
      if (statement.type === 'return' || statement.type === 'break') break;
    }
    this.level--;
    return list;
  }

  private isAtEndOfBlock(): boolean {
    const { token } = this.lexer;
    return token === t.END || token === t.ELSE || token === t.ELSEIF || token === t.UNTIL || token === t.END_OF_SOURCE;
  }

  /** Parses statements in a new scope. */
  private block(): Statement[] {
    const outside = this.names.current.locals.length;
    const body = this.statements();
    this.names.leave(outside);
    return body;
  }

  private statement(): Statement {
    const { lexer } = this;
    const { token, line } = lexer;
    this.freeRegisters();
    switch (token) {
      case t.IF:
        return this.if(line);
      case t.WHILE:
        return this.while(line);
      case t.DO: {
        lexer.next();
        const body = this.block();
        this.expectClosing(t.END, t.DO, line);
        return { type: 'do', body, line };
      }
      case t.FOR:
        return this.for(line);
      case t.REPEAT:
        return this.repeat(line);
      case t.FUNCTION:
        return this.function(line);
      case t.LOCAL:
        lexer.next();
        return this.skip(t.FUNCTION) ? this.localFunction(line) : this.local(line);
      case t.RETURN: {
        lexer.next();
        const isEmpty = this.isAtEndOfBlock() || lexer.token === t.SEMICOLON;
        return { type: 'return', values: isEmpty ? [] : this.values(0), line };
      }
      case t.BREAK:
        lexer.next();
        if (this.names.current.loops === 0) lexer.unexpected('no loop to break');
        return { type: 'break', line };
      default:
        return this.callOrAssignment(line);
    }
  }

  private if(line: number): Statement {
    const { lexer } = this;
    const clauses: { condition: Expression; body: Statement[] }[] = [];
    do {
      this.freeRegisters();
      lexer.next();
      const condition = this.value();
      this.expect(t.THEN);
      clauses.push({ condition, body: this.block() });
    } while (lexer.token === t.ELSEIF);
    const otherwise = this.skip(t.ELSE) ? this.block() : null;
    this.expectClosing(t.END, t.IF, line);
    return { type: 'if', clauses, otherwise, line };
  }

  /** Parses `function a.b:c() …`. */
  private function(line: number): Statement {
    const { lexer } = this;
    lexer.next();
    let target = this.variable();
    while (lexer.token === t.DOT) target = this.field(target, 0);
    const isMethod = lexer.token === t.COLON;
    if (isMethod) target = this.field(target, 0);
    const body = this.functionBody(isMethod, line);
    return { type: 'assign', targets: [this.target(target, line)], values: [{ type: 'function', body }], line };
  }

  private localFunction(line: number): Statement {
    const variable = this.names.declare(this.name());
    return { type: 'localFunction', variable, body: this.functionBody(false, this.lexer.line), line };
  }

  private local(line: number): Statement {
    const { names } = this;
    const variables: Variable[] = [];
    do variables.push(names.create(this.name(), variables.length));
    while (this.skip(t.COMMA));
    const values = this.skip(t.ASSIGN) ? this.values(0) : [];
    for (const variable of variables) names.activate(variable);
    return { type: 'local', variables, values, line };
  }

  private callOrAssignment(line: number): Statement {
    const { lexer } = this;
    const first = this.assignable();
    if (first.type === 'call' || first.type === 'method') return { type: 'call', call: first, line };
    const found: Expression[] = [first];
    for (;;) {
      const { type } = found.at(-1)!;
      if (type !== 'local' && type !== 'global' && type !== 'index') lexer.unexpected('syntax error');
      if (!this.skip(t.COMMA)) break;
      found.push(this.assignable());
      const max = MAX_LEVELS - this.level;
      if (found.length - 1 > max) this.names.tooMany(this.names.current, max, 'variables in assignment');
    }
    this.expect(t.ASSIGN);
    const values = this.values(found.length);
    return { type: 'assign', targets: found.map((target) => this.target(target, lexer.lastLine)), values, line };
  }

  /**
   * Parses a call or an assignment target. A parenthesized expression is neither, so it is wrapped in a `single` node,
   * which the caller rejects.
   */
  private assignable(): Expression {
    const isInBrackets = this.lexer.token === t.OPEN;
    const { registers } = this;
    const prefix = this.prefix();
    const expression = this.suffixes(prefix, registers);
    return isInBrackets && expression === prefix ? { type: 'single', expression } : expression;
  }

  private target(expression: Expression, line: number): Target {
    const target = expression as Target;
    if (target.type === 'local') target.variable.isAssigned = true;
    else target.line = line;
    return target;
  }

  protected functionBody(isMethod: boolean, line: number): FunctionBody {
    const { lexer, names, registers } = this;
    names.openFunction(line);
    const { current } = names;
    this.expect(t.OPEN);
    const parameters = isMethod ? [names.declare('self')] : [];
    if (lexer.token !== t.CLOSE) this.parameters(parameters);
    this.expect(t.CLOSE);
    const body = this.statements();
    this.expectClosing(t.END, t.FUNCTION, line);
    const { isVararg, usesVararg } = current;
    const arg =
      isVararg && current.locals[parameters.length]!.isUsed ? current.locals[parameters.length]!.variable : null;
    // In a function that uses `...`, the variable `arg` exists but is nil.
    if (arg !== null && usesVararg) body.unshift({ type: 'local', variables: [arg], values: [], line });
    names.closeFunction();
    this.registers = registers;
    return { parameters, isVararg, argTable: usesVararg ? null : arg, upvalues: current.upvalues, body, line };
  }

  private parameters(list: Variable[]): void {
    const { lexer, names } = this;
    const { current } = names;
    do {
      if (lexer.token === t.NAME) list.push(names.declare(this.name()));
      else if (this.skip(t.DOTS)) current.isVararg = true;
      else lexer.unexpected("<name> or '...' expected");
    } while (!current.isVararg && this.skip(t.COMMA));
    if (current.isVararg) names.declare('arg');
  }
}
