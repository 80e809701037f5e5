/** Lua code as a tree that can be made smaller: the smallest program that two servers still run differently is the one to read. */

export type Code = string | Expression | Block | readonly Code[];

/** May be replaced by a constant, or by an expression inside of it. */
export class Expression {
  readonly code: Code;

  constructor(code: Code) {
    this.code = code;
  }
}

/** Statements, any of which may be left out. */
export class Block {
  readonly statements: readonly Code[];

  constructor(statements: readonly Code[]) {
    this.statements = statements;
  }
}

/** One statement a line. */
export function sourceOf(code: Code): string {
  if (typeof code === 'string') return code;
  if (code instanceof Expression) return sourceOf(code.code);
  if (code instanceof Block) return `\n${code.statements.map((one) => `${sourceOf(one)}\n`).join('')}`;
  return (code as readonly Code[]).map(sourceOf).join('');
}

/** Smaller programs, those that leave out most first. */
export function* smaller(code: Code): Generator<Code> {
  if (typeof code === 'string') return;
  if (code instanceof Expression) {
    yield* inner(code.code, Expression);
    // a variable that is not used can go
    if (typeof code.code !== 'string' || /^[a-z]+\d+$/.test(code.code)) yield 'nil';
    for (const one of smaller(code.code)) yield new Expression(one);
  } else if (code instanceof Block) {
    for (const statements of shorter(code.statements)) yield new Block(statements);
  } else {
    yield* withOneSmaller(code as readonly Code[]);
  }
}

function* shorter(statements: readonly Code[]): Generator<readonly Code[]> {
  const { length } = statements;
  for (let size = length; size >= 1; size = Math.floor(size / 2)) {
    for (let at = length - size; at >= 0; at -= size)
      yield [...statements.slice(0, at), ...statements.slice(at + size)];
  }
  for (const [at, statement] of statements.entries()) {
    // what a loop or a function does, without it
    for (const block of inner(statement, Block)) yield statements.toSpliced(at, 1, ...(block as Block).statements);
  }
  yield* withOneSmaller(statements);
}

function* withOneSmaller(parts: readonly Code[]): Generator<readonly Code[]> {
  for (const [at, part] of parts.entries()) {
    for (const one of smaller(part)) yield parts.with(at, one);
  }
}

/** The outermost parts of a kind. */
function* inner(code: Code, kind: typeof Expression | typeof Block): Generator<Code> {
  if (typeof code === 'string') return;
  if (code instanceof kind) yield code;
  else if (code instanceof Expression) yield* inner(code.code, kind);
  else if (code instanceof Block) for (const one of code.statements) yield* inner(one, kind);
  else for (const one of code as readonly Code[]) yield* inner(one, kind);
}

/** Small steps from one smaller program to the next, as long as `isKept` says yes. */
export async function reduced(code: Code, isKept: (smaller: Code) => Promise<boolean>, maxTries = 3000): Promise<Code> {
  // what did not work for the larger program is tried again only when nothing else is left
  let [tries, failed, from] = [0, 0, 0];
  while (tries < maxTries) {
    const next: Code | undefined = smaller(code).drop(from).next().value;
    if (next === undefined) {
      if (failed >= from) return code;
      [from, failed] = [0, 0];
      continue;
    }
    tries++;
    if (await isKept(next)) {
      code = next;
      failed = 0;
    } else {
      from++;
      failed++;
    }
  }
  return code;
}
