/**
 * Live-variable analysis of one function, by backward data flow over its syntax tree. The model checker identifies the
 * state of a thread by its live variables, so that executions which differ only in dead values are explored once.
 */
import type { ESTree } from 'rolldown/utils';

type Node = ESTree.Node;
type Names = ReadonlySet<string>;
/** The variables that are live where `break` and `continue` lead. */
interface Jumps {
  readonly exit: Names;
  readonly next: Names;
}

const NONE: Names = new Set();
const union = (...sets: Names[]): Names => new Set(sets.flatMap((set) => [...set]));

/** Returns the children of a node, in source order. */
export function childrenOf(node: Node): Node[] {
  const values: (Node | null)[] = Object.values(node).flat();
  return values.filter((value): value is Node => typeof value?.type === 'string').sort((a, b) => a.start - b.start);
}

function namesIn(node: Node): string[] {
  if (node.type === 'Identifier') return [node.name];
  if (node.type === 'MemberExpression' && !node.computed) return namesIn(node.object);
  return childrenOf(node).flatMap(namesIn);
}

function declaredIn(node: Node): string[] {
  if (node.type === 'VariableDeclarator') return namesIn(node.id);
  return childrenOf(node).flatMap(declaredIn);
}

/** The analysis of one function. It throws on a kind of statement that it does not know. */
export class LiveVariables {
  /** For each full expression of the function, the local variables that are live before it. */
  readonly before = new Map<Node, Names>();
  private readonly locals: Names;

  constructor(parameters: readonly Node[], body: Node) {
    const declared = parameters.flatMap((one) => namesIn(one.type === 'AssignmentPattern' ? one.left : one));
    this.locals = new Set([...declared, ...declaredIn(body)]);
    if (body.type === 'BlockStatement') this.statement(body, NONE, { exit: NONE, next: NONE });
    else this.expression(body, NONE);
  }

  /** Like the other methods, takes the variables that are live after the node, and returns those live before it. */
  private expression(node: Node | null, after: Names, assigned: string[] = []): Names {
    const kept = new Set([...after].filter((name) => !assigned.includes(name)));
    if (node === null) return kept;
    if (node.type === 'SequenceExpression')
      return node.expressions.reduceRight<Names>((live, one) => this.expression(one, live), kept);
    if (node.type === 'AssignmentExpression' && node.operator === '=' && node.left.type === 'Identifier')
      return this.expression(node.right, kept, [node.left.name]);
    const live = union(kept, new Set(namesIn(node).filter((name) => this.locals.has(name))));
    this.before.set(node, live);
    return live;
  }

  private statement(node: Node | null, after: Names, jumps: Jumps): Names {
    switch (node?.type) {
      case undefined:
      case 'EmptyStatement':
        return after;
      case 'BlockStatement':
        return (node.body as Node[]).reduceRight<Names>((live, one) => this.statement(one, live, jumps), after);
      case 'ExpressionStatement':
        return this.expression(node.expression, after);
      case 'VariableDeclaration':
        return node.declarations.reduceRight<Names>(
          (live, { id, init }) => this.expression(init, live, namesIn(id)),
          after,
        );
      case 'IfStatement': {
        const branches = [node.consequent, node.alternate].map((branch) => this.statement(branch, after, jumps));
        return this.expression(node.test, union(...branches));
      }
      case 'ReturnStatement':
      case 'ThrowStatement':
        return this.expression(node.argument, NONE);
      case 'BreakStatement':
        return jumps.exit;
      case 'ContinueStatement':
        return jumps.next;
      case 'WhileStatement':
        return this.loop(node.test, node.body, null, after).test;
      case 'DoWhileStatement':
        return this.loop(node.test, node.body, null, after).body;
      case 'ForStatement': {
        const { test } = this.loop(node.test, node.body, node.update, after);
        const { init } = node;
        return init?.type === 'VariableDeclaration' ? this.statement(init, test, jumps) : this.expression(init, test);
      }
      case 'ForOfStatement': {
        // The loop variable stays live, because it stands for the position of the iterator.
        const position = namesIn(node.left);
        const { test } = this.loop(null, node.body, null, union(after, new Set(position)));
        return this.expression(node.right, test, position);
      }
      default:
        throw new Error(`the analysis does not know the ${node?.type}`);
    }
  }

  /** Iterates to the fixed point. Returns the variables that are live before the test and before the body. */
  private loop(test: Node | null, body: Node, update: Node | null, exit: Names): { test: Names; body: Names } {
    for (let known = NONE; ;) {
      const atTest = this.expression(test, union(known, exit));
      const next = this.expression(update, atTest);
      const atBody = this.statement(body, next, { exit, next });
      if (atBody.size === known.size) return { test: atTest, body: atBody };
      known = atBody;
    }
  }
}
