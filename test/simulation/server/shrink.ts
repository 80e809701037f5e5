/**
 * Reduces a failing plan to one with few steps and few tiny thresholds that the same oracle rejects, by delta debugging
 * (Zeller, 2002).
 */
import type { Plan, Step } from './plan.ts';
import { groupsOf, type Thresholds } from './thresholds.ts';

/** One unit of a `send` step, or a whole step of another kind. */
interface Piece {
  readonly round: number;
  readonly step: Step;
  readonly unit: number;
}

/** `stillFails` runs a plan. Shrinking ends early once `isOutOfTime` returns true. */
export async function shrink(
  plan: Plan,
  stillFails: (plan: Plan) => Promise<boolean>,
  isOutOfTime: () => boolean,
): Promise<Plan> {
  const pieces = plan.rounds.flatMap(({ steps }, round) =>
    steps.flatMap((step) => (step.kind === 'send' ? step.units : [null]).map((_, unit) => ({ round, step, unit }))),
  );
  let base = plan;
  for (const simpler of [{ thresholds: {} }, { network: { ...plan.network, splitChance: 0 } }])
    if (await stillFails({ ...base, ...simpler })) base = { ...base, ...simpler };
  const few = await minimize(pieces, (rest) => stillFails(assemble(base, rest)), isOutOfTime);
  const short = assemble(base, few);
  const lowering = (groups: readonly Thresholds[]): Plan => ({ ...short, thresholds: Object.assign({}, ...groups) });
  return lowering(await minimize(groupsOf(short.thresholds), (rest) => stillFails(lowering(rest)), isOutOfTime));
}

/** Removes ever shorter runs of `items`, as long as the rest still fails. */
async function minimize<T>(
  items: readonly T[],
  stillFails: (rest: readonly T[]) => Promise<boolean>,
  isOutOfTime: () => boolean,
): Promise<readonly T[]> {
  for (let size = Math.ceil(items.length / 2), before = Infinity; items.length < before || size > 1;) {
    before = items.length;
    for (let end = items.length; end > 0 && !isOutOfTime(); end -= size) {
      const rest = items.toSpliced(Math.max(end - size, 0), Math.min(size, end));
      if (await stillFails(rest)) items = rest;
    }
    if (size > 1) before = Infinity;
    size = Math.ceil(Math.min(size, items.length) / 2) || 1;
  }
  return items;
}

function assemble(plan: Plan, pieces: readonly Piece[]): Plan {
  const rounds = plan.rounds.map((_, round) => {
    const groups = Map.groupBy(
      pieces.filter((piece) => piece.round === round),
      ({ step }) => step,
    );
    const steps = [...groups].map(([step, kept]) =>
      step.kind === 'send' ? { ...step, units: kept.map(({ unit }) => step.units[unit]) } : step,
    );
    return { ...plan.rounds[round], steps };
  });
  return { ...plan, rounds: rounds.filter(({ steps }) => steps.length > 0) };
}
