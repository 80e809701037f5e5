/** Reduces a failing plan to one with few steps that the same oracle rejects, by delta debugging (Zeller, 2002). */
import type { Plan, Step } from './plan.ts';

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
  let pieces = plan.rounds.flatMap(({ steps }, round) =>
    steps.flatMap((step) => (step.kind === 'send' ? step.units : [null]).map((_, unit) => ({ round, step, unit }))),
  );
  let base = plan;
  for (const simpler of [{ thresholds: {} }, { network: { ...plan.network, splitChance: 0 } }])
    if (await stillFails({ ...base, ...simpler })) base = { ...base, ...simpler };
  for (let size = Math.ceil(pieces.length / 2), before = Infinity; pieces.length < before || size > 1; ) {
    before = pieces.length;
    for (let end = pieces.length; end > 0 && !isOutOfTime(); end -= size) {
      const rest = pieces.toSpliced(Math.max(end - size, 0), Math.min(size, end));
      if (await stillFails(assemble(base, rest))) pieces = rest;
    }
    if (size > 1) before = Infinity;
    size = Math.ceil(Math.min(size, pieces.length) / 2) || 1;
  }
  return assemble(base, pieces);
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
