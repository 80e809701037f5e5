/**
 * Draws small faults of the server at random, to measure what the simulator finds without being told (mutation
 * testing). Each area and each kind of fault is equally likely, and so is each place within them.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ESTree, parseSync, Visitor } from 'rolldown/utils';
import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Plant } from '../../support/planted-server.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';

const AREAS = {
  storage: 'src/storage/**/*.ts',
  dispatch: 'src/engine/dispatch/**/*.ts',
  persistence: 'src/server/persistence/**/*.ts',
  replication: 'src/features/replication/**/*.ts',
  Raft: 'src/features/raft/**/*.ts',
  'slot migration': 'src/features/{cluster/slot-migration,migrate}/**/*.ts',
};
const KINDS = ['dropped statement', 'negated condition', 'bound off by one'] as const;
const OTHER_BOUND: Readonly<Record<string, string>> = { '<': '<=', '<=': '<', '>': '>=', '>=': '>' };

export interface Mutant {
  readonly area: string;
  readonly kind: (typeof KINDS)[number];
  /** The file and line, and the code before and after the change. */
  readonly description: string;
  readonly plant: Plant;
}

/** Yields different mutants until none is left. The same seed gives the same mutants on the same commit. */
export function* drawMutants(seed: number): Generator<Mutant> {
  const choice = new SeededChoice(seed);
  let groups = Object.entries(AREAS).flatMap(([area, pattern]) => {
    const files = globSync(pattern, { cwd: PROJECT_DIRECTORY }).sort();
    const mutants = files.flatMap((file) => mutantsOf(area, file, readFileSync(join(PROJECT_DIRECTORY, file), 'utf8')));
    return KINDS.map((kind) => mutants.filter((mutant) => mutant.kind === kind));
  });
  while ((groups = groups.filter(({ length }) => length > 0)).length > 0) {
    const group = choice.one(groups);
    yield group.splice(choice.between(0, group.length - 1), 1)[0];
  }
}

/** Returns all mutants of a file. */
export function mutantsOf(area: string, file: string, source: string): Mutant[] {
  const mutants: Mutant[] = [];
  const codeOf = ({ start, end }: ESTree.Span): string => source.slice(start, end);
  const add = (kind: Mutant['kind'], node: ESTree.Span, code: string): void => {
    // All that precedes the change makes the text unique.
    const before = source.slice(0, node.start);
    mutants.push({
      area,
      kind,
      get description() {
        return `${file}:${before.split('\n').length}  ${codeOf(node)}  →  ${code}`.replace(/\n\s*/g, ' ');
      },
      plant: { file, text: source.slice(0, node.end), replacement: before + code },
    });
  };
  const negate = ({ test }: { test: ESTree.Span }): void => add('negated condition', test, `!(${codeOf(test)})`);
  new Visitor({
    ExpressionStatement: (node) => add('dropped statement', node, '{}'),
    IfStatement: negate,
    ConditionalExpression: negate,
    BinaryExpression(node) {
      const { left, operator, right } = node;
      if (operator in OTHER_BOUND)
        add('bound off by one', node, `${codeOf(left)} ${OTHER_BOUND[operator]} ${codeOf(right)}`);
    },
  }).visit(parseSync(file, source, { preserveParens: true }).program);
  return mutants;
}
