/** Parses the loops of Lua. */
import type { Statement, Variable } from './ast.ts';
import { ExpressionParser } from './expressions.ts';
import * as t from './tokens.ts';

/** The number of hidden control variables that Lua allocates for each `for` loop. */
const CONTROL_VARIABLES = 3;

/**
 * The parser layer above ExpressionParser, which parses loops. Each rule starts at the loop's keyword. A subclass
 * parses the statements.
 */
export abstract class LoopParser extends ExpressionParser {
  /** Parses statements up to the keyword that closes their block. */
  protected abstract statements(): Statement[];

  protected while(line: number): Statement {
    this.lexer.next();
    const condition = this.value();
    const body = this.loopBody([]);
    this.expectClosing(t.END, t.WHILE, line);
    return { type: 'while', condition, body, line };
  }

  protected repeat(line: number): Statement {
    const { lexer, names } = this;
    const { current } = names;
    const outside = current.locals.length;
    current.loops++;
    lexer.next();
    const body = this.statements();
    this.freeRegisters();
    this.expectClosing(t.UNTIL, t.REPEAT, line);
    const condition = this.value();
    names.leave(outside);
    current.loops--;
    return { type: 'repeat', body, condition, line };
  }

  protected for(line: number): Statement {
    const { lexer, names } = this;
    const { current } = names;
    lexer.next();
    const name = this.name();
    const isNumeric = lexer.token === t.ASSIGN;
    if (!isNumeric && lexer.token !== t.COMMA && lexer.token !== t.IN) lexer.unexpected("'=' or 'in' expected");
    for (let count = 1; count <= CONTROL_VARIABLES; count++) names.checkLocals(count);
    const variables = [names.create(name, CONTROL_VARIABLES)];
    const statement = isNumeric ? this.range(variables[0]!) : this.iteration(variables);
    current.unnamed += CONTROL_VARIABLES;
    statement.body = this.loopBody(variables);
    current.unnamed -= CONTROL_VARIABLES;
    this.expectClosing(t.END, t.FOR, line);
    return statement;
  }

  private range(variable: Variable) {
    this.expect(t.ASSIGN);
    const start = this.value();
    this.expect(t.COMMA);
    const end = this.value();
    const step = this.skip(t.COMMA) ? this.value() : null;
    return { type: 'for' as const, variable, start, end, step, body: [] as Statement[], line: this.lexer.line };
  }

  private iteration(variables: Variable[]) {
    const { lexer, names } = this;
    while (this.skip(t.COMMA)) variables.push(names.create(this.name(), variables.length + CONTROL_VARIABLES));
    this.expect(t.IN);
    const { line } = lexer;
    return { type: 'forIn' as const, variables, values: this.values(0), body: [] as Statement[], line };
  }

  private loopBody(variables: readonly Variable[]): Statement[] {
    const { names } = this;
    const { current } = names;
    const outside = current.locals.length;
    this.expect(t.DO);
    for (const variable of variables) names.activate(variable);
    current.loops++;
    const body = this.statements();
    current.loops--;
    names.leave(outside);
    return body;
  }
}
