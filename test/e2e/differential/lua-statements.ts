/** Generates random statements. Loops always terminate, and a tick limit stops recursion. */
import { Block, type Code } from './lua-code.ts';
import { LuaExpressions, PLAIN, separated, type Variable } from './lua-expressions.ts';
import { COMMANDS, type Kind, METAMETHODS } from './lua-grammar.ts';

const MAX_NESTING = 3;

export class LuaStatements extends LuaExpressions {
  /** True while generating the body of a function with `...`. */
  protected hasVarargs = true;
  private mayYield = false;
  private nesting = 0;
  private loops = 0;
  private names = 0;
  private labels = 0;

  /** Generates a block with its own scope. */
  protected block(max: number): Block {
    this.nesting++;
    const statements = this.scoped(() => Array.from({ length: this.choice.between(1, max) }, () => this.statement()));
    this.nesting--;
    return new Block(statements);
  }

  protected statement(): Code {
    const simple = [this.local, this.local, this.assignment, this.change, this.showing, this.showing, this.redisCall];
    const functions = [this.localFunction, this.localFunction, this.method, this.object, this.coroutine, this.guarded];
    const nested = [this.condition, this.loop, this.loop, ...functions];
    return this.choice.one(this.nesting < MAX_NESTING && this.choice.chance(0.4) ? nested : simple).call(this);
  }

  /**
   * Generates a body that starts with a tick. Shrinking keeps the tick, because smaller programs must terminate too.
   */
  protected functionBody(results: readonly Kind[], hasVarargs = true): Code {
    const { hasVarargs: before, loops } = this;
    this.hasVarargs = hasVarargs;
    this.loops = 0;
    const { statements } = this.block(4);
    const values = results.map((kind) => this.stored(kind, 1));
    if (this.choice.chance(0.3)) values.push(this.stored('any', 1));
    if (hasVarargs && this.choice.chance(0.2)) values.push('...');
    this.hasVarargs = before;
    this.loops = loops;
    return [' tick()', new Block([...statements, ['return ', ...separated(values)]])];
  }

  /** Logs values with a label, so that a difference can be traced to its statement. */
  protected show(...code: readonly Code[]): Code {
    return [`show(${++this.labels}, `, ...code, ')'];
  }

  private scoped<T>(make: () => T): T {
    const { variables } = this;
    const made = make();
    this.variables = variables;
    return made;
  }

  private name(): string {
    return `${this.choice.one(['a', 'b', 'x', 'value', 'i'])}${++this.names}`;
  }

  /** Declares a variable for the rest of the scope. It may shadow another one. */
  private newVariable(kind: Kind): string {
    const hides = this.variables.length > 0 && this.choice.chance(0.1);
    const name = hides ? this.choice.one(this.variables).name : this.name();
    this.variables = [...this.variables.filter((one) => one.name !== name), { name, kind }];
    return name;
  }

  private local(): Code {
    const kinds = Array.from({ length: this.choice.one([1, 1, 1, 2, 3]) }, () => this.choice.one(PLAIN));
    const values = kinds.map((kind) => this.stored(kind));
    return [`local ${kinds.map((kind) => this.newVariable(kind)).join(', ')} = `, ...separated(values)];
  }

  private assignment(): Code {
    const targets = this.variables.filter(({ kind }) => kind !== 'function' && kind !== 'object');
    if (targets.length === 0) return this.local();
    const chosen = Array.from({ length: this.choice.one([1, 1, 1, 2]) }, () => this.choice.one(targets));
    const [{ name, kind }] = chosen;
    if (kind === 'number' && this.choice.chance(0.3)) {
      return [`${name} = ${name} ${this.choice.one(['+', '-', '*', '%'])} `, this.expression('number', 1)];
    }
    const values = chosen.map((one) => this.stored(this.changed(one.kind as Kind)));
    return [`${chosen.map(({ name }) => name).join(', ')} = `, ...separated(values)];
  }

  /** When errors are wanted, sometimes returns another type than the variable had. */
  private changed(kind: Kind): Kind {
    const scalars: readonly Kind[] = ['number', 'string', 'boolean'];
    return scalars.includes(kind) && this.choice.chance(this.risk * 2) ? this.choice.one(scalars) : kind;
  }

