/** Represents Lua code as a tree that can be shrunk, to find the smallest program on which two servers differ. */

export type Code = string | Expression | Block | readonly Code[];

/** Shrinking may replace an expression with a constant or with one of its subexpressions. */
export class Expression {
  readonly code: Code;

  constructor(code: Code) {
    this.code = code;
  }
}

/** Shrinking may remove any statement of a block. */
export class Block {
  readonly statements: readonly Code[];

  constructor(statements: readonly Code[]) {
    this.statements = statements;
  }
}

/** Returns the source text, with one statement per line. */
export function sourceOf(code: Code): string {
  if (typeof code === 'string') return code;
  if (code instanceof Expression) return sourceOf(code.code);
  if (code instanceof Block) return `\n${code.statements.map((one) => `${sourceOf(one)}\n`).join('')}`;
  return (code as readonly Code[]).map(sourceOf).join('');
}

/** Yields smaller programs, starting with the largest reductions. */
function* smaller(code: Code): Generator<Code> {
  if (typeof code === 'string') return;
  if (code instanceof Expression) {
    yield* inner(code.code, Expression);
    // Replacing a variable with nil lets its declaration be removed later.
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
    // Replace a loop or a function with its body.
    for (const block of inner(statement, Block)) yield statements.toSpliced(at, 1, ...(block as Block).statements);
  }
  yield* withOneSmaller(statements);
}

function* withOneSmaller(parts: readonly Code[]): Generator<readonly Code[]> {
  for (const [at, part] of parts.entries()) {
    for (const one of smaller(part)) yield parts.with(at, one);
  }
}

/** Yields the outermost nodes of the given kind. */
function* inner(code: Code, kind: typeof Expression | typeof Block): Generator<Code> {
  if (typeof code === 'string') return;
  if (code instanceof kind) yield code;
  else if (code instanceof Expression) yield* inner(code.code, kind);
  else if (code instanceof Block) for (const one of code.statements) yield* inner(one, kind);
  else for (const one of code as readonly Code[]) yield* inner(one, kind);
}

/** Shrinks the program step by step, as long as `isKept` accepts the result. */
export async function reduced(code: Code, isKept: (smaller: Code) => Promise<boolean>, maxTries = 3000): Promise<Code> {
  // Reductions that failed on a larger program are retried only when no others are left.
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