  /** Generates a change to a table. Lists never get holes. */
  private change(): Code {
    const table = this.variables.findLast(({ kind }) => ['numbers', 'strings', 'record', 'object'].includes(kind));
    if (table === undefined) return this.local();
    const { name, kind } = table;
    if (kind === 'record' || kind === 'object') {
      const fields = ['n = $number', 's = $string', 'l = $numbers', 'r = $record', 'n, $t.m = $number, $number'];
      const change = this.choice.chance(0.2) ? '$t[ $any] = $any' : `$t.${this.choice.one(fields)}`;
      return this.filled(change.replaceAll('$t', name));
    }
    const element = this.stored(kind === 'numbers' ? 'number' : 'string', 1);
    return this.choice.one<Code>([
      [`${name}[#${name} + 1] = `, element, ' or 0'],
      [`table.insert(${name}, `, element, ' or 0)'],
      [`table.insert(${name}, 1, `, element, ' or 0)'],
      [`if ${name}[2] then ${name}[2] = `, element, ' or 0 end'],
      this.show(`table.remove(${name})`),
      this.show(`table.remove(${name}, 1)`),
      kind === 'numbers' ? `table.sort(${name}, function(a, b) return a > b end)` : `table.sort(${name})`,
    ]);
  }

  private showing(): Code {
    const values = separated([this.expression(this.choice.one([...PLAIN, 'any'])), ...this.expressions(2)]);
    if (this.mayYield && this.choice.chance(0.4)) return this.show('coroutine.yield(', ...values, ')');
    if (!this.hasVarargs || this.choice.chance(0.8)) return this.show(...values);
    return this.show(this.choice.one(['...', '(...)', "select('#', ...)", '{...}', '..., 1', 'select(2, ...)']));
  }

  private redisCall(): Code {
    if (this.choice.chance(0.1)) return `redis.setresp(${this.choice.one([2, 3, 3])})`;
    const call = this.choice.chance(this.risk > 0 ? 0.5 : 1) ? 'redis.pcall(' : 'redis.call(';
    return this.show(call, this.filled(this.choice.one(COMMANDS)), ')');
  }

  private condition(): Code {
    const code: Code[] = ['if ', this.expression('boolean'), ' then', this.block(3)];
    if (this.choice.chance(0.3)) code.push('elseif ', this.expression('any', 1), ' then', this.block(2));
    if (this.choice.chance(0.5)) code.push('else', this.block(3));
    return [...code, 'end'];
  }

  private loop(): Code {
    if (this.loops === 2) return this.condition();
    this.loops++;
    const kinds = [this.countingLoop, this.countingLoop, this.whileLoop, this.listLoop, this.closureLoop];
    const code = this.scoped(() => this.choice.one(kinds).call(this));
    this.loops--;
    return code;
  }

  private loopBlock(): Block {
    const last = this.choice.chance(0.2) ? [['if ', this.expression('boolean'), ' then break end']] : [];
    return new Block([...this.block(3).statements, ...last]);
  }

  private countingLoop(): Code {
    const ranges = [
      '1, 3',
      '3, 1, -1',
      '0, 1, 0.25',
      '1, 0',
      '5, 9, 2',
      '-1, 1',
      '1, #$numbers!, 1',
      "'1', 2",
      '1, $small',
    ];
    const range = this.choice.one(ranges);
    const mayGrow = range.includes('#');
    const limits = this.filled(range);
    const head = [`for ${this.newVariable('number')} = `, limits, mayGrow ? ' do tick()' : ' do'];
    return [...head, this.loopBlock(), 'end'];
  }

  private whileLoop(): Code {
    const count = this.newVariable('number');
    const condition = this.expression('boolean', 1);
    const turn = `tick() ${count} = ${count} + 1`;
    return this.choice.chance(0.5)
      ? [`local ${count} = 0 while ${count} < 4 and (`, condition, `) do ${turn}`, this.loopBlock(), 'end']
      : [`local ${count} = 0 repeat ${turn}`, this.block(3), `until ${count} > 3 or (`, condition, ')'];
  }

  private listLoop(): Code {
    const [list, kinds] = this.choice.one<[string, Kind[]]>([
      ['ipairs($numbers)', ['number', 'number']],
      ['ipairs($strings)', ['number', 'string']],
      ['$string:gmatch($pattern)', ['any', 'any']],
      ["$string:gmatch('%a+')", ['string']],
      ['pairs({$string})', ['number', 'string']],
      ['next, {$number}', ['number', 'number']],
      ['coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i, $string) end end)', ['number', 'string']],
    ]);
    const source = this.filled(list);
    const names = kinds.map((kind) => this.newVariable(kind)).join(', ');
    return [`for ${names} in `, source, ' do tick()', this.loopBlock(), 'end'];
  }

  /** Generates a loop whose closures capture the variables of each iteration. */
  private closureLoop(): Code {
    const [functions, each] = [this.name(), this.name()];
    const value = this.stored('number', 1);
    const made = `${functions}[#${functions} + 1] = function(by) own = own + by ${each} = ${each} + 1 return own, ${each} end`;
    const called = [`for _ = 1, 2 do for at = 1, #${functions} do `, this.show(`at, ${functions}[at](at)`), ' end end'];
    return [`local ${functions} = {} for ${each} = 1, 3 do local own = `, value, ` ${made} end `, ...called];
  }

  private localFunction(): Code {
    const parameters = Array.from({ length: this.choice.between(0, 3) }, () => this.choice.one(PLAIN));
    const f: Variable = { name: this.name(), kind: 'function', parameters, result: this.choice.one(PLAIN) };
    this.variables = [...this.variables, f]; // The function may call itself.
    return [`local function ${f.name}`, ...this.parametersAndBody(parameters, this.choice.chance(0.3), f.result!)];
  }

  /** Generates a method of a table, and a call of it. */
  private method(): Code {
    const table = this.variables.findLast(({ kind }) => kind === 'record' || kind === 'object');
    if (table === undefined) return this.localFunction();
    const [name, dot, call] = [
      this.name(),
      ...this.choice.one([
        ['.', '.'],
        [':', ':'],
        [':', '.'],
        ['.', ':'],
      ]),
    ];
    const body = this.parametersAndBody(['any', 'number'], this.choice.chance(0.3), this.choice.one(PLAIN));
    const called = this.show(`${table.name}${call}${name}(`, ...separated(this.expressions(3)), ')');
    return [`function ${table.name}${dot}${name}`, ...body, ' ', called];
  }

  private parametersAndBody(kinds: readonly Kind[], isVararg: boolean, result: Kind): Code[] {
    return this.scoped(() => {
      const names = kinds.map((kind) => this.newVariable(kind));
      return [`(${[...names, ...(isVararg ? ['...'] : [])].join(', ')})`, this.functionBody([result], isVararg), 'end'];
    });
  }

  private object(): Code {
    const names = METAMETHODS.filter(() => this.choice.chance(0.35));
    const methods = names.flatMap((name) => [`${name} = `, this.metamethod(name), ', ']);
    const [table, metatable] = [this.expression('record', 1), this.name()];
    const made = `s = 1} local ${this.newVariable('object')} = setmetatable(`;
    return [`local ${metatable} = {`, ...methods, made, table, `, ${metatable})`];
  }

  private metamethod(name: string): Code {
    if (name === '__metatable') return this.choice.one(["'locked'", 'false', '{1}']);
    if (name === '__index' && this.choice.chance(0.5)) return this.expression('record', 1);
    if (name === '__newindex') return 'function(t, key, value) rawset(t, key, value or 1) end';
    const result: Kind = name === '__tostring' ? 'string' : this.choice.one(PLAIN);
    if (this.choice.chance(0.8)) return ['function(a, b) return ', this.stored(result, 1), ', type(a), type(b) end'];
    return ['function', ...this.parametersAndBody(['any', 'any'], this.choice.chance(0.3), result)];
  }

  private coroutine(): Code {
    const { mayYield } = this;
    this.mayYield = true;
    const body = this.parametersAndBody(['any', 'number'], true, 'any');
    this.mayYield = mayYield;
    const name = this.name();
    const [make, resume] = this.choice.one([
      ['create', `coroutine.status(${name}), coroutine.resume(${name}`],
      ['wrap', `pcall(${name}`],
    ]);
    const resumed = () => this.show(resume, ...this.expressions(2).flatMap((value) => [', ', value]), ')');
    return [`local ${name} = coroutine.${make}(function`, ...body, ')', new Block([resumed(), resumed(), resumed()])];
  }

  /** Generates a protected call whose errors are logged. */
  private guarded(): Code {
    const thrown = [
      '$string',
      '$string, $small',
      '$record',
      '$any',
      "{err = 'MY ' .. $string}",
      '',
      '$string, 2',
      '$number',
    ];
    const kind = this.choice.between(1, 5);
    if (kind === 1) return this.show('pcall(function() tick() error(', this.filled(this.choice.one(thrown)), ') end)');
    if (kind === 2) return this.show('pcall(error, ', this.filled('$any, $small'), ')');
    if (kind === 3) return this.show('pcall(', this.filled('$any, $any'), ')');
    const body = this.atRisk(0.1, () => this.functionBody(['any'], false));
    if (kind === 4) return this.show('pcall(function()', body, 'end)');
    return this.show('xpcall(function()', body, "end, function(e) return 'handled', e end)");
  }
}
